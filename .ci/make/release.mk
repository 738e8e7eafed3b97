##@ Before a release

# The release that is being checked: by default the next minor version after the last of RELEASE_TAGS.
NEXT_RELEASE = $(shell awk -F '[v.=]' '{ print $$2 "." $$3 + 1 ".0" }' <<<'$(lastword $(RELEASE_TAGS))')
# Each version has 100,000 seeds of its own. Those of 0.10.0 begin at 100000000.
RELEASE_SEED = $(or $(shell awk -F . '/^[0-9][0-9]?[.][0-9][0-9]?[.][0-9][0-9]?$$/ { print $$1 * 10000 + $$2 * 100 + $$3 "00000" }' <<<'$(NEXT_RELEASE)'),\
	$(error NEXT_RELEASE is "$(NEXT_RELEASE)"; want a version such as 1.2.0))
RELEASE_SEEDS = 500
RELEASE_SEQUENCES = 250
# The least percentages of fully checked runs. Keep them about ten points below the usual ones.
MIN_CHECKED_SEEDS = 64
MIN_CHECKED_SEQUENCES = 68

FRESH_SEEDS ?= 500
FOUND ?= bin/found
RELEASED_SIM = bin/pawlsim-$(LATEST_RELEASE)

# seed-range FIRST,COUNT
seed-range = $(1)-$$(($(1) + $(2) - 1))
# sweep-seeds RANGE and sweep-sequences RANGE save each failure that is no known issue in FOUND.
sweep-seeds = bin/pawlsim sweep --once --keep-going --seeds $(1) --known-issues $(KNOWN_ISSUES) --save $(FOUND)
sweep-sequences = bin/pawlsim incidents --sequences $(1) --baseline $(RELEASED_SIM) --known-issues $(KNOWN_ISSUES) --save $(FOUND)

release-check release-check-idle: export STEPS_VARIABLES = $(filter-out RESUME=%,$(MAKEOVERRIDES))

# The background steps have no wall-clock limits. Those that are Go tests, and so have a timeout, come when kafka-tests has ended.
release-check: build ## the long, rarely failing steps that CI leaves out, with the seeds of the next release (RESUME=1, NEXT_RELEASE=version)
	@$(STEPS) --record bin/release-check kafka-tests test-containers race-hosts upgrade test-packaging test-kubernetes test-azure \
		"test-chaos EXAMPLES=pytest" "test-chaos EXAMPLES=junit" "test-serializers SEED=$(RELEASE_SEED)" \
		"conformance REQUESTS=20000 CONFIGS=three-nodes SEED=$(RELEASE_SEED)" test-s3-short \
		--background test-release-seeds test-release-sequences "test-known-issues PAIRED=1" "test-power-cuts POWER_CUTS=power-cut" \
		"rapid RUNS=2 CHECKS=100 FIRST_SEED=$(RELEASE_SEED)" "avro-oracle SEED=$(RELEASE_SEED)" test-helm vet-platforms test-mutants test-lab demo

release-check-idle: build ## the steps before a release that measure time, and so need an idle machine (RESUME=1)
	@$(STEPS) --record bin/release-check compare-clients availability compare-cpu

test-release-seeds: bin/pawlsim ## simulate the seeds of the next release (RELEASE_SEEDS=500)
	@set -x; $(call sweep-seeds,$(call seed-range,$(RELEASE_SEED),$(RELEASE_SEEDS))) --min-checked $(MIN_CHECKED_SEEDS)

test-release-sequences: bin/pawlsim $(RELEASED_SIM) ## run the sequences of the next release, beside the latest one (RELEASE_SEQUENCES=250)
	@set -x; $(call sweep-sequences,$(call seed-range,$(RELEASE_SEED),$(RELEASE_SEQUENCES))) --min-checked $(MIN_CHECKED_SEQUENCES)

test-known-issues: bin/pawlsim $(if $(PAIRED),$(RELEASED_SIM)) ## each open fault must have its expected verdict (PAIRED=1 compares with the latest release)
	@$(call again,bin/pawlsim known-issues $(KNOWN_ISSUES) $(if $(PAIRED),--baseline $(RELEASED_SIM)))

$(RELEASED_SIM):
	.ci/with-release $(LATEST_RELEASE) '$(GO) -C "$$RELEASE_SOURCE" build -o $(CURDIR)/$@ ./cmd/pawlsim'

##@ The search for new faults

search: bin/pawlsim ## simulations, sequences and property tests with fresh seeds; saves what fails in bin/found (FRESH_SEEDS=500)
	@$(STEPS) test-fresh-seeds test-fresh-sequences "rapid RUNS=3 CHECKS=100"

DRAW_SEED = first=$$(($$(od -An -tu4 -N4 /dev/urandom) + 1))

test-fresh-seeds: bin/pawlsim ## simulate a range of seeds that it draws and prints (FRESH_SEEDS=500)
	@$(DRAW_SEED); set -x; $(call sweep-seeds,$(call seed-range,$$first,$(FRESH_SEEDS)))

test-fresh-sequences: bin/pawlsim $(RELEASED_SIM) ## the same for sequences, beside the latest release (FRESH_SEEDS=500)
	@$(DRAW_SEED); set -x; $(call sweep-sequences,$(call seed-range,$$first,$(FRESH_SEEDS)))
