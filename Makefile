# Everything that a person or CI runs. Each target says how to repeat what
# failed.

# Make 3.81, which macOS has, ignores .SHELLFLAGS.
SHELL := /bin/bash -euo pipefail
.DEFAULT_GOAL := help

GO       ?= go
SEEDS    ?= 1-20000
CI_SEEDS ?= 1-500
CI_NODES ?= 0
CI_REQUESTS ?= 3000
CI_ZOO   ?= G06,G11,L-delete,M07,M16,R01,R24,S08b,T05,X06
# Mutants that lose, duplicate, reorder, serve stale data and stall. The promises alone must kill them.
CI_HARM  ?= R-ack,T02b,T-gap,R14b,L12
SECOND_SIM ?= bin/pawlsim-invariants
BUG      ?= R-majority
BASE     ?= HEAD
FUZZTIME ?= 20s
CHECKS   ?= 20000
RUNS     ?= 1
FRESH_SEEDS ?= 500
SEQUENCES ?= 1-50
COUNT    ?= 6
TIME     ?= 30s
SEED     ?= 1
KILLS    ?= 50
COMMIT   ?= isr quorum switch
DAMAGES  ?= -1
SOAK     ?=
AVAIL    ?=
S3       ?=
AZURITE  ?= bin/azurite/node_modules/.bin/azurite-blob
WEED     ?= bin/seaweedfs/bin/weed
HELM     ?= bin/helm/bin/helm
COMPOSE  ?= bin/compose/bin/docker-compose
KUBE_BIN ?= bin/kubernetes/bin

BENCH     ?=
BENCH_TXN ?= --warmup 3s --duration 3s

PREFIX     ?= /usr/local
DIST       ?= dist
PLATFORMS  ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64
REQUESTS   ?= 100000
SIZES      ?= 50x10000,50x100000
MEMORY_MIB ?= 12000

# The releases whose API, data directories and clusters must keep working. RELEASE=commit picks one.
RELEASE_TAGS = v0.1.0=11fe048 v0.2.0=f139664 v0.3.0=a4a9106 v0.4.0=5a5e9b84 v0.5.0=909f3f4d v0.6.0=de859df5 v0.7.0=1ac2d32e v0.8.0=31a61a7a
RELEASES ?= $(filter-out v%,$(subst =, ,$(RELEASE_TAGS)))
LATEST_RELEASE = $(lastword $(subst =, ,$(RELEASE_TAGS)))

# Build tags of the tests that `go test ./...` leaves out.
TAGS = availability,azure,containers,interop,kerberos,monitoring,outages,s3,scale,soak,upgrade

# The packages of this module whose tests start processes, or run whole simulations. make test runs only SMOKE_TESTS of them.
PROCESS_TESTS = ./cmd/pawl ./maelstrom
SIM_TESTS = ./sim $(addprefix ./sim/internal/,explore drill checker/delay script migration scale measure scenario)
SMOKE_TESTS = TestClusterOutlivesItsController|TestGreatestCommittedOffsetSurvivesRestart|TestTheCatalogueOfMarksIsThatOfTheSource|TestEveryFaultIsInFaultsMD

# Every target but test-short, test-changed and coverage runs the tests that call longtest.Skip.
export LONG_TESTS = 1

# unit-tests FLAGS,PACKAGES: tests those that are in neither PROCESS_TESTS nor SIM_TESTS. Many wait for timers, so more run than there are cores.
unit-tests = $(GOTEST) -p $$(($$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN) + 2)) -timeout 30m $(1) $$($(GO) list -f "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}" $(2) | \
	grep -vxF "$$($(GO) list $(PROCESS_TESTS) $(SIM_TESTS))")

# The tests that make maelstrom runs when it has no Maelstrom.
HARNESS_TESTS = ^(TestNodeUnderFaults|TestClusterInVirtualTime|TestSlowNetworkInVirtualTime)$$

# make vet covers this module, so go test need not analyze it and its dependencies again.
GOTEST = $(GO) test -vet=off

# The system tests and the benchmarks are a nested module. Its workspace, which the pattern `work` names, includes this one.
SYSTEM_TEST = $(GO) -C workloads/internal test -vet=off
IN_WORKSPACE = GOWORK="$(CURDIR)/workloads/internal/go.work"

# Source files are found without git, so that a source archive works too.
SOURCES = broker cmd internal linearizability maelstrom sim storage workloads

# Builds and tests share their compiled packages only if these settings are the same.
export CGO_ENABLED ?= 0
BUILD_FLAGS = -trimpath
# The compiler and linker otherwise spend a third of their time on garbage collection. This does not change their output.
BUILD_FLAGS += '-toolexec=env GOGC=off GOMEMLIMIT=768MiB'
# Debug information is a seventh of the time to compile pawl. Stack traces and profiles do not need it; a debugger needs DEBUG=1.
BUILD_FLAGS += $(if $(DEBUG),,-gcflags=all=-dwarf=false)
export GOFLAGS := $(BUILD_FLAGS) $(subst $(BUILD_FLAGS),,$(shell $(GO) env GOFLAGS))

# By default a program that is built with -race sleeps for a second at exit, and some tests run hundreds.
export GORACE ?= atexit_sleep_ms=0

# Property tests generate the same cases in every run. make rapid draws new ones.
export RAPID_SEED ?= 1

# Clock drift beyond the lease bound: reads may be stale, but all other guarantees hold.
BEYOND = clock-beyond,kill,isolate,partition,pause

# again COMMAND: runs it and, if it fails, says how to run it alone.
define again
{ $(1); } || { status=$$?; printf '\nTo repeat this: %s\n' '$(1)' >&2; exit $$status; }
endef

# check-module DIR,FLAGS: runs go vet and staticcheck on a nested module.
check-module = $(call again,staticcheck=$$($(GO) tool -n staticcheck) && (cd $(1) && $(GO) vet $(2) ./... && GOGC=300 $$staticcheck $(2) ./...))

# each-release COMMAND: runs it with the source of each release in $RELEASE_SOURCE.
define each-release
for release in $(or $(RELEASE),$(RELEASES)); do echo "$@: release $$release"; .ci/with-release $$release '$(1)' || \
	{ status=$$?; printf '\nTo repeat this: make $@ RELEASE=%s\n' $$release >&2; exit $$status; }; done
endef

# What make help lists, in this order.
MAIN_TARGETS = run build install demo test-changed test check test-long release-check sim maelstrom bench dist clean help-all

##@ Build and run
.PHONY: help help-all build bin/pawl bin/pawlsim bin/pawlsim-invariants run install dist playground clean release-tags

help: ## list the main targets
	@for target in $(MAIN_TARGETS); do printf '  make %-13s %s\n' $$target "$$(sed -n "s/^$$target:.*## //p" Makefile)"; done

help-all: ## list all targets
	@awk -F ':.*## ' '/^##@ / { printf "\n%s:\n", substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "  make %-17s %s\n", $$1, $$2 }' Makefile

build: ## build all binaries into ./bin
	CGO_ENABLED=0 $(GO) build -o bin/ ./cmd/pawl*

bin/pawl bin/pawlsim:
	CGO_ENABLED=0 $(GO) build -o $@ ./cmd/$(@F)

# The simulator with the assertions that assert.Slow guards.
bin/pawlsim-invariants:
	CGO_ENABLED=0 $(GO) build -tags invariants -o $@ ./cmd/pawlsim

run: bin/pawl ## run a single node on 127.0.0.1:9092 with data in ./pawl-data
	./bin/pawl serve --listen 127.0.0.1:9092 --data-dir ./pawl-data

install: ## install pawl into PREFIX/bin (PREFIX=/usr/local)
	CGO_ENABLED=0 $(GO) build -o "$(DESTDIR)$(patsubst ~/%,$(HOME)/%,$(PREFIX))/bin/pawl" ./cmd/pawl

dist: ## build archives and Debian packages into ./dist (VERSION, PLATFORMS)
	GO=$(GO) deploy/dist.sh "$(DIST)" $(PLATFORMS)

playground: build ## build the browser playground, a static site, into docs/playground
	@$(call again,.ci/playground docs/playground)

clean: ## delete the files in bin, dist and docs/playground; links and subdirectories, such as downloaded tools, stay
	@for dir in $(wildcard bin dist docs/playground); do find $$dir -maxdepth 1 -type f -delete; done

release-tags: ## create each missing git tag of RELEASE_TAGS; none is moved or pushed
	@for release in $(RELEASE_TAGS); do tag=$${release%=*}; commit=$$(git rev-parse --verify "$${release#*=}^{commit}"); \
		[ "$$(git rev-parse --quiet --verify "refs/tags/$$tag^{commit}")" = $$commit ] || git tag $$tag $$commit; echo "$$tag $$commit"; done

##@ Checks before a commit, and in CI
.PHONY: test test-long release-check test-harm test-lab test-short test-smoke test-slow test-unit test-processes test-sim test-seeds test-incidents tighten-incidents test-mutants check vet vet-platforms staticcheck check-plot check-packaging test-examples console-check apidiff api-additions

test: ## short tests of nearly every package, a cluster of real brokers and 20 simulation seeds
	@MAKE="$(MAKE)" .ci/steps test-short test-smoke "test-seeds CI_SEEDS=1-20 SECOND_SIM=bin/pawlsim"

# The first list of steps mostly waits for timers, and the second only computes.
STEPS = MAKE="$(MAKE) --old-file=build --old-file=bin/pawlsim" .ci/steps

test-long: build ## the rest of CI, which needs the packages that .ci/run installs
	@$(STEPS) test-slow test-processes "upgrade RELEASE=$(LATEST_RELEASE)" "maelstrom TIME=10s" \
		"race-hosts RACE=./broker/host/..." test-examples "test-chaos EXAMPLES=lint" \
		"conformance REQUESTS=$(CI_REQUESTS) CONFIGS=secured,default" kafka-tests-sample test-kerberos monitoring test-outages test-containers-short \
		--background staticcheck check-plot check-packaging "apidiff RELEASE=$(LATEST_RELEASE)" \
		test-sim test-seeds test-incidents test-sequences test-harm

release-check: build ## the long, rarely failing steps that CI leaves out; run both before a release
	@$(STEPS) kafka-tests test-containers race-hosts upgrade test-packaging test-helm avro-oracle test-azure \
		"test-chaos EXAMPLES=pytest" "test-chaos EXAMPLES=junit" \
		test-serializers "conformance REQUESTS=20000 CONFIGS=three-nodes" \
		$(if $(wildcard $(WEED))$(shell command -v micromamba),test-s3-short) compare-clients \
		--background "rapid RUNS=3 CHECKS=100" test-fresh-seeds test-fresh-sequences test-incidents check-decisions vet-platforms apidiff test-mutants test-lab demo
	@$(STEPS) compare-cpu

.PHONY: test-changed coverage govulncheck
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
	@$(call unit-tests,-short,./...)

test-smoke: ## a few tests of test-processes and test-sim
	@$(call again,$(GOTEST) -count=1 -run "^($(SMOKE_TESTS))$$" ./cmd/pawl ./maelstrom ./sim)
	@$(call again,$(SYSTEM_TEST) ./systemtest/links)

test-slow: ## test-unit for the packages in which test-short does less, without test-lab
	@$(call unit-tests,-skip ^TestLabExperiment,-e $$(grep -rlE --include='*_test.go' 'testing.Short|pgregory.net/rapid|internal/(long|state)test' $(SOURCES:%=./%) | xargs -n1 dirname | sort -u))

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

DRAW_SEEDS = first=$$(($$(od -An -tu4 -N4 /dev/urandom) + 1)); seeds=$$first-$$((first + $(FRESH_SEEDS) - 1))

.PHONY: test-fresh-seeds
test-fresh-seeds: bin/pawlsim ## simulate a range of seeds that it draws and prints (FRESH_SEEDS=500)
	@$(DRAW_SEEDS); \
	echo "fresh seeds of the simulator: $$seeds"; \
	bin/pawlsim sweep --once --seeds $$seeds || { printf '\nTo repeat this: bin/pawlsim sweep --once --seeds %s\n' $$seeds >&2; exit 1; }

test-incidents: bin/pawlsim ## no ordinary incident may be worse than in sim/incidents.txt (INCIDENTS="three-isr/kill --seed 7")
	@$(call again,bin/pawlsim incidents --accepted sim/incidents.txt $(INCIDENTS))

.PHONY: test-sequences test-fresh-sequences
test-sequences: bin/pawlsim ## clients must resume after generated sequences of faults (SEQUENCES=1-50)
	@$(call again,bin/pawlsim incidents --sequences $(SEQUENCES))

test-fresh-sequences: bin/pawlsim ## the same for seeds that it draws and prints, beside the latest release (FRESH_SEEDS=500)
	.ci/with-release $(LATEST_RELEASE) '$(GO) -C "$$RELEASE_SOURCE" build -o $(CURDIR)/bin/pawlsim-$(LATEST_RELEASE) ./cmd/pawlsim'
	@$(DRAW_SEEDS); set -x; bin/pawlsim incidents --sequences $$seeds --baseline bin/pawlsim-$(LATEST_RELEASE)

tighten-incidents: bin/pawlsim ## write new and improved results to sim/incidents.txt, and to the manual's table
	bin/pawlsim incidents --accepted sim/incidents.txt --tighten $(INCIDENTS)
	$(GOTEST) -count=1 ./sim/cli/internal/incident -run Accepted -rewrite

test-harm: build ## the promises alone must kill a mutant for each kind of harm (CI_HARM)
	@$(call again,bin/pawlsim zoo --checks promises --id $(CI_HARM))

test-lab: ## the exercises of docs/simulation/lab.md
	@$(call again,$(GOTEST) -count=1 -timeout 30m ./sim/lab)

test-mutants: build ## a sample of make zoo (CI_ZOO) and of make mutate
	@$(call again,bin/pawlsim zoo --id $(CI_ZOO))
	@$(call again,bin/pawlsim mutate --changes 40 --least 40)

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

check-plot: ## vet and staticcheck for the benchmark plot, which is a module of its own
	@$(call check-module,workloads/internal/bench/plot)

check-packaging: ## the same for the module of the packaging tests
	@$(call check-module,workloads/internal/systemtest/packaging,-tags "helm qemu")

# Without the workspace, Go would compile pawl again. test-packaging builds an application without one.
test-examples: ## vet and run the examples of pawltest, which are a module of their own, from a copy outside the checkout
	@copy=$$(mktemp -d) && trap 'rm -rf "$$copy"' EXIT && cp cmd/pawl/pawltest/examples/* "$$copy" && cd "$$copy" && \
		$(GO) mod edit -replace "github.com/pawlbroker/pawl=$(CURDIR)" && $(GO) work init . "$(CURDIR)" && \
		$(GO) vet -tags synctests && $(GOTEST) -tags synctests -count=1 -cpu 1

console-check: ## ESLint and type checks of the JavaScript of the console and the simulator's reports (needs Node.js 20 and npm)
	@$(call again,cd broker/admin/internal/console && npm ci --ignore-scripts --no-audit --no-fund && npm run --silent lint)
	@$(call again,cd sim/report && PATH="$(CURDIR)/broker/admin/internal/console/node_modules/.bin:$$PATH" && eslint -c test/eslint.config.mjs labels.js overview.js test && tsc -p test)

APICHECK = GOGC=300 $(GO) run ./cmd/pawlvet/internal/apicheck
API_ADDITIONS = -additions cmd/pawlvet/internal/apicheck/additions.txt

apidiff: ## the exported Go API must be compatible with each of RELEASES, or with RELEASE, and add only what api-additions listed (needs the git history)
	@$(call each-release,$(APICHECK) $$([[ $$RELEASE_COMMIT != $(LATEST_RELEASE)* ]] || echo $(API_ADDITIONS)) "$$RELEASE_SOURCE" .)

api-additions: ## list the Go names that were exported since the latest release, so that apidiff allows them
	.ci/with-release $(LATEST_RELEASE) '$(APICHECK) $(API_ADDITIONS) -rewrite "$$RELEASE_SOURCE" .'

##@ Simulation
.PHONY: check-change check-decisions demo sim operator exhaust determinism compare zoo mutate maelstrom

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

# The number of runs is the limit, so that every machine gives the same verdict.
check-decisions: ## fail on a decision that is new since the latest release, unless a run reaches it or sim/unreached.txt lists it
	@git diff --quiet $(LATEST_RELEASE) -- broker storage internal/journaldir ':!*.md' ':!*_test.go' && echo "the broker is unchanged" || \
		$(MAKE) --no-print-directory check-change BASE=$(LATEST_RELEASE) CHANGE="--runs 500 --time 24h --accepted sim/unreached.txt $(CHANGE)"

compare: bin/pawlsim ## measure the working tree beside a commit, seed by seed (BASE=HEAD COMPARE="--checks promises")
	@base=bin/pawlsim-$$(git rev-parse --quiet --short --verify '$(BASE)^{commit}') || { echo 'BASE=$(BASE) is not a commit' >&2; exit 2; }; \
	if [ ! -x $$base ]; then \
		tree=$$(mktemp -d) && trap 'rm -rf "$$tree"' EXIT && git archive '$(BASE)' | tar -x -C "$$tree" && \
		CGO_ENABLED=0 $(GO) build -C "$$tree" -o "$(CURDIR)/$$base" ./cmd/pawlsim; \
	fi && bin/pawlsim compare --build '$(BASE)'=$$base --build tree=bin/pawlsim $(COMPARE)

zoo: build ## apply each known-bug mutant; the simulator must kill it within its seed budget
	@$(call again,bin/pawlsim zoo)

mutate: build ## mutation testing of the whole core (many hours; resumes if interrupted)
	@$(call again,bin/pawlsim mutate)

maelstrom: build ## run under Maelstrom (MAELSTROM=path to its launcher), or else the built-in harness (TIME=30s SEED=1)
ifdef MAELSTROM
	@$(call again,MAELSTROM=$(MAELSTROM) TIME=$(TIME) maelstrom/run.sh bin/pawlmaelstrom)
else
	@echo "Running pawl's built-in harness. Set MAELSTROM to run Jepsen's Maelstrom: see docs/simulation/maelstrom.md."
	@$(call again,$(GOTEST) -count=1 -v -timeout 1h -run "$(HARNESS_TESTS)" ./maelstrom -maelstrom.time $(TIME) -maelstrom.seed $(SEED))
	@echo "Passed under pawl's built-in harness. Jepsen's Maelstrom was not run."
endif

##@ Longer Go tests
.PHONY: race race-hosts fuzz rapid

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

rapid: ## all property tests with fresh seeds, which it prints, and more cases than the default 100 (RUNS=1 CHECKS=20000)
	@GO="$(GO)" .ci/properties $(RUNS) $(CHECKS) $(SOURCES)

##@ Tests with real processes
.PHONY: interop test-chaos avro-oracle test-s3 test-s3-short test-azure conformance kill9 upgrade fixtures monitoring availability soak soak-clients test-packaging test-image test-deb test-helm test-kubernetes manifest test-arm64

interop: ## test third-party Kafka clients against a real broker (over an hour on two slow cores)
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 3h -tags interop ./systemtest/interop)

test-chaos: build ## lint and run the examples of pawl chaos and pawl dev --control from a copy outside the checkout (needs Python 3.10, a JDK, Maven and npm; EXAMPLES="lint pytest junit python java javascript")
	@copy=$$(mktemp -d) && trap 'rm -rf "$$copy"' EXIT && cp -R workloads/examples/{pom.xml,chaos} "$$copy" && \
		PATH="$(CURDIR)/bin:$$PATH" $(MAKE) -C "$$copy/chaos" $(EXAMPLES)

avro-oracle: ## compare Avro's compatibility verdicts for 10,000 generated pairs with Apache Avro's (needs a JDK and Maven; SEED=1)
	@$(call again,$(GOTEST) -count=1 -v -tags interop ./internal/registry/schema/avro/internal/oracle -args -pairs 10000 -seed $(SEED))

.PHONY: test-serializers
test-serializers: ## round trips of generated schemas between Confluent's serializers and pawl (needs Python and npm; SEED=1)
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 30m -tags interop -run ^TestSerializerRoundTrips$$ ./systemtest/interop -schemas.seed $(SEED))

test-s3: $(WEED) bin/kafka ## tiered topics and backups on SeaweedFS, which this installs with micromamba unless WEED names it (needs a JDK and Maven; S3="-budget-mib 32 -budgets 20")
	@$(call again,.ci/with-s3 $(WEED) $(GOTEST) -count=1 ./internal/objstore)
	@$(call again,.ci/with-s3 $(WEED) $(SYSTEM_TEST) -count=1 -v -timeout 1h -tags s3 -run S3 ./systemtest/tiering $(S3))
	@$(call again,.ci/with-s3 $(WEED) $(SYSTEM_TEST) -count=1 -tags s3 -run S3 ./systemtest/disaster)

test-s3-short: $(WEED) bin/kafka ## the tiered topics of make test-s3, with one round of faults
	@$(call again,.ci/with-s3 $(WEED) $(SYSTEM_TEST) -count=1 -timeout 30m -tags s3 -run S3 ./systemtest/tiering -budgets 1)

test-azure: $(AZURITE) ## the store tests, a tiered topic and a backup on Azurite, which this installs with npm unless AZURITE names azurite-blob
	@$(call again,.ci/with-azure $(AZURITE) $(GOTEST) -count=1 -run /azure ./internal/objstore)
	@$(call again,.ci/with-azure $(AZURITE) $(SYSTEM_TEST) -count=1 -tags azure -run Azure ./systemtest/tiering)

# Later versions need a newer Node.js than Debian has.
bin/azurite/node_modules/.bin/azurite-blob:
	npm install --prefix bin/azurite --ignore-scripts --no-audit --no-fund --loglevel error azurite@3.35.0

bin/seaweedfs/bin/weed:
	@command -v micromamba >/dev/null || { echo "install micromamba, or name SeaweedFS's program with WEED=/path/to/weed" >&2; exit 1; }
	micromamba create --yes --quiet --prefix $(CURDIR)/bin/seaweedfs --override-channels --channel conda-forge seaweedfs=4.18

conformance: ## compare responses with Apache Kafka's, with and without an authorizer, and on three nodes (needs a JDK and Maven; CONFIGS=secured,default,three-nodes, REQUESTS=100000 in each, SEED=1; CONFORMANCE holds test flags)
	@$(call again,$(GO) -C workloads/internal/systemtest/interop test -vet=off -count=1 -v -timeout 2h -tags interop -run ^TestConformance$$ -conformance.config=$(CONFIGS) -conformance.requests $(REQUESTS) -conformance.seed $(SEED) $(CONFORMANCE))

.PHONY: kafka-tests kafka-tests-sample
KAFKA_TESTS = workloads/internal/systemtest/kafkatests
SHORT_JVM = -XX:TieredStopAtLevel=1 -XX:+UseSerialGC

kafka-tests: $(if $(PAWL)$(KAFKA)$(RECOUNT),,bin/pawl) bin/kafka-tests/classes ## Apache Kafka's own integration tests against pawl; needs Linux, a JDK and Maven (TESTS=classes, RESUME=1, RECOUNT=1, RECORD=1, KAFKA=1, PAWL=binary)
	@java $(SHORT_JVM) -cp bin/kafka-tests/classes -Dsource=$(KAFKA_TESTS) -Dbuild=bin/kafka-tests \
		-Dpawl=$(if $(KAFKA),,$(or $(PAWL),bin/pawl)) -Dout=$(or $(RESULTS),bin/kafka-tests/$(if $(KAFKA),kafka,pawl)) \
		-Dworkers=$(WORKERS) -Dhang=$(HANG) -Dresume=$(RESUME) -Drecount=$(RECOUNT) -Drecord=$(RECORD) runner.Main $(TESTS)

kafka-tests-sample: ## a sample of make kafka-tests from each harness, and the tests of its runner
	@$(MAKE) --no-print-directory kafka-tests TESTS="$$(grep -v '^#' $(KAFKA_TESTS)/sample.txt | xargs)"
	@$(call again,$(SYSTEM_TEST) -count=1 -tags interop ./systemtest/kafkatests)

bin/kafka-tests/classes: $(wildcard $(KAFKA_TESTS)/*/*.java) bin/kafka-tests/jars
	rm -rf $@ $@.partial
	javac $(SHORT_JVM:%=-J%) -Xlint:all -Werror -proc:none -cp '$(@D)/jars/*' -d $@.partial $(KAFKA_TESTS)/*/*.java
	java $(SHORT_JVM) -cp '$@.partial:$(@D)/jars/*' runner.Catalog $(@D)/jars/*-test.jar >$@.partial/catalog.txt
	java $(SHORT_JVM) -cp '$@.partial:$(@D)/jars/*' adapter.Patcher $@.partial
	mv $@.partial $@

.PHONY: test-kerberos
test-kerberos: bin/kerberos bin/kafka ## clients, peers, commands and a link from Kafka against a private MIT KDC (needs Debian, kcat, a JDK and Maven)
	@$(call again,$(SYSTEM_TEST) -count=1 -timeout 30m -tags kerberos ./systemtest/kerberos)

# The packages are only unpacked, because their installer queries DNS for the machine's realm.
KERBEROS_PACKAGES = krb5-kdc krb5-admin-server krb5-user libsasl2-modules-gssapi-mit libverto-libev1
bin/kerberos:
	rm -rf $@.partial && mkdir -p $@.partial
	cd $@.partial && apt-get download -q $(KERBEROS_PACKAGES) \
		$$(apt-cache depends $(KERBEROS_PACKAGES) | awk '$$1 == "Depends:" && $$2 ~ /^lib(k|gss|ev|ss2|verto1)/ { print $$2 }' | sort -u)
	for package in $@.partial/*.deb; do dpkg-deb --extract $$package $@.partial; done
	mv $@.partial $@

kill9: ## kill -9 real brokers under load, and damage each kind of file of one; nothing acknowledged may be lost (KILLS=50 DAMAGES=-1, which is all; COMMIT="isr quorum switch"; JOURNAL_VOLUME=1)
	@$(foreach mode,$(COMMIT),$(call again,$(SYSTEM_TEST) -count=1 -timeout 1h -v ./systemtest/kill9 -args -kills $(KILLS) -txn-kills $(KILLS) -damages $(DAMAGES) -seed $(SEED) -commit $(mode) $(if $(JOURNAL_VOLUME),-journal-volume));)
	@$(call again,$(GO) test -count=1 -v -timeout 1h -run ^TestNodeUnderFaults$$/kill ./maelstrom -maelstrom.time $(TIME) -maelstrom.seed $(SEED))

upgrade: ## upgrade a three-node cluster of each of RELEASES, or of RELEASE, node by node under load, and compare routine jobs (needs the git history)
	@$(call each-release,$(SYSTEM_TEST) -count=1 -v -timeout 30m -tags upgrade -run "^(TestRollingUpgrade|TestRoutineJobs)" ./systemtest/upgrade)

fixtures: ## write the data directories of RELEASE that the tests open (once per release)
	$(if $(RELEASE),,$(error name the release: make fixtures RELEASE=commit))
	.ci/with-release $(RELEASE) '$(SYSTEM_TEST) -count=1 -tags upgrade -run ^TestWriteFixtures ./systemtest/upgrade -fixtures $(RELEASE)'

monitoring: console-check ## metrics, alerts and the console against Prometheus, Alertmanager and Chromium (.ci/run names the packages)
	@files=$$(grep -rlE --include='*_test.go' '^//go:build monitoring' $(SOURCES)); \
	tests=$$(sed -nE 's/^func (Test[A-Za-z0-9_]*)\(.*/\1/p' $$files | paste -sd '|' -); \
	dirs=$$(printf '../../%s\n' $$files | xargs -n1 dirname | sort -u); \
	set -x; $(SYSTEM_TEST) -count=1 -timeout 30m -tags monitoring -run "^($$tests)\$$" $$dirs

availability: build ## real processes with slow links, SIGSTOP, no quorum and busy cores (AVAIL="-rtt 600ms -rounds 5 -busy 10m -burners 4")
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 0 -tags availability ./systemtest/availability -pawl $(CURDIR)/bin/pawl $(AVAIL))

.PHONY: outages bench-distance test-outages compare-clients
outages: $(if $(PAWL),,bin/pawl) $(if $(BASELINE),bin/pawl-$(BASELINE)) bin/outages ## real clients under lasting faults of hosts, links and disks; Linux and root (KAFKA=1, PAWL=binary, BASELINE=commit, OUTAGES="-faults silent")
	$(SYSTEM_TEST) -count=1 -v -timeout 0 -tags outages ./systemtest/outages -run Outage -parallel $$(($(if $(BASELINE),2,6) * $$(nproc))) \
		$(if $(PAWL),-pawl $(abspath $(PAWL))) $(if $(BASELINE),-baseline $(abspath bin/pawl-$(BASELINE))) $(if $(KAFKA),-kafka) $(OUTAGES)

bench-distance: ## replication with 2, 20 and 70 ms between nodes and over a narrow link, on the hosts of make outages (KAFKA=1, BASELINE=commit)
	@$(MAKE) --no-print-directory outages OUTAGES="-run 'Distance|SharedLink' -parallel 1 $(OUTAGES)"

compare-clients: ## fail if real clients fare worse than with the latest release, in the outages or on a shared link (BASELINE=commit)
	@$(MAKE) --no-print-directory outages BASELINE=$(or $(BASELINE),$(LATEST_RELEASE)) OUTAGES="-run 'SharedLink|AcksOne|OtherClients|Outage' -load 9s $(OUTAGES)"

test-outages: ## a sample of make outages and its power cuts, which checks recovery but no times
	@$(MAKE) --no-print-directory outages OUTAGES="-run 'Outage|Comparison|PowerCuts/ext4,isr' -cuts 2 \
		-faults silent,full-xfs -commit isr -set manual -hold 10s -must-resume"

OUTAGE_CLIENTS = workloads/internal/systemtest/outages/testdata
bin/outages: $(OUTAGE_CLIENTS)/Clients.java $(OUTAGE_CLIENTS)/requirements.txt | bin/kafka
	rm -rf $@ $@.partial
	javac -proc:none -cp 'bin/kafka/*' -d $@.partial/classes $<
	python3 -m venv $@.partial/venv
	$@.partial/venv/bin/pip install --quiet --requirement $(OUTAGE_CLIENTS)/requirements.txt
	mv $@.partial $@

soak: ## three nodes on small disks under load, topic churn and kill -9; Linux only (SOAK="-partitions 1000 -budget-mib 128 -rounds 20 -round 15s")
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 0 -tags soak -run TestSoak ./systemtest/soak $(SOAK))

soak-clients: ## three nodes beside rude and memory-hungry clients, with their peak memory; Linux only (SOAK="-duration 10m")
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 0 -tags soak -run TestRudeClients ./systemtest/soak $(SOAK))

test-packaging: ## test the archives and make install (Linux; needs zip and unzip)
	@$(call again,$(GO) -C workloads/internal/systemtest/packaging test -count=1 -v -timeout 30m)

.PHONY: test-containers test-containers-short test-pods podman java-tools
PODMAN_PACKAGES = podman runc netavark aardvark-dns iptables iproute2 catatonit curl haproxy openssl ca-certificates
IN_PODMAN = -count=1 -v -exec "env PAWL=$(abspath $(or $(PAWL),bin/pawl)) $(1) $(CURDIR)/.ci/with-podman"

# apt-install PACKAGES: installs Debian packages, unless all are installed.
apt-install = [ "$$(dpkg-query -W -f '$${db:Status-Status}\n' $(1) 2>&1 | sort -u)" = installed ] || \
	{ apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $(1); } || \
	{ echo "This machine cannot run the container tests: they need root and Debian's packages $(1)" >&2; exit 1; }

podman:
	@$(call apt-install,$(PODMAN_PACKAGES))

test-containers-short: podman $(if $(PAWL),,bin/pawl) bin/outages ## the part of test-containers that CI runs (PAWL=binary; CONTAINERS holds test flags)
	$(SYSTEM_TEST) $(call IN_PODMAN) -timeout 30m -tags containers ./systemtest/containers -short $(CONTAINERS)

CONTAINER_DATA = workloads/internal/systemtest/containers/testdata
CONTAINER_TOOLS = bin/outages bin/debian-systemd.tar bin/testcontainers-go bin/testcontainers-java bin/pawl.deb $(COMPOSE)

test-containers: podman $(if $(PAWL),,bin/pawl) $(CONTAINER_TOOLS) $(HELM) ## the images, Compose, Testcontainers, the Debian unit and the chart's pods under Podman; needs Debian and root (PAWL=binary; CONTAINERS holds test flags)
	$(GO) mod download
	$(SYSTEM_TEST) $(call IN_PODMAN,DEBIAN_ROOT=$(CURDIR)/bin/debian-systemd.tar) -timeout 2h -tags containers ./systemtest/containers \
		-compose $(abspath $(COMPOSE)) $(CONTAINERS)
	$(if $(CONTAINERS),,@$(MAKE) --no-print-directory test-pods)

test-pods: podman $(if $(PAWL),,bin/pawl) $(HELM) ## the part of test-containers that runs the chart's pods (needs the git history)
	$(HELM_TEST) $(call IN_PODMAN) -run ^TestPods $(CONTAINERS)

test-image: ## the part of test-containers that builds the Dockerfile and runs its images
	@$(MAKE) --no-print-directory test-containers CONTAINERS="-run 'TestImage|TestTestcontainers'"

test-deb: ## the part of test-containers that installs the Debian package under systemd
	@$(MAKE) --no-print-directory test-containers CONTAINERS="-run TestDebian"

bin/testcontainers-go: $(wildcard $(CONTAINER_DATA)/go/*)
	GOWORK=off $(GO) -C $(CONTAINER_DATA)/go build -o $(CURDIR)/$@

bin/testcontainers-java: $(CONTAINER_DATA)/java/pom.xml | java-tools
java-tools:
	@command -v mvn >/dev/null && command -v javac >/dev/null || $(call apt-install,maven default-jdk-headless)

# The tests replace the package's binary by PAWL.
bin/pawl.deb: deploy/dist.sh $(wildcard deploy/debian/*)
	GO=$(GO) VERSION=1.2.3 deploy/dist.sh $@.partial linux/$$($(GO) env GOARCH)
	mv $@.partial/*.deb $@ && rm -r $@.partial

bin/compose/bin/docker-compose:
	@command -v micromamba >/dev/null || { echo "install micromamba, or set COMPOSE to the path of docker-compose" >&2; exit 1; }
	micromamba create --yes --quiet --prefix $(CURDIR)/bin/compose --override-channels --channel conda-forge docker-compose=5.5.1

# The suite and the mirror for debootstrap, by default those of this machine's apt.
DEBIAN_SOURCE ?= $(shell apt-get indextargets --format '$$(RELEASE) $$(REPO_URI)' 'Label: Debian' | sed -n 1p)

bin/debian-systemd.tar:
	$(if $(DEBIAN_SOURCE),,$(error apt lists no Debian mirror: run apt-get update, or set DEBIAN_SOURCE="SUITE URL"))
	@$(call apt-install,debootstrap)
	rm -rf $@.root && mkdir -p $(@D)
	@unshare --mount debootstrap --variant=minbase --include=systemd $(word 1,$(DEBIAN_SOURCE)) $@.root $(word 2,$(DEBIAN_SOURCE))
	tar -C $@.root -cf $@.partial --exclude=./{dev/*,var/cache/apt,var/lib/apt/lists,usr/share/{doc,info,locale,man}} .
	rm -rf $@.root
	mv $@.partial $@

HELM_TEST = $(GO) -C workloads/internal/systemtest/packaging test -vet=off -count=1 -timeout 30m -tags helm -helm $(abspath $(HELM))

test-helm: $(HELM) ## lint and render the Helm chart (needs the git history; installs Helm unless HELM names it)
	@$(call again,$(HELM_TEST) -run ^TestChart)

test-kubernetes: $(HELM) $(KUBE_BIN)/kube-apiserver ## install the chart on a Kubernetes control plane on loopback (also needs micromamba or KUBE_BIN)
	@$(call again,$(HELM_TEST) -v -run ^TestKubernetes -kube-bin $(abspath $(KUBE_BIN)))

manifest: $(HELM) ## generate deploy/statefulset.yaml from the chart
	$(HELM_TEST) -run ^TestChartGeneratesManifest -rewrite

bin/helm/bin/helm:
ifneq ($(shell command -v micromamba),)
	micromamba create --yes --quiet --prefix $(CURDIR)/bin/helm --override-channels --channel conda-forge kubernetes-helm=4.2.0
else
	GOBIN=$(CURDIR)/$(@D) $(GO) install helm.sh/helm/v4/cmd/helm@v4.2.0
endif

bin/kubernetes/bin/kube-apiserver:
	@command -v micromamba >/dev/null || { echo "install micromamba, or set KUBE_BIN to a directory with etcd, kubectl and Kubernetes' servers" >&2; exit 1; }
	micromamba create --yes --quiet --prefix $(CURDIR)/bin/kubernetes --override-channels --channel conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16

test-arm64: bin/pawlsim ## run the arm64 broker and simulator under emulation (Linux; needs qemu-user)
	@command -v qemu-aarch64 >/dev/null || { echo "install qemu-user" >&2; exit 1; }
	CGO_ENABLED=0 GOARCH=arm64 $(GO) build -o bin/arm64/ ./cmd/pawl ./cmd/pawlsim
	@$(call again,$(GO) -C workloads/internal/systemtest/packaging test -vet=off -count=1 -v -timeout 30m -tags qemu -run ^TestArm64)

##@ Benchmarks
.PHONY: bench neighbours bench-cloud bench-plot bench-txn bench-link bench-quorum bench-tls bench-s3 microbench scale-sim scale-connections scale-tenfold scale

bench: bin/bench $(if $(KAFKA),bin/kafka) $(if $(BASELINE),bin/pawl-$(BASELINE)) ## pawl beside the null broker, Apache Kafka (KAFKA=1; needs a JDK and Maven) and a commit (BASELINE=); Linux only; BENCH holds flags
	bin/bench --out bin/bench.jsonl $(if $(KAFKA),--kafka 'bin/kafka/*') $(if $(BASELINE),--baseline bin/pawl-$(BASELINE)) $(BENCH)

neighbours: build $(if $(KAFKA),bin/kafka) ## a bystander's waits beside much state and bursts of work (KAFKA=1 compares one node of each); Linux only; NEIGHBOURS holds flags
	$(GO) -C workloads/internal build -o ../../bin/neighbours ./bench/neighbours
	bin/neighbours $(if $(KAFKA),--kafka 'bin/kafka/*') $(NEIGHBOURS)

WITH_VOLUME = workloads/internal/bench/cloud/with-volume
bench-cloud: bin/bench $(if $(KAFKA),bin/kafka) ## fixed rates and sustained throughput on a modelled cloud volume; Linux and root (KAFKA=1; JOURNAL=1 adds a volume for pawl's journal; BENCH holds flags)
	$(WITH_VOLUME) 4096 bin/data-volume $(if $(JOURNAL),$(WITH_VOLUME) 2048 bin/journal-volume) \
		bin/bench --preset cloud --out bin/bench-cloud.jsonl --dir $(CURDIR)/bin/data-volume $(if $(KAFKA),--kafka 'bin/kafka/*') \
		$(if $(JOURNAL),--journal-dir $(CURDIR)/bin/journal-volume --baseline bin/pawl) $(BENCH)

bench-plot: ## draw the last make bench KAFKA=1 into bin/latency.svg and bin/throughput.svg
	$(GO) -C workloads/internal/bench/plot run . -o $(CURDIR)/bin/latency.svg $(CURDIR)/bin/bench.jsonl
	$(GO) -C workloads/internal/bench/plot run . -throughput -o $(CURDIR)/bin/throughput.svg $(CURDIR)/bin/bench.jsonl

.PHONY: results bench-publish compare-cpu
results: ## measure the tables of the results page again, then bench-publish; needs root and an idle machine (TABLES="outages neighbours")
	.ci/record $(or $(TABLES:%=docs/reference/results/*-%.txt),$$(grep -l '^From `make ' docs/reference/results/*.txt))
	@$(MAKE) --no-print-directory bench-publish

PUBLISHED_RESULTS = $(wildcard $(CURDIR)/docs/reference/results/*.jsonl)
bench-publish: ## write the manual's results page, sizing table and plot from docs/reference/results
	$(GO) -C workloads/internal run ./bench publish $(CURDIR)/docs $(PUBLISHED_RESULTS)
	$(GO) -C workloads/internal/bench/plot run . -published -throughput -o $(CURDIR)/docs/images/throughput.svg $(PUBLISHED_RESULTS)

compare-cpu: ## fail if the row production takes more CPU time than with the latest release; needs an idle machine (BASELINE=commit)
	@$(MAKE) --no-print-directory bench BASELINE=$(or $(BASELINE),$(LATEST_RELEASE)) BENCH="--preset production --rows production $(BENCH)"
	bin/bench check-cpu bin/bench.jsonl

bin/bench: build
	$(GO) -C workloads/internal build -o ../../$@ ./bench

bin/kafka: workloads/internal/systemtest/interop/testdata/kafka/pom.xml
bin/kafka-tests/jars: $(KAFKA_TESTS)/pom.xml
bin/kafka bin/kafka-tests/jars bin/testcontainers-java:
	rm -rf $@ $@.partial
	mvn --batch-mode --quiet --file $< org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory=$(CURDIR)/$@.partial
	mv $@.partial $@

ifdef BASELINE
.PHONY: bin/pawl-$(BASELINE)
bin/pawl-$(BASELINE):
	.ci/with-release $(BASELINE) 'CGO_ENABLED=0 $(GO) -C "$$RELEASE_SOURCE" build -o $(CURDIR)/$@ ./cmd/pawl'
endif

bench-txn: ## transactions of pawl beside Apache Kafka (needs a JDK and Maven; BENCH_TXN holds flags for pawl bench txn)
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 1h -tags interop -run TestTransactionSpeed ./systemtest/interop -bench-txn "$(BENCH_TXN)")

bench-link: ## a cluster link beside MirrorMaker 2, its lag, and the promotion of 1,000 partitions (needs a JDK, Maven and 4 times MB=1500 on disk)
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 1h -tags interop -run TestLinkSpeed ./systemtest/interop -bench-link $(or $(MB),1500))

bench-quorum: ## make bench with pawl.commit=quorum as pawl and isr as the baseline: a stalling follower, killed nodes and throughput (KAFKA=1; BENCH holds flags)
	@$(MAKE) --no-print-directory bench BENCH="--pawl-set pawl.commit=quorum --baseline bin/pawl --disk=false --modes defaults --rounds 3 --duration 4s --rate 1000 \
		--rows 'steady-r3,stall-r3,kill-*,bulk-r3' $(BENCH)"

bench-tls: ## the TLS rows of make bench, with their plaintext counterparts, beside Apache Kafka
	@$(MAKE) --no-print-directory bench KAFKA=1 BENCH="--rows 'raw-1m,fetch-1m,tls-*' --modes synced $(BENCH)"

bench-s3: $(WEED) ## uploads, remote reads, produce p99 and replica moves of a tiered topic on SeaweedFS; needs 2.2 times the partition's size on disk and 1.7 times in /dev/shm (S3="-partition-mib 1024")
	@$(call again,env S3_NICE=19 S3_TMPDIR=$(or $(S3_TMPDIR),$(wildcard /dev/shm)) .ci/with-s3 $(WEED) $(SYSTEM_TEST) -count=1 -v -timeout 2h -tags s3 -run ^TestSpeed$$ ./systemtest/tiering $(S3))

.PHONY: scale-objects
scale-objects: ## start, failover, memory and idle CPU with 3,000 and 30,000 objects of a tiered partition; Linux
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 1h -tags scale -run ManyObjects ./systemtest/tiering $(SCALE))

microbench: ## Go benchmarks, written to bin/bench.txt for benchstat (COUNT=6)
	@mkdir -p bin
	@$(call again,$(GO) test -run ^$$ -bench . -benchmem -count $(COUNT) ./broker/... ./storage/... ./sim/... | tee bin/bench.txt)

scale-sim: build ## cost of each phase of a large simulated cluster beside a tenth of it; needs 13 GB of memory (SIZES=50x10000,50x100000 MEMORY_MIB=12000)
	@$(call again,bin/pawlsim scale --sizes $(SIZES) --memory-mib $(MEMORY_MIB))

scale-connections: build ## CPU and memory of a real broker with 1,000 and 10,000 connections; Linux, ulimit -n 20000
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 30m -tags scale ./systemtest/connections -pawl $(CURDIR)/bin/pawl)

scale-tenfold: ## start, failover, memory and idle CPU of three real nodes with 1,000 and 10,000 partitions, and as many groups; Linux (SCALE="-size 1000")
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 1h -tags scale -run TestTenfold ./systemtest/scale $(SCALE))

scale: ## three nodes grown to six and back under load: moves against the minimum, and produce p99
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 1h -tags scale -skip TestTenfold ./systemtest/scale $(SCALE))
