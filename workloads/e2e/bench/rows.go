//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/disk"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
)

// This file lists the benchmark's workloads. Each is a row of the result tables.
//   - A row compares systems, such as pawl, Kafka and the null broker, a minimal server that shows the machine's limit.
//   - A mode says which systems sync a write before they acknowledge it. In results.Defaults all but Kafka do.
//   - A contender is a system with syncing on or off. A round measures each contender once.
//   - A raw workload sends its own requests, without the cost of a client library.

const (
	recordBytes      = 1024
	smallRecordBytes = 100
	// Records in a batch of about 1 MB and of about 16 KiB.
	largeBatchRecords, smallBatchRecords = 1000, 16
)

// driver runs a workload once against a topic and returns the measurements.
type driver func(ctx context.Context, t *topic) (results.Sample, error)

// row is a workload and how to run it.
type row struct {
	results.Row
	partitions int
	// fill, if set, prepares what all rounds share, such as the data that they read.
	fill  func(ctx context.Context, t *topic) error
	drive driver
	// diskLoad, if set, is the plain I/O that shows the disk's limit for this workload.
	diskLoad *disk.Load
	// diskScale, if set, converts the disk's rate to the workload's: a block may hold several records, or compressed ones.
	diskScale float64

	// saturationPercent, if set, is the rate that the row offers, as a percentage of --saturation.
	saturationPercent int
	// ratePercent, if set, is that rate as a percentage of --rate.
	ratePercent int

	readOnly  bool // durability does not affect it, so it has one mode
	withNull  bool // the null broker takes part
	slow      bool // it has --slow-rounds and no warm-up round
	warmsUp   bool // it has warm-up rounds although it is slow
	needsJava bool // it runs one of Kafka's tools
	tls       bool
	secured   bool // it runs on a cluster.Config.Secured
	// hasVictim is set if a node stalls or is killed. With victimFollows, that node leads no partition.
	hasVictim, victimFollows bool
}

// keepsTopic reports whether all rounds share a topic, because it is slow to prepare. The rounds of a slow row would
// fill a small disk.
func (r row) keepsTopic() bool { return r.fill != nil || r.partitions >= 256 && !r.slow }

// contenders returns the configurations that the row's modes compare.
func (r row) contenders(systems []results.System) (all []results.Contender) {
	for _, mode := range r.Modes {
		for _, system := range systems {
			if system == results.Null && !r.withNull || system == results.Disk && (r.diskLoad == nil || mode == results.Unsynced) {
				continue
			}
			if c := mode.Contender(system); !slices.Contains(all, c) {
				all = append(all, c)
			}
		}
	}
	return all
}

// option changes a row from the default: one node, 8 partitions, results.Defaults as the only mode, and
// throughput in MB/s. inRecords and inTransactions select its unit.
type option func(*row)

func allModes(r *row)       { r.Modes = results.Modes }
func syncedMode(r *row)     { r.Modes = []results.Mode{results.Synced} }
func withNull(r *row)       { r.withNull = true }
func slow(r *row)           { r.slow = true }
func warmsUp(r *row)        { r.warmsUp = true }
func javaTool(r *row)       { r.slow, r.needsJava = true, true }
func overTLS(r *row)        { r.tls = true }
func leaderFault(r *row)    { r.hasVictim = true }
func followerFault(r *row)  { r.hasVictim, r.victimFollows = true, true }
func noThroughput(r *row)   { r.Throughput = "" }
func inRecords(r *row)      { r.Throughput = results.RecordsPerSecond }
func inTransactions(r *row) { r.Throughput = results.TransactionsPerSecond }

// These select the disk's limit. For synced writes it depends on the bytes that a workload has in flight: the 32 MiB of a
// producer's buffer, at most 4 MiB, or one record.
func bufferBound(r *row) { r.diskLoad = &disk.Load{Files: 8, BlockBytes: 4 << 20} }
func writeBound(r *row)  { r.diskLoad = &disk.Load{Files: 4, BlockBytes: 1 << 20} }
func syncBound(r *row)   { r.diskLoad = &disk.Load{Files: 1, BlockBytes: smallRecordBytes} }
func readBound(r *row)   { r.diskLoad = &disk.Load{Files: 4, BlockBytes: 1 << 20, Read: true} }

// lz4Bound is writeBound for the batches of lz4Load, which shrink to 40%.
func lz4Bound(r *row) { r.diskLoad, r.diskScale = &disk.Load{Files: 4, BlockBytes: 400 << 10}, 2.5 }

// groupBound is the limit of smallLoad, if all requests in flight share each sync.
func groupBound(r *row) {
	records := smallLoad.connections * smallLoad.depth
	r.diskLoad, r.diskScale = &disk.Load{Files: 1, BlockBytes: records * smallRecordBytes}, float64(records)
}

func partitions(n int) option { return func(r *row) { r.partitions = n } }

// prefilled writes --data-mib / divisor to the topic before the first round, in batches of batchRecords.
func prefilled(batchRecords int, divisor int64) option {
	return func(r *row) { r.fill = newFiller(batchRecords, divisor) }
}

func readOnly(r *row) { r.readOnly = true }

func newRow(name, description string, drive driver, options ...option) row {
	r := row{partitions: 8, drive: drive, Row: results.Row{
		Name: name, Description: description, Nodes: 1, Modes: []results.Mode{results.Defaults}, Throughput: results.MBPerSecond,
	}}
	for _, apply := range options {
		apply(&r)
	}
	return r
}

// replicated returns the row on three nodes with three replicas.
func (r row) replicated() row {
	r.Name += "-r3"
	r.Nodes = 3
	r.withNull = false
	if r.Reference != "" {
		r.Reference += "-r3"
	}
	return r
}

// partitionsRow returns the row that spreads one fixed load over n partitions. The report compares it
// with the row for one partition.
func partitionsRow(n int) row {
	r := newRow(fmt.Sprint("partitions-", n), fmt.Sprintf("raw produce, 16 KiB batches, 64 connections, num.partitions=%d", n),
		rawProduce(spreadLoad), partitions(n), writeBound)
	if n > 1 {
		r.Reference = "partitions-1"
	}
	return r
}

// allRows returns the rows in the order in which they run. Rows with the same number
// of nodes are adjacent, because they share clusters. Those with thousands of partitions come
// last, so that the memory and the freed inodes that they leave affect no other.
func allRows() []row {
	// franzProduce takes the batch size in bytes. endToEndLatency takes the factors for --rate and --latency-duration.
	const keyed, unkeyed = true, false // whether franzProduce gives the records keys
	var (
		bulk = newRow("bulk", "franz-go, 1 KiB records, 8 partitions",
			franzProduce(1_000_000, unkeyed), allModes, withNull, bufferBound)
		keyed16k = newRow("keyed-16k", "franz-go, 1 KiB records keyed over 256 partitions, 16 KiB batches",
			franzProduce(16<<10, keyed), allModes, withNull, bufferBound, partitions(256))
		keyed1m = newRow("keyed-1m", "franz-go, 1 KiB records keyed over 256 partitions, batches of up to 1 MB",
			franzProduce(1_000_000, keyed), allModes, bufferBound, partitions(256))
		single  = newRow("single", "franz-go, one record of 100 B at a time", singleProduce, allModes, withNull, syncBound, inRecords, partitions(1))
		latency = newRow("latency", "franz-go producer and consumer, 1 KiB records at four times --rate",
			endToEndLatency(4, 3), allModes, noThroughput)
		sustained  = newRow("sustained", "raw-1m with retention deleting segments", sustainedProduce(bulkLoad), slow, writeBound)
		flushedOne = newRow("flushed-1", "flushed-256 with one partition", flushedProduce, slow, warmsUp, partitions(1))
		pipelined  = newRow("sustained-deep", "sustained, with 5 requests in flight on each connection",
			sustainedProduce(pipelinedLoad), slow, bufferBound)
	)
	return []row{
		// Latency comes first. After a row has freed gigabytes, a virtual machine may stall its disk while it returns them.
		latency,
		newRow("latency-256", "latency over 256 partitions, for three times as long",
			endToEndLatency(4, 9), slow, noThroughput, partitions(256)),
		rateRow(10), rateRow(40), rateRow(70),
		single, bulk,
		newRow("raw-1m", "raw produce, 1 MB batches, 4 connections", rawProduce(bulkLoad), allModes, withNull, writeBound),
		newRow("raw-lz4", "raw produce, LZ4 batches of 1 MB before compression, 4 connections", rawProduce(lz4Load), allModes, lz4Bound),
		newRow("raw-zstd", "raw-lz4 with zstd", rawProduce(zstdLoad), allModes),
		newRow("raw-small", "raw produce, one record of 100 B per request, 64 connections with 4 requests each",
			rawProduce(smallLoad), allModes, withNull, groupBound, inRecords),
		newRow("fetch-16k", "raw fetch from the page cache, 16 KiB batches, 4 partitions",
			cachedFetch, readOnly, withNull, partitions(4), prefilled(smallBatchRecords, 2)),
		newRow("fetch-1m", "raw fetch from the page cache, 1 MB batches, 4 partitions",
			cachedFetch, readOnly, withNull, partitions(4), prefilled(largeBatchRecords, 2)),
		newRow("cold-16k", "raw fetch of evicted data, 16 KiB batches, 4 partitions",
			coldFetch, readOnly, readBound, partitions(4), prefilled(smallBatchRecords, 1)),
		newRow("cold-1m", "raw fetch of evicted data, 1 MB batches, 4 partitions",
			coldFetch, readOnly, readBound, partitions(4), prefilled(largeBatchRecords, 1)),
		newRow("catch-up", "the reader of cold-16k beside live traffic at --rate",
			catchUp, readBound, partitions(4), prefilled(smallBatchRecords, 8)),
		newRow("compaction", "the compaction of a log that has each key twice, beside live traffic", compaction, partitions(1)),
		newRow("groups", "ten franz-go consumer groups, each reading one topic of 8 partitions",
			consumerGroups, readOnly, prefilled(smallBatchRecords, 8)),
		newRow("share", "ten franz-go share consumers accept 1 KiB records from 8 partitions",
			shareGroup, allModes, inRecords, prefilled(smallBatchRecords, 2)),
		newRow("tls-produce", "raw-1m over TLS", rawProduce(bulkLoad), overTLS, syncedMode, writeBound),
		newRow("tls-fetch", "fetch-1m over TLS", cachedFetch, overTLS, readOnly, partitions(4), prefilled(largeBatchRecords, 4)),
		newRow("txn-small", "franz-go, 16 producers, transactions of two 100 B records",
			smallTransactions, syncedMode, inTransactions, partitions(2)),
		newRow("txn-bulk", "franz-go, one producer, 1 KiB records, a commit every 100 ms",
			bulkTransactions, syncedMode, bufferBound),
		newRow("java-produce", "kafka-producer-perf-test with Java's defaults, 1 KiB records, 8 partitions",
			producerPerf, javaTool, warmsUp, withNull, writeBound),
		newRow("java-consume", "kafka-consumer-perf-test, 1 KiB records, 8 partitions",
			consumerPerf, javaTool, readOnly, prefilled(smallBatchRecords, 1)),
		newRow("java-latency", "kafka-e2e-latency, one record of 1 KiB at a time",
			javaLatency, javaTool, noThroughput, partitions(1)),
		sustained, pipelined, keyed16k, keyed1m,
		newRow("flushed-256", "keyed-16k for --sustained-duration, until all of it is on the disk",
			flushedProduce, slow, warmsUp, bufferBound, partitions(256)),
		flushedOne,
		partitionsRow(1), partitionsRow(1000), partitionsRow(10000),
		// These come last, because Kafka's JVM is cold after them.
		newRow("cold-restart", "one pass of cold-16k after kill -9",
			coldFetchAfterRestart, slow, readOnly, readBound, partitions(4), prefilled(smallBatchRecords, 1)),
		newRow("restart-1m", "kill -9 after the load of raw-1m", restartAfter(bulkLoad), slow, allModes, noThroughput),
		newRow("restart-1000", "kill -9 after the load of partitions-1000",
			restartAfter(spreadLoad), slow, allModes, noThroughput, partitions(1000)),

		newRow("steady", "franz-go producer and consumer, 1 KiB records at --rate over 64 partitions, of which one node leads none",
			endToEndLatency(1, 6), noThroughput, followerFault, partitions(64)).replicated(),
		newRow("stall", "steady, while that node is stopped for 100 ms in every 200",
			whileStalling(endToEndLatency(1, 6)), noThroughput, followerFault, partitions(64)).replicated(),
		newRow("kill-follower", "kill -9 of a follower of 8 partitions", killVictim, noThroughput, followerFault).replicated(),
		newRow("kill-leader", "kill -9 of the leader of a third of 9 partitions", killVictim, noThroughput, leaderFault, partitions(9)).replicated(),
		bulk.replicated(), single.replicated(), latency.replicated(), sustained.replicated(), pipelined.replicated(),
		keyed16k.replicated(), keyed1m.replicated(), flushedOne.replicated(),
		newRow("reassign", "the copy of 8 partitions to a new replica at 32 MiB/s, beside live traffic",
			throttledReassignment).replicated(),
		newRow("reassign-unthrottled", "reassign without a throttle", reassignment).replicated(),
		partitionsRow(1).replicated(), partitionsRow(1000).replicated(),
		newRow("kill-leader-10000", "kill-leader with 10,000 partitions", killVictim, slow, noThroughput, leaderFault, partitions(10000)).replicated(),

		// The row with the most requests comes first, because it warms Kafka soonest.
		productionRow("production-single", 10, 1),
		productionRow(results.ProductionRow, productionRatePercent, javaPollRecords), productionRow("production-light", 50, javaPollRecords),
	}
}
