##@ Tests

FUZZTIME ?= 20s
CHECKS   ?= 20000
RUNS     ?= 1
CI_REQUESTS ?= 3000

# The packages of this module whose tests start processes, or run whole simulations. make test runs only SMOKE_TESTS of them.
PROCESS_TESTS = ./cmd/pawl ./maelstrom
SIM_TESTS = ./sim $(addprefix ./sim/internal/,explore checker/delay script migration scale measure scenario)
SMOKE_TESTS = TestClusterOutlivesItsController|TestGreatestCommittedOffsetSurvivesRestart|TestTheCatalogueOfMarksIsThatOfTheSource|TestEveryFaultIsInFaultsMD

# The packages that have long tests.
SLOW_TESTS = $$(grep -rlF --include='*_test.go' internal/testutil/longtest $(SOURCES:%=./%) | xargs -n1 dirname | sort -u)

# unit-tests FLAGS,PACKAGES,OMITTED: tests those that are in none of OMITTED, PROCESS_TESTS and SIM_TESTS. Many wait for timers, so more run than there are cores.
unit-tests = $(GOTEST) -p $$(($$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN) + 2)) -timeout 30m $(1) $$($(GO) list -f "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}" $(2) | \
	grep -vxF "$$($(GO) list -e $(PROCESS_TESTS) $(SIM_TESTS) $(3))")

test: LONG_TESTS = $(if $(filter short coverage,$(SUITE)),,1)
test: ## short tests of nearly every package, a cluster of real brokers and 20 simulation seeds (ONCE=1 omits what test-long runs again)
	$(call suite,quick)

test.quick = @MAKE="$(MAKE)" .ci/steps "test SUITE=short" $(if $(ONCE),,"test SUITE=smoke" "sim SUITE=twice CI_SEEDS=1-20 SECOND_SIM=bin/pawlsim")

## SUITE=unit: the Go tests, except those of processes, sim and lab
test.unit = @$(call unit-tests,,./...,./sim/lab)

## SUITE=short: unit with fewer generated cases, and without the long tests
define test.short
@echo "Compiling and testing; each package prints a line. The first run takes several minutes."
@$(call unit-tests,-short,./...,$(if $(ONCE),$(SLOW_TESTS)))
endef

## SUITE=slow: short and the long tests, in the packages that have any, without lab
test.slow = @$(call unit-tests,-short,-e $(SLOW_TESTS),./sim/lab)

# Go's test cache does not notice changes to a binary that a test builds, hence -count=1. The longest packages start first.
## SUITE=processes: the nested module of system tests, and the other Go tests that start brokers as processes, except those of make maelstrom
test.processes = @$(call again,$(SYSTEM_TEST) -count=1 -p 3 -timeout 30m $(if $(MAELSTROM),,-skip "$(HARNESS_TESTS)") \
	$(PROCESS_TESTS:./%=../../%) $(addprefix ./systemtest/,disaster disks mirroring kill9 tiering upgrade) ./...)

## SUITE=sim: the Go tests that run whole simulations
test.sim = @$(call again,$(GOTEST) -timeout 1h $(SIM_TESTS))

## SUITE=smoke: a few tests of processes and sim
define test.smoke
@$(call again,$(GOTEST) -count=1 -run "^($(SMOKE_TESTS))$$" ./cmd/pawl ./maelstrom ./sim)
@$(call again,$(SYSTEM_TEST) ./systemtest/links)
endef

## SUITE=lab: the exercises of docs/simulation/lab.md and a test of make check-change, which compile edited copies of pawl
test.lab = @$(call again,$(GOTEST) -count=1 -timeout 30m ./sim/lab)

## SUITE=coverage: each package's statement coverage by its own short tests, in bin/coverage.html (PACKAGES=./...)
define test.coverage
@mkdir -p bin
$(GOTEST) -short -timeout 1h -coverprofile bin/coverage.out $(or $(PACKAGES),./...)
$(GO) tool cover -html bin/coverage.out -o bin/coverage.html
endef

## SUITE=rapid: all property tests with fresh seeds, which it prints, and more cases than the default 100 (RUNS=1 CHECKS=20000; FIRST_SEED fixes the seeds)
test.rapid = @GO="$(GO)" FIRST_SEED="$(FIRST_SEED)" FOUND="$(FOUND)" .ci/properties $(RUNS) $(CHECKS) $(SOURCES)

# fuzz FILTER: runs the fuzz targets whose lines, each a directory and a name, the command FILTER passes on.
fuzz = targets=$$(grep -rE --include='*_test.go' '^func Fuzz' $(SOURCES) | sed -E 's|/[^/]*:func (Fuzz[A-Za-z0-9_]*).*| \1|' | sort | $(1)); \
	while read -r dir target; do \
		cmd="$(GO) -C $$dir test -run ^$$ -fuzz ^$$target\$$ -fuzztime $(FUZZTIME)"; \
		echo "$$cmd"; $$cmd </dev/null || { printf '\nTo repeat this: %s\n' "$$cmd" >&2; status=1; }; \
	done <<<"$$targets"; exit $${status:-0}

## SUITE=fuzz: every fuzz target in turn (FUZZTIME=20s each)
test.fuzz = @$(call fuzz,cat)
## SUITE=fuzz-nightly: the night's part of them (NIGHT=number)
test.fuzz-nightly = @$(call fuzz,$(TONIGHTS_PART))

STEPS = MAKE="$(MAKE) --old-file=build --old-file=bin/pawlsim" .ci/steps

# The first list of steps mostly waits for timers, and the second only computes.
test-long: build ## the rest of CI, which needs the packages that .ci/run installs
	@$(STEPS) "test SUITE=slow" "test SUITE=processes" "upgrade RELEASE=$(LATEST_RELEASE)" "maelstrom TIME=10s" \
		test-examples "test-chaos EXAMPLES=lint" "conformance REQUESTS=$(CI_REQUESTS) CONFIGS=secured,default" test-kerberos monitoring "outages SUITE=sample" \
		--background "sim SUITE=twice" test-incidents test-known-issues "test SUITE=sim" "check SUITE=staticcheck" "check SUITE=modules" "check SUITE=api"

test-changed: LONG_TESTS =
test-changed: ## short tests of the packages that differ from a commit, and 5 seeds if they are simulated (BASE=HEAD)
	@GO="$(GO)" .ci/test-changed '$(BASE)'

# Without the workspace, Go would compile pawl again. test-packaging builds an application without one.
test-examples: ## vet and run the examples of pawltest, which are a module of their own, from a copy outside the checkout
	@copy=$$(mktemp -d) && trap 'rm -rf "$$copy"' EXIT && cp cmd/pawl/pawltest/examples/* "$$copy" && cd "$$copy" && \
		$(GO) mod edit -replace "github.com/pawlbroker/pawl=$(CURDIR)" && $(GO) work init . "$(CURDIR)" && \
		$(GO) vet -tags synctests && $(GOTEST) -tags synctests -count=1 -cpu 1

race: ## all tests with the race detector and the expensive assertions
	$(call suite,all)

race.all = @$(call again,CGO_ENABLED=1 $(GO) -C workloads/e2e test -race work)

## SUITE=hosts: the packages of pawl that may use goroutines or are not simulated, with fewer generated cases (needs a C compiler; RACE names other packages)
race.hosts = @$(call again,packages="$(or $(RACE),$$($(GO) run ./cmd/pawlvet/internal/racelist))" && CGO_ENABLED=1 $(GOTEST) -race -short -timeout 30m $$packages)
