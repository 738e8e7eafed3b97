##@ Benchmarks

COUNT    ?= 6
BENCH     ?=
BENCH_TXN ?= --warmup 3s --duration 3s
SIZES      ?= 50x10000,50x100000
MEMORY_MIB ?= 12000

bench: $$(call needs,table) ## pawl beside the null broker, Apache Kafka (KAFKA=1; needs a JDK and Maven) and a commit (BASELINE=); Linux only; BENCH holds flags
	$(call suite,table)

bench.table.needs = bin/bench $(if $(KAFKA),bin/kafka) $(if $(BASELINE),bin/pawl-$(BASELINE))
bench.table = bin/bench --out bin/bench.jsonl $(if $(KAFKA)$(filter tls,$(SUITE)),--kafka 'bin/kafka/*') $(if $(BASELINE),--baseline bin/pawl-$(BASELINE)) \
	$(bench.$(SUITE).flags) $(BENCH)

## SUITE=tls: the cost of TLS, beside Apache Kafka
bench.tls.needs = $(bench.table.needs) bin/kafka
bench.tls.flags = --rows 'raw-1m,fetch-1m,tls-*' --modes synced
bench.tls = $(bench.table)

## SUITE=quorum: quorum commit beside the default
bench.quorum.needs = $(bench.table.needs)
bench.quorum.flags = --pawl-set pawl.commit=quorum --baseline bin/pawl --disk=false --modes defaults --rounds 3 --duration 4s --rate 1000 \
	--rows 'steady-r3,stall-r3,kill-*,bulk-r3'
bench.quorum = $(bench.table)

WITH_VOLUME = workloads/e2e/bench/cloud/with-volume
## SUITE=cloud: fixed rates and sustained throughput on a modelled cloud volume; Linux and root (KAFKA=1; JOURNAL=1 adds a volume for pawl's journal; BENCH holds flags)
bench.cloud.needs = bin/bench $(if $(KAFKA),bin/kafka)
bench.cloud = $(WITH_VOLUME) 4096 bin/data-volume $(if $(JOURNAL),$(WITH_VOLUME) 2048 bin/journal-volume) \
	bin/bench --preset cloud --out bin/bench-cloud.jsonl --dir $(CURDIR)/bin/data-volume $(if $(KAFKA),--kafka 'bin/kafka/*') \
	$(if $(JOURNAL),--journal-dir $(CURDIR)/bin/journal-volume --baseline bin/pawl) $(BENCH)

## SUITE=cpu: fail if the row production takes more CPU time than with the latest release; needs an idle machine (BASELINE=commit)
define bench.cpu
@$(MAKE) --no-print-directory bench SUITE= BASELINE=$(or $(BASELINE),$(LATEST_RELEASE)) BENCH="--preset production --rows production $(BENCH)"
bin/bench check-cpu bin/bench.jsonl
endef

## SUITE=neighbours: a bystander's waits beside much state and bursts of work (KAFKA=1 compares one node of each); Linux only; NEIGHBOURS holds flags
bench.neighbours.needs = build $(if $(KAFKA),bin/kafka)
define bench.neighbours
$(GO) -C workloads/e2e build -o ../../bin/neighbours ./bench/neighbours
bin/neighbours $(if $(KAFKA),--kafka 'bin/kafka/*') $(NEIGHBOURS)
endef

BENCH_INTEROP = $(SYSTEM_TEST) -count=1 -v -timeout 1h -tags interop ./systemtest/interop
## SUITE=txn: transactions beside Apache Kafka; needs a JDK and Maven (BENCH_TXN holds flags for pawl bench txn)
bench.txn = @$(call again,$(BENCH_INTEROP) -run TestTransactionSpeed -bench-txn "$(BENCH_TXN)")
## SUITE=link: a cluster link beside MirrorMaker 2; needs a JDK, Maven and 4 times MB=1500 on disk
bench.link = @$(call again,$(BENCH_INTEROP) -run TestLinkSpeed -bench-link $(or $(MB),1500))

## SUITE=s3: uploads, remote reads, produce p99 and replica moves of a tiered topic on SeaweedFS; needs 2.2 times the partition's size on disk and 1.7 times in /dev/shm (S3="-partition-mib 1024")
bench.s3.needs = $(WEED)
bench.s3 = @$(call again,env S3_NICE=19 S3_TMPDIR=$(or $(S3_TMPDIR),$(wildcard /dev/shm)) .ci/with-s3 $(WEED) $(SYSTEM_TEST) -count=1 -v -timeout 2h -tags s3 -run ^TestSpeed$$ ./systemtest/tiering $(S3))

## SUITE=go: Go benchmarks, written to bin/bench.txt for benchstat (COUNT=6)
define bench.go
@mkdir -p bin
@$(call again,$(GO) test -run ^$$ -bench . -benchmem -count $(COUNT) ./broker/... ./storage/... ./sim/... | tee bin/bench.txt)
endef

results: ## measure the tables of the results page again, and publish them; needs root and an idle machine (TABLES="outages neighbours")
	$(call suite,measure)

define results.measure
.ci/record $(or $(TABLES:%=docs/reference/results/*-%.txt),$$(grep -l '^From `make ' docs/reference/results/*.txt))
$(results.publish)
endef

PUBLISHED_RESULTS = $(wildcard $(CURDIR)/docs/reference/results/*.jsonl)
## SUITE=publish: write the manual's results page, sizing table and plot from docs/reference/results
define results.publish
$(GO) -C workloads/e2e run ./bench publish $(CURDIR)/docs $(PUBLISHED_RESULTS)
$(GO) -C workloads/e2e/bench/plot run . -published -throughput -o $(CURDIR)/docs/images/throughput.svg $(PUBLISHED_RESULTS)
endef

## SUITE=plot: draw the last make bench KAFKA=1 into bin/latency.svg and bin/throughput.svg
define results.plot
$(GO) -C workloads/e2e/bench/plot run . -o $(CURDIR)/bin/latency.svg $(CURDIR)/bin/bench.jsonl
$(GO) -C workloads/e2e/bench/plot run . -throughput -o $(CURDIR)/bin/throughput.svg $(CURDIR)/bin/bench.jsonl
endef

bin/bench: build
	$(GO) -C workloads/e2e build -o ../../$@ ./bench

ifdef BASELINE
.PHONY: bin/pawl-$(BASELINE)
bin/pawl-$(BASELINE):
	.ci/with-release $(BASELINE) 'CGO_ENABLED=0 $(GO) -C "$$RELEASE_SOURCE" build -o $(CURDIR)/$@ ./cmd/pawl'
endif

scale-sim: build ## cost of each phase of a large simulated cluster beside a tenth of it; needs 13 GB of memory (SIZES=50x10000,50x100000 MEMORY_MIB=12000)
	@$(call again,bin/pawlsim scale --sizes $(SIZES) --memory-mib $(MEMORY_MIB))

scale.nodes = -skip TestTenfold ./systemtest/scale
scale.tenfold = -run TestTenfold ./systemtest/scale
scale.objects = -run ManyObjects ./systemtest/tiering
scale.connections = ./systemtest/connections -pawl $(CURDIR)/bin/pawl
scale: $(if $(filter connections,$(SUITE)),build) ## three real nodes grown to six and back; on Linux also SUITE=tenfold for partitions and groups (SCALE="-size 1000"), objects, or connections (ulimit -n 20000)
	@$(call again,$(SYSTEM_TEST) -count=1 -v -timeout 1h -tags scale $(call suite,nodes) $(SCALE))
