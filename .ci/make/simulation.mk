##@ Simulation

SEEDS    ?= 1-20000
BUG      ?= R-majority

# Clock drift beyond the lease bound: reads may be stale, but all other guarantees hold.
BEYOND = clock-beyond,kill,isolate,partition,pause

demo: bin/pawlsim ## plant a bug in a copy of the broker, watch it lose a record, and write the report (BUG names another mutant)
	@$(if $(filter R-majority,$(BUG)),EXPECT='a committed record was lost') .ci/demo $(BUG) $(if $(filter R-majority,$(BUG)),--checks promises)

sim: build bin/pawlsim-invariants ## simulate single nodes and clusters; 10,000 or more seeds must hit every fault and coverage point (SEEDS=1-20000)
	@$(call again,bin/pawlsim-invariants sweep --require-marks --seeds $(SEEDS))
	@$(call again,bin/pawlsim sweep --once --faults $(BEYOND) --seeds $(SEEDS))

# Without the tag, a wait for one of franz-go's mutexes stops virtual time in a rare sequence.
operator: SEEDS = 1-5000
operator: ## random sequences of commands and faults against whole nodes in virtual time (SEEDS=1-5000, or REPLAY=sequence; OPERATOR holds test flags)
	@$(call again,$(GO) -C cmd/pawl/internal/operator test -vet=off -tags synctests -timeout 0 -run ^TestOperator$$ -operator.seeds $(SEEDS) -operator.replay "$(REPLAY)" $(OPERATOR))

exhaust: build ## inject a fault at each call of a short run, then a second power failure at each call of recovery (up to an hour)
	@$(call again,bin/pawlsim exhaust --states 20 --pairs 10)
	@$(call again,bin/pawlsim exhaust --faults power --states 1 --twice)

determinism: SEEDS = 1-1000
determinism: ## compare trace hashes across six builds, including WebAssembly under Node.js (SEEDS=1-1000)
	@$(call again,.ci/determinism $(SEEDS))

check-change: ## simulate the code that differs from a commit, and list what no run reached (BASE=HEAD SEED=1 CHANGE="--time 2m")
	@mkdir -p bin/_change
	@$(GO) run ./sim/cli/internal/change/checkchange '$(BASE)' bin/_change
	$(GO) build -overlay bin/_change/overlay.json -o bin/change.exe ./cmd/pawlsim
	bin/change.exe aim --seed $(SEED) $(CHANGE) < bin/_change/change.json

compare: bin/pawlsim ## measure the working tree beside a commit, seed by seed (BASE=HEAD COMPARE="--checks promises")
	@base=bin/pawlsim-$$(git rev-parse --quiet --short --verify '$(BASE)^{commit}') || { echo 'BASE=$(BASE) is not a commit' >&2; exit 2; }; \
	if [ ! -x $$base ]; then \
		tree=$$(mktemp -d) && trap 'rm -rf "$$tree"' EXIT && git archive '$(BASE)' | tar -x -C "$$tree" && \
		CGO_ENABLED=0 $(GO) build -C "$$tree" -o "$(CURDIR)/$$base" ./cmd/pawlsim; \
	fi && bin/pawlsim compare --build '$(BASE)'=$$base --build tree=bin/pawlsim $(COMPARE)

zoo: build ## apply each known-bug mutant; the simulator must kill it within its seed budget
	@$(call again,bin/pawlsim zoo)

mutate: build ## mutation testing of the whole core (days; resumes if interrupted)
	@$(call again,bin/pawlsim mutate)

maelstrom: build ## run under Maelstrom (MAELSTROM=path to its launcher), or else the built-in harness (TIME=30s SEED=1)
ifdef MAELSTROM
	@$(call again,MAELSTROM=$(MAELSTROM) TIME=$(TIME) maelstrom/run.sh bin/pawlmaelstrom)
else
	@echo "Running pawl's built-in harness. Set MAELSTROM to run Jepsen's Maelstrom: see docs/simulation/maelstrom.md."
	@$(call again,$(GOTEST) -count=1 -v -timeout 1h -run "$(HARNESS_TESTS)" ./maelstrom -maelstrom.time $(TIME) -maelstrom.seed $(SEED))
	@echo "Passed under pawl's built-in harness. Jepsen's Maelstrom was not run."
endif
