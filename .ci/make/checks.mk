##@ Checks before a commit, and in CI

CI_SEEDS ?= 1-500
CI_NODES ?= 0
CI_ZOO   ?= G06,G11,L-delete,M07,M16,R01,R24,S08b,T05,X06
# Mutants that lose, duplicate, reorder, serve stale data and stall. The promises alone must kill them.
CI_HARM  ?= R-ack,T02b,T-gap,R14b,L12
SECOND_SIM ?= bin/pawlsim-invariants
FUZZTIME ?= 20s
CHECKS   ?= 20000
RUNS     ?= 1
KNOWN_ISSUES = docs/simulation/scenarios/limits
SEQUENCES ?= 1-50
POWER_CUTS ?= power-cut/sample
CI_REQUESTS ?= 3000

# Build tags of the tests that `go test ./...` leaves out.
TAGS = azure,containers,interop,kerberos,monitoring,outages,s3,scale,soak,upgrade

# The packages of this module whose tests start processes, or run whole simulations. make test runs only SMOKE_TESTS of them.
PROCESS_TESTS = ./cmd/pawl ./maelstrom
SIM_TESTS = ./sim $(addprefix ./sim/internal/,explore checker/delay script migration scale measure scenario)
SMOKE_TESTS = TestClusterOutlivesItsController|TestGreatestCommittedOffsetSurvivesRestart|TestTheCatalogueOfMarksIsThatOfTheSource|TestEveryFaultIsInFaultsMD

# The packages in which test-short does less than test-unit.
SLOW_TESTS = $$(grep -rlE --include='*_test.go' 'testing.Short|pgregory.net/rapid|internal/(long|state)test' $(SOURCES:%=./%) | xargs -n1 dirname | sort -u)

# unit-tests FLAGS,PACKAGES,OMITTED: tests those that are in none of OMITTED, PROCESS_TESTS and SIM_TESTS. Many wait for timers, so more run than there are cores.
unit-tests = $(GOTEST) -p $$(($$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN) + 2)) -timeout 30m $(1) $$($(GO) list -f "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}" $(2) | \
	grep -vxF "$$($(GO) list -e $(PROCESS_TESTS) $(SIM_TESTS) $(3))")

test: ## short tests of nearly every package, a cluster of real brokers and 20 simulation seeds (ONCE=1 omits what test-long runs again)
	@MAKE="$(MAKE)" .ci/steps test-short $(if $(ONCE),,test-smoke "test-seeds CI_SEEDS=1-20 SECOND_SIM=bin/pawlsim")

STEPS = MAKE="$(MAKE) --old-file=build --old-file=bin/pawlsim" .ci/steps

# The first list of steps mostly waits for timers, and the second only computes.
test-long: build ## the rest of CI, which needs the packages that .ci/run installs
	@$(STEPS) test-slow test-processes "upgrade RELEASE=$(LATEST_RELEASE)" "maelstrom TIME=10s" \
		"race-hosts RACE=./broker/host/..." test-examples "test-chaos EXAMPLES=lint" \
		"conformance REQUESTS=$(CI_REQUESTS) CONFIGS=secured,default" kafka-tests-sample test-kerberos monitoring "outages SUITE=sample" test-containers-short \
		--background test-seeds test-incidents test-sequences test-known-issues test-power-cuts test-sim test-harm \
		staticcheck check-modules apidiff

test-changed: ## short tests of the packages that differ from a commit, and 5 seeds if they are simulated (BASE=HEAD)
	@GO="$(GO)" .ci/test-changed '$(BASE)'

coverage: ## each package's statement coverage by its own short tests, in bin/coverage.html (PACKAGES=./...)
	@mkdir -p bin
	$(GOTEST) -short -timeout 1h -coverprofile bin/coverage.out $(or $(PACKAGES),./...)
	$(GO) tool cover -html bin/coverage.out -o bin/coverage.html

govulncheck: ## known vulnerabilities in the code that the programs call (queries vuln.go.dev)
	$(GO) run golang.org/x/vuln/cmd/govulncheck@latest ./cmd/...

test-short test-changed coverage: LONG_TESTS =
test-short: ## test-unit with fewer generated cases, and without the long tests
	@echo "Compiling and testing; each package prints a line. The first run takes several minutes."
	@$(call unit-tests,-short,./...,$(if $(ONCE),$(SLOW_TESTS)))

test-smoke: ## a few tests of test-processes and test-sim
	@$(call again,$(GOTEST) -count=1 -run "^($(SMOKE_TESTS))$$" ./cmd/pawl ./maelstrom ./sim)
	@$(call again,$(SYSTEM_TEST) ./systemtest/links)

test-slow: ## test-unit for the packages in which test-short does less, without test-lab
	@$(call unit-tests,-skip ^TestLabExperiment,-e $(SLOW_TESTS))

test-unit: ## the Go tests, except those of test-processes and test-sim
	@$(call unit-tests,,./...)

# Go's test cache does not notice changes to a binary that a test builds, hence -count=1. The longest packages start first.
test-processes: ## the nested module of system tests, and the other Go tests that start brokers as processes, except those of make maelstrom
	@$(call again,$(SYSTEM_TEST) -count=1 -p 3 -timeout 30m $(if $(MAELSTROM),,-skip "$(HARNESS_TESTS)") \
		$(PROCESS_TESTS:./%=../../%) $(addprefix ./systemtest/,disaster disks mirroring kill9 tiering upgrade) ./...)

test-sim: ## the Go tests that run whole simulations
	@$(call again,$(GOTEST) -timeout 1h $(SIM_TESTS))

test-seeds: bin/pawlsim $(SECOND_SIM) ## run seeds twice, the second time with the slow assertions, and compare their trace hashes (CI_SEEDS=1-500)
	@for nodes in $(CI_NODES); do .ci/seeds $(CI_SEEDS) $$nodes $(SECOND_SIM); done

test-incidents: bin/pawlsim ## no ordinary incident may be worse than in sim/incidents.txt (INCIDENTS="three-isr/kill --seed 7")
	@$(call again,bin/pawlsim incidents --accepted sim/incidents.txt $(INCIDENTS))

test-sequences: bin/pawlsim ## clients must resume after generated sequences of faults (SEQUENCES=1-50)
	@$(call again,bin/pawlsim incidents --sequences $(SEQUENCES) --known-issues $(KNOWN_ISSUES))

test-power-cuts: bin/pawlsim ## each power cut of a fixed sample must have its documented outcome (POWER_CUTS=power-cut runs all)
	@$(call again,bin/pawlsim incidents $(POWER_CUTS))

tighten-incidents: bin/pawlsim ## write new and improved results to sim/incidents.txt, and to the manual's table
	bin/pawlsim incidents --accepted sim/incidents.txt --tighten $(INCIDENTS)
	$(GOTEST) -count=1 ./sim/cli/internal/incident -run Accepted -rewrite

test-harm: build ## the promises alone must kill a mutant for each kind of harm (CI_HARM)
	@$(call again,bin/pawlsim zoo --checks promises --id $(CI_HARM))

test-lab: ## the exercises of docs/simulation/lab.md
	@$(call again,$(GOTEST) -count=1 -timeout 30m ./sim/lab)

test-mutants: build ## a sample of make zoo (CI_ZOO), and the mutants of the lines that have changed since the latest release
	@$(call again,bin/pawlsim zoo --id $(CI_ZOO))
	@$(call again,bin/pawlsim mutate --since $(LATEST_RELEASE) --baseline-seeds 150 --seeds 6 --power-cuts 1 --jobs 1 --time 30m --least 40)

check: vet staticcheck ## all static checks of the product and the system tests

vet: ## gofmt, go vet and pawlvet
	@unformatted=$$(gofmt -l $(SOURCES)); if [ -n "$$unformatted" ]; then \
		printf 'not formatted:\n%s\nTo fix this: gofmt -w %s\n' "$$unformatted" "$$(echo $$unformatted)" >&2; exit 1; fi
	@$(call again,$(IN_WORKSPACE) $(GO) vet -tags $(TAGS) work)
	@$(call again,$(IN_WORKSPACE) $(GO) run ./cmd/pawlvet work)

vet-platforms: ## go vet for macOS, and of pawl, pawltest and pawlsim for Windows
	@$(call again,GOOS=darwin GOARCH=arm64 $(GO) vet ./...)
	@$(call again,GOOS=windows GOARCH=amd64 $(GO) vet ./cmd/pawl/... ./cmd/pawlsim)

staticcheck: ## Staticcheck, which takes minutes the first time
	@$(call again,GOGC=300 $(IN_WORKSPACE) $(GO) tool staticcheck -tags $(TAGS) work)

check-module.plot = $(call check-module,workloads/internal/bench/plot)
check-module.packaging = $(call check-module,workloads/internal/systemtest/packaging,-tags "helm qemu")
MODULES = plot packaging
check-modules: ## vet and staticcheck for the modules outside the workspace (MODULES="plot packaging")
	@$(foreach module,$(MODULES),$(or $(check-module.$(module)),$(error no module is named $(module)));)

# Without the workspace, Go would compile pawl again. test-packaging builds an application without one.
test-examples: ## vet and run the examples of pawltest, which are a module of their own, from a copy outside the checkout
	@copy=$$(mktemp -d) && trap 'rm -rf "$$copy"' EXIT && cp cmd/pawl/pawltest/examples/* "$$copy" && cd "$$copy" && \
		$(GO) mod edit -replace "github.com/pawlbroker/pawl=$(CURDIR)" && $(GO) work init . "$(CURDIR)" && \
		$(GO) vet -tags synctests && $(GOTEST) -tags synctests -count=1 -cpu 1

console-check: ## ESLint and type checks of the JavaScript of the console and the simulator's reports (needs Node.js 20 and npm)
	@$(call again,cd broker/admin/internal/console && npm ci --ignore-scripts --no-audit --no-fund && npm run --silent lint)
	@$(call again,cd sim/report && PATH="$(CURDIR)/broker/admin/internal/console/node_modules/.bin:$$PATH" && eslint -c test/eslint.config.mjs labels.js overview.js test && tsc -p test)

# The packages of docs/reference/go-packages.md.
PROMISED_PACKAGES = cmd/pawl/pawltest sim/extension sim/cli storage/record linearizability/history

apidiff: ## the Go packages that the manual shows must be compatible with the latest release (needs the git history)
	@$(call again,.ci/with-release $(LATEST_RELEASE) "GO=$(GO) .ci/apidiff $(PROMISED_PACKAGES)")

##@ Longer Go tests

race: ## all tests with the race detector and the expensive assertions
	@$(call again,CGO_ENABLED=1 $(GO) -C workloads/internal test -race work)

race-hosts: ## the race detector on the packages of pawl that may use goroutines or are not simulated, with fewer generated cases (needs a C compiler; RACE names other packages)
	@$(call again,packages="$(or $(RACE),$$($(GO) run ./cmd/pawlvet/internal/racelist))" && CGO_ENABLED=1 $(GOTEST) -race -short -timeout 30m $$packages)

fuzz: ## every fuzz target in turn (FUZZTIME=20s each)
	@for file in $$(grep -rlE --include='*_test.go' '^func Fuzz' $(SOURCES) | sort); do \
		for target in $$(sed -nE 's/^func (Fuzz[A-Za-z0-9_]*)\(.*/\1/p' $$file); do \
			cmd="$(GO) -C $$(dirname $$file) test -run ^$$ -fuzz ^$$target\$$ -fuzztime $(FUZZTIME)"; \
			echo "$$cmd"; $$cmd || { printf '\nTo repeat this: %s\n' "$$cmd" >&2; exit 1; }; \
		done; \
	done

rapid: ## all property tests with fresh seeds, which it prints, and more cases than the default 100 (RUNS=1 CHECKS=20000; FIRST_SEED fixes the seeds)
	@GO="$(GO)" FIRST_SEED="$(FIRST_SEED)" FOUND="$(FOUND)" .ci/properties $(RUNS) $(CHECKS) $(SOURCES)
