##@ Simulation

SEEDS    ?= $(if $(filter builds,$(SUITE)),1-1000,1-20000)
BUG      ?= R-majority
CI_SEEDS ?= 1-100
CI_NODES ?= 0
CI_ZOO   ?= G06,G11,L-delete,M07,M16,R01,R24,S08b,T05,X06
# Mutants that lose, duplicate, reorder, serve stale data and stall. The promises alone must kill them.
CI_HARM  ?= R-ack,T02b,T-gap,R14b,L12
SECOND_SIM ?= bin/pawlsim-invariants
SEQUENCES  ?= 1-50
POWER_CUTS ?= power-cut/sample
KNOWN_ISSUES = docs/simulation/scenarios/limits

# Clock drift beyond the lease bound: reads may be stale, but all other guarantees hold.
BEYOND = clock-beyond,kill,isolate,partition,pause

demo: bin/pawlsim ## plant a bug in a copy of the broker, watch it lose a record, and write the report (BUG names another mutant)
	@$(if $(filter R-majority,$(BUG)),EXPECT='a committed record was lost') .ci/demo $(BUG) $(if $(filter R-majority,$(BUG)),--checks promises --skip-check 'operations complete')

sim: $$(call needs,sweep) ## simulate single nodes and clusters; 10,000 or more seeds must hit every fault and coverage point (SEEDS=1-20000)
	$(call suite,sweep)

sim.sweep.needs = build bin/pawlsim-invariants
define sim.sweep
@$(call again,bin/pawlsim-invariants sweep --require-marks --seeds $(SEEDS))
@$(call again,bin/pawlsim sweep --once --faults $(BEYOND) --seeds $(SEEDS))
endef

## SUITE=twice: run seeds twice, the second time with the slow assertions, and compare their trace hashes (CI_SEEDS=1-100)
sim.twice.needs = bin/pawlsim $(SECOND_SIM)
sim.twice = @for nodes in $(CI_NODES); do .ci/seeds $(CI_SEEDS) $$nodes $(SECOND_SIM); done

## SUITE=builds: compare trace hashes across six builds, including WebAssembly under Node.js (SEEDS=1-1000)
sim.builds = @$(call again,.ci/determinism $(SEEDS))

## SUITE=release: the seeds of the next release (RELEASE_SEEDS=500)
sim.release.needs = bin/pawlsim
sim.release = @set -x; $(call sweep-seeds,$(call seed-range,$(RELEASE_SEED),$(RELEASE_SEEDS))) --repeat-one-in 1 --min-checked $(MIN_CHECKED_SEEDS)

## SUITE=fresh: a range of seeds that it draws and prints (FRESH_SEEDS=500)
sim.fresh.needs = bin/pawlsim
sim.fresh = @$(DRAW_SEED); set -x; $(call sweep-seeds,$(call seed-range,$$first,$(FRESH_SEEDS)))

test-sequences: bin/pawlsim $$(call needs,fixed) ## clients must resume after generated sequences of faults (SEQUENCES=1-50)
	$(call suite,fixed)

test-sequences.fixed = @$(call again,bin/pawlsim incidents --sequences $(SEQUENCES) --known-issues $(KNOWN_ISSUES))

## SUITE=release: those of the next release, beside the latest one (RELEASE_SEQUENCES=250)
test-sequences.release.needs = $(RELEASED_SIM)
test-sequences.release = @set -x; $(call sweep-sequences,$(call seed-range,$(RELEASE_SEED),$(RELEASE_SEQUENCES))) --min-checked $(MIN_CHECKED_SEQUENCES)

## SUITE=fresh: a range that it draws and prints, beside the latest release (FRESH_SEEDS=500)
test-sequences.fresh.needs = $(RELEASED_SIM)
test-sequences.fresh = @$(DRAW_SEED); set -x; $(call sweep-sequences,$(call seed-range,$$first,$(FRESH_SEEDS)))

test-incidents: bin/pawlsim ## no ordinary incident may be worse than in sim/incidents.txt (INCIDENTS="three-isr/kill --seed 7")
	@$(call again,bin/pawlsim incidents --accepted sim/incidents.txt $(INCIDENTS))

tighten-incidents: bin/pawlsim ## write new and improved results to sim/incidents.txt, and to the manual's table
	bin/pawlsim incidents --accepted sim/incidents.txt --tighten $(INCIDENTS)
	$(GOTEST) -count=1 ./sim/cli/internal/incident -run Accepted -rewrite

test-power-cuts: bin/pawlsim ## each power cut of a fixed sample must have its documented outcome (POWER_CUTS=power-cut runs all)
	@$(call again,bin/pawlsim incidents $(POWER_CUTS))

test-known-issues: bin/pawlsim $(if $(PAIRED),$(RELEASED_SIM)) ## each open fault must have its expected verdict (PAIRED=1 compares with the latest release)
	@$(call again,bin/pawlsim known-issues $(KNOWN_ISSUES) $(if $(PAIRED),--baseline $(RELEASED_SIM)))

# Without the tag, a wait for one of franz-go's mutexes stops virtual time in a rare sequence.
operator: SEEDS = 1-5000
operator: ## random sequences of commands and faults against whole nodes in virtual time (SEEDS=1-5000, or REPLAY=sequence; OPERATOR holds test flags)
	@$(call again,$(GO) -C cmd/pawl/internal/operator test -vet=off -tags synctests -timeout 0 -run ^TestOperator$$ -operator.seeds $(SEEDS) -operator.replay "$(REPLAY)" $(OPERATOR))

exhaust: build ## inject a fault at each call of a short run, then a second power failure at each call of recovery (up to an hour)
	@$(call again,bin/pawlsim exhaust --states 20 --pairs 10)
	@$(call again,bin/pawlsim exhaust --faults power --states 1 --twice)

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

zoo: bin/pawlsim ## apply each known-bug mutant; the simulator must kill it within its seed budget
	@$(call again,bin/pawlsim zoo $(call suite))

## SUITE=sample: a few of them (CI_ZOO)
zoo.sample = --id $(CI_ZOO)
## SUITE=harm: the promises alone must kill a mutant for each kind of harm (CI_HARM)
zoo.harm = --checks promises --id $(CI_HARM)
## SUITE=nightly: the night's part of them (NIGHT=number)
zoo.nightly = --id $(or $(shell sed -n 's/^id: *//p' sim/mutants/*.mutant | $(TONIGHTS_PART) | paste -sd , -),$(error no mutant has its turn in NIGHT=$(NIGHT)))

# One seed in 40 has a cluster link, and the first is 186, so a much shorter baseline reaches none of that code.
mutate: bin/pawlsim ## mutation testing of the lines that have changed since the latest release
	@$(call again,bin/pawlsim mutate --since $(LATEST_RELEASE) --baseline-seeds 300 --seeds 3 --power-cuts 1 --tests 8 --jobs 1 --changes 600 --least 40)

maelstrom: build ## run under Maelstrom (MAELSTROM=path to its launcher), or else the built-in harness (TIME=30s SEED=1)
ifdef MAELSTROM
	@$(call again,MAELSTROM=$(MAELSTROM) TIME=$(TIME) maelstrom/run.sh bin/pawlmaelstrom)
else
	@echo "Running pawl's built-in harness. Set MAELSTROM to run Jepsen's Maelstrom: see docs/simulation/maelstrom.md."
	@$(call again,$(GOTEST) -count=1 -v -timeout 1h -run "$(HARNESS_TESTS)" ./maelstrom -maelstrom.time $(TIME) -maelstrom.seed $(SEED))
	@echo "Passed under pawl's built-in harness. Jepsen's Maelstrom was not run."
endif
