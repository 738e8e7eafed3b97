##@ The nightly run

# The days since 1970 select the night's part of each rotation.
NIGHT ?= $(shell echo $$(($$(date +%s) / 86400)))
NIGHTLY_LIMIT ?= 5h
FRESH_SEEDS ?= 500
DRAW_SEED = first=$$(($$(od -An -tu4 -N4 /dev/urandom) + 1))

# Each fuzz target and each mutant has its turn once in this many nights.
ROTATION = 30
# Passes on the night's part of the lines on its standard input, and fails if that part is empty.
TONIGHTS_PART = awk 'NR % $(ROTATION) == $(NIGHT) % $(ROTATION) { print; found = 1 } END { exit !found }'

# The checks of every night that always have the same input. Most are samples of the release check.
NIGHTLY_FIXED = "test SUITE=unit" "sim SUITE=twice CI_SEEDS=101-500" test-sequences test-power-cuts "zoo SUITE=harm" \
	"race SUITE=hosts RACE=./broker/server/host/..." "kafka-tests SUITE=sample" test-containers-short

# The suites that are too long for every night. One of them runs each night.
NIGHTLY_TURNS = "sim SEEDS=1-10000" soak kill9 "scale SUITE=tenfold" "operator SEEDS=1-1000" "interop SUITE=s3" "sim SUITE=builds SEEDS=1-100" \
	scale "soak SUITE=clients" race "upgrade RELEASES=all" "scale SUITE=objects" exhaust test-chaos conformance \
	"scale SUITE=connections" chaos-family scale-sim "outages SUITE=distance" test-arm64

# Since timeout starts a process group, an interrupt from the terminal must be passed on to it.
nightly: build ## the checks that are too long for CI, fresh seeds, a part of the fuzz targets and mutants, and one long suite in turn; saves what fails in bin/found (NIGHT=number NIGHTLY_LIMIT=5h)
	@set -- $(NIGHTLY_TURNS); shift $$(($(NIGHT) % $$#)); echo "This is NIGHT=$(NIGHT), and the limit is $(NIGHTLY_LIMIT)."; \
	timeout $(NIGHTLY_LIMIT) env $(STEPS) --logs $(FOUND)/logs $(NIGHTLY_FIXED) "sim SUITE=fresh" "test-sequences SUITE=fresh" "test SUITE=rapid CHECKS=200" \
		"test SUITE=fuzz-nightly NIGHT=$(NIGHT) FUZZTIME=60s" "zoo SUITE=nightly NIGHT=$(NIGHT)" "$$1" & \
	trap 'kill $$!; wait' INT TERM; wait $$!
