##@ Tests with real processes

KILLS    ?= 50
COMMIT   ?= isr quorum switch
DAMAGES  ?= -1
REQUESTS   ?= 100000

interop: $$(call needs,clients) ## test third-party Kafka clients against a real broker (over an hour on two slow cores)
	$(call suite,clients)

interop.clients = @$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 3h -tags interop ./systemtest/interop)

## SUITE=serializers: round trips of generated schemas between Confluent's serializers and pawl (needs Python and npm; SEED=1)
interop.serializers = @$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 30m -tags interop -run ^TestSerializerRoundTrips$$ ./systemtest/interop -schemas.seed $(SEED))

## SUITE=avro: compare Avro's compatibility verdicts for 10,000 generated pairs with Apache Avro's (needs a JDK and Maven; SEED=1)
interop.avro = @$(call again,$(GOTEST) -count=1 -v -tags interop ./broker/registry/schema/avro/internal/oracle -args -pairs 10000 -seed $(SEED))

## SUITE=s3: tiered topics and backups on SeaweedFS, which this installs with micromamba unless WEED names it (needs a JDK and Maven; S3="-budget-mib 32 -budgets 20")
interop.s3.needs = $(WEED) bin/kafka
define interop.s3
@$(call again,.ci/with-s3 $(WEED) $(GOTEST) -count=1 ./internal/objstore)
@$(call again,.ci/with-s3 $(WEED) $(SYSTEM_TEST) -count=1 -v -timeout 1h -tags s3 -run S3 ./systemtest/tiering $(S3))
@$(call again,.ci/with-s3 $(WEED) $(SYSTEM_TEST) -count=1 -tags s3 -run S3 ./systemtest/disaster)
endef

## SUITE=s3-short: the tiered topics of s3, with one round of faults
interop.s3-short.needs = $(WEED) bin/kafka
interop.s3-short = @$(call again,.ci/with-s3 $(WEED) $(SYSTEM_TEST) -count=1 -timeout 30m -tags s3 -run S3 ./systemtest/tiering -budgets 1)

## SUITE=azure: the store tests, a tiered topic and a backup on Azurite, which this installs with npm unless AZURITE names azurite-blob
interop.azure.needs = $(AZURITE)
define interop.azure
@$(call again,.ci/with-azure $(AZURITE) $(GOTEST) -count=1 -run /azure ./internal/objstore)
@$(call again,.ci/with-azure $(AZURITE) $(SYSTEM_TEST) -count=1 -tags azure -run Azure ./systemtest/tiering)
endef

test-chaos: build ## lint and run the examples of pawl chaos and pawl dev --control from a copy outside the checkout (needs Python 3.15, sqlite3, a JDK, Maven and npm; EXAMPLES="lint pytest junit python java javascript avro sqlite outbox")
	@copy=$$(mktemp -d) && trap 'rm -rf "$$copy"' EXIT && cp -R workloads/examples/{pom.xml,chaos} "$$copy" && \
		PATH="$(CURDIR)/bin:$$PATH" $(MAKE) -C "$$copy/chaos" PLUGIN="$(CURDIR)/workloads/pytest-pawl" $(EXAMPLES)

chaos-family: bin/pawl $(if $(BASELINE),bin/pawl-$(BASELINE)) ## pawl chaos on a family of buggy and correct relays, side by side (SEED=1 selects the round; BASELINE=commit tests that build)
	$(GO) -C workloads/e2e build -o ../../bin/chaosfamily ./chaosfamily
	bin/chaosfamily --pawl bin/pawl$(BASELINE:%=-%) --round $(SEED)

conformance: ## compare responses with Apache Kafka's, with and without an authorizer, and on three nodes (needs a JDK and Maven; CONFIGS=secured,default,three-nodes, REQUESTS=100000 in each, SEED=1; CONFORMANCE holds test flags)
	@$(call again,$(GO) -C workloads/e2e/systemtest/interop test -vet=off -count=1 -v -timeout 2h -tags interop -run ^TestConformance$$ -conformance.config=$(CONFIGS) -conformance.requests $(REQUESTS) -conformance.seed $(SEED) $(CONFORMANCE))

KAFKA_TESTS = workloads/e2e/systemtest/kafkatests
SHORT_JVM = -XX:TieredStopAtLevel=1 -XX:+UseSerialGC

# The release check keeps the results in STEPS_DIR, so that it never resumes from those of another commit.
kafka-tests: $(if $(PAWL)$(KAFKA)$(RECOUNT),,bin/pawl) bin/kafka-tests/classes ## Apache Kafka's own integration tests against pawl; needs Linux, a JDK and Maven (TESTS=classes, RESUME=1, RECOUNT=1, RECORD=1, KAFKA=1, PAWL=binary)
	$(call suite,all)

kafka-tests.all = @java $(SHORT_JVM) -cp bin/kafka-tests/classes -Dsource=$(KAFKA_TESTS) -Dbuild=bin/kafka-tests \
	-Dpawl=$(if $(KAFKA),,$(or $(PAWL),bin/pawl)) -Dout=$(or $(RESULTS),$(or $(STEPS_DIR),bin)/kafka-tests/$(if $(KAFKA),kafka,pawl)) \
	-Dworkers=$(WORKERS) -Dhang=$(HANG) -Dresume=$(RESUME) -Drecount=$(RECOUNT) -Drecord=$(RECORD) runner.Main $(TESTS)

## SUITE=sample: a sample from each harness, and the tests of the runner
define kafka-tests.sample
$(kafka-tests.all) $$(grep -v '^#' $(KAFKA_TESTS)/sample.txt)
@$(call again,$(SYSTEM_TEST) -count=1 -tags interop ./systemtest/kafkatests)
endef

test-kerberos: bin/kerberos bin/kafka ## clients, peers, commands and a link from Kafka against a private MIT KDC (needs Debian, kcat, a JDK and Maven)
	@$(call again,$(SYSTEM_TEST) -count=1 -timeout 30m -tags kerberos ./systemtest/kerberos)

kill9: ## kill -9 real brokers under load, and damage each kind of file of one; nothing acknowledged may be lost (KILLS=50 DAMAGES=-1, which is all; COMMIT="isr quorum switch"; JOURNAL_VOLUME=1)
	@$(foreach mode,$(COMMIT),$(call again,$(SYSTEM_TEST) -count=1 -timeout 1h -v ./systemtest/kill9 -args -kills $(KILLS) -txn-kills $(KILLS) -damages $(DAMAGES) -seed $(SEED) -commit $(mode) $(if $(JOURNAL_VOLUME),-journal-volume));)
	@$(call again,$(GO) test -count=1 -v -timeout 1h -run ^TestNodeUnderFaults$$/kill ./maelstrom -maelstrom.time $(TIME) -maelstrom.seed $(SEED))

# Only the latest release rolls. The others are stopped and migrated.
UPGRADE_TESTS = $$(case $$RELEASE_COMMIT in $(LATEST_RELEASE)*) echo "TestRollingUpgrade|TestRoutineJobs";; *) echo TestStopAllUpgrade;; esac)
upgrade: ## upgrade a three-node cluster of the oldest and of the last two releases under load, and compare routine jobs (needs the git history; RELEASES=all, RELEASE=commit)
	@$(call each-release,$(SYSTEM_TEST) -count=1 -v -timeout 30m -tags upgrade -run "^($(UPGRADE_TESTS))" ./systemtest/upgrade)

fixtures: ## write the data directories of RELEASE that the tests open (once per release)
	$(if $(RELEASE),,$(error name the release: make fixtures RELEASE=commit))
	.ci/with-release $(RELEASE) '$(SYSTEM_TEST) -count=1 -tags upgrade -run ^TestWriteFixtures ./systemtest/upgrade -fixtures $(RELEASE)'

monitoring: ## metrics, alerts and the console against Prometheus, Alertmanager and Chromium (.ci/run names the packages)
	$(check.console)
	@files=$$(grep -rlE --include='*_test.go' '^//go:build monitoring' $(SOURCES)); \
	tests=$$(sed -nE 's/^func (Test[A-Za-z0-9_]*)\(.*/\1/p' $$files | paste -sd '|' -); \
	dirs=$$(printf '../../%s\n' $$files | xargs -n1 dirname | sort -u); \
	set -x; $(SYSTEM_TEST) -count=1 -timeout 30m -tags monitoring -run "^($$tests)\$$" $$dirs

outages: $(if $(PAWL),,bin/pawl) $(if $(BASELINE),bin/pawl-$(BASELINE)) $$(call needs,hosts) ## real clients under lasting faults of hosts, links and disks; Linux and root (KAFKA=1, PAWL=binary, BASELINE=commit, OUTAGES="-faults silent")
	$(call suite,hosts) $(OUTAGES)

outages.hosts.needs = bin/outages
outages.hosts = $(SYSTEM_TEST) -count=1 -v -timeout 0 -tags outages ./systemtest/outages -run Outage -parallel $$(($(if $(BASELINE),2,6) * $$(nproc))) \
	$(if $(PAWL),-pawl $(abspath $(PAWL))) $(if $(BASELINE),-baseline $(abspath bin/pawl-$(BASELINE))) $(if $(KAFKA),-kafka)

## SUITE=distance: slow, narrow and shared links
outages.distance.needs = bin/outages
outages.distance = $(outages.hosts) -run 'Distance|SharedLink' -parallel 1

## SUITE=sample: a few faults; it checks recovery, but no times
outages.sample.needs = bin/outages
outages.sample = $(outages.hosts) -run 'Outage|Comparison|PowerCuts/ext4,isr' -cuts 2 -faults silent,full-xfs -commit isr -set manual -hold 10s -must-resume

LOOPBACK_TESTS = $(shell sed -nE 's/^func (Test[A-Za-z]*).*/\1/p' workloads/e2e/systemtest/outages/loopback_*_test.go | paste -sd '|' -)
## SUITE=loopback: the tests that need no root: slow links, SIGSTOP, no quorum and busy cores (OUTAGES="-rtt 600ms -rounds 5 -busy 10m -burners 4")
outages.loopback = $(SYSTEM_TEST) -count=1 -v -timeout 0 -tags outages ./systemtest/outages -run "$(LOOPBACK_TESTS)" -pawl $(abspath $(or $(PAWL),bin/pawl))

compare-clients: ## fail if real clients fare worse than with the latest release, in the outages or on a shared link (BASELINE=commit)
	@$(MAKE) --no-print-directory outages BASELINE=$(or $(BASELINE),$(LATEST_RELEASE)) OUTAGES="-run 'SharedLink|AcksOne|OtherClients|Outage' -load 9s $(OUTAGES)"

soak.churn = TestSoak
soak.clients = TestRudeClients
soak: ## three nodes on small disks under load, topic churn and kill -9 (SOAK="-partitions 1000 -budget-mib 128 -rounds 20 -round 15s"), or beside rude and memory-hungry clients (SUITE=clients SOAK="-duration 10m"); Linux only
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 0 -tags soak -run $(call suite,churn) ./systemtest/soak $(SOAK))
