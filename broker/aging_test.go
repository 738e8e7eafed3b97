package broker_test

// This file checks that a node's costs follow its new work, and not its age. It counts what does not depend on the machine.

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/testutil/longtest"
	"github.com/pawlbroker/pawl/storage/record"
)

// The node is a tenth of one with 100 partitions at the default settings.
const (
	agedPartitions      = 10
	agedCheckpointBytes = 64 << 20 / 10
	liveProducers       = 50
	deadProducers       = 1000
	firstDeadProducer   = 1 << 20
	firstLiveProducer   = 2 << 20
)

// An age is a way in which a node grows old. Each has about ten times the usual amount of its state.
type age struct {
	name string
	fill func(*agingNode)
}

var ages = []age{
	{"producer ids", func(n *agingNode) { n.abandonProducers(deadProducers) }},
	{"transactional ids", func(n *agingNode) {
		for i := range 1000 {
			n.initProducer(abandonedID(i))
		}
	}},
	{"groups", func(n *agingNode) {
		n.inChunks(1000, func(i int) kmsg.Request { return n.commit(abandonedID(i)) }, commitCode)
	}},
	{"segments", func(n *agingNode) {
		n.setConfig(kmsg.ConfigResourceTypeTopic, "t", "segment.bytes", "100")
		for range 500 {
			n.send(n.toAllPartitions(record.NoProducer, 10))
		}
	}},
	{"leader epochs", func(n *agingNode) {
		req := &kmsg.ElectLeadersRequest{Version: 2, ElectionType: 1, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: agedIndexes()}}}
		wire.SetTag(&req.UnknownTags, wire.TagReplica, 1)
		for range 200 {
			n.ask(req)
			n.runFor(100 * time.Millisecond)
			n.send(n.toAllPartitions(record.NoProducer, 10))
		}
		for _, s := range n.node.Table().Status() {
			if s.Topic == "t" && len(s.Epochs) < 200 {
				n.tb.Fatalf("a log has only %d leader epochs", len(s.Epochs))
			}
		}
	}},
	{"aborted transactions", func(n *agingNode) {
		for range 1000 {
			n.transact(false)
		}
	}},
	{"metadata history", func(n *agingNode) {
		for i := range 500 {
			n.createTopic(numberedTopic(i), 1)
			n.setConfig(kmsg.ConfigResourceTypeTopic, "t", "retention.ms", fmt.Sprint(1_000_000_000+i))
			n.ask(&kmsg.DeleteTopicsRequest{Version: 4, TopicNames: []string{numberedTopic(i)}})
		}
	}},
}

// An agingLoad is measured on a new node and on each aged one.
type agingLoad struct {
	name   string
	rounds int
	round  func(n *agingNode, i int)
	// These limit the bytes that an aged node writes and allocates, relative to a new one.
	maxBytesPercent, maxAllocatedPercent int64
}

var agingLoads = []agingLoad{
	{name: "steady", rounds: 21, round: (*agingNode).steadyRound, maxBytesPercent: 103, maxAllocatedPercent: 110},
	// Each round has a checkpoint, which encodes the segments of the changed logs in memory.
	{name: "light with deletions", rounds: 10, round: (*agingNode).lightRound, maxBytesPercent: 115, maxAllocatedPercent: 115},
}

// maxAgedPercent limits the other costs.
const maxAgedPercent = 110

type agingCost struct{ bytes, syncs, objects, allocatedBytes int64 }

func TestCostsDoNotGrowWithAge(t *testing.T) {
	longtest.Skip(t)
	fresh := measureAge(t, age{"new", func(*agingNode) {}})
	for _, a := range ages {
		t.Run(a.name, func(t *testing.T) {
			for i, aged := range measureAge(t, a) {
				load := agingLoads[i]
				check := func(what string, got, base, maxPercent int64) {
					if 100*got > maxPercent*base {
						t.Errorf("%s: %d %s, which is over %d %% of a new node's %d", load.name, got, what, maxPercent, base)
					}
				}
				check("bytes written", aged.bytes, fresh[i].bytes, load.maxBytesPercent)
				check("syncs", aged.syncs, fresh[i].syncs, maxAgedPercent)
				check("allocations", aged.objects, fresh[i].objects, maxAgedPercent)
				check("bytes allocated", aged.allocatedBytes, fresh[i].allocatedBytes, load.maxAllocatedPercent)
			}
		})
	}
}

func TestIdleProducerTakesLessHeapThanInKafka(t *testing.T) {
	longtest.Skip(t)
	const kafkaBytes = 440
	heap := func(producers int, restart bool) int64 {
		n := newAgingNode(t)
		n.abandonProducers(producers)
		for i := range 3 {
			n.lightRound(i)
		}
		if restart {
			n.reload()
		}
		return n.releaseHeap()
	}
	for _, restart := range []bool{false, true} {
		got := (heap(deadProducers, restart) - heap(0, restart)) / (deadProducers * agedPartitions)
		t.Logf("%d bytes for each id and partition; restarted: %t", got, restart)
		if got >= kafkaBytes {
			t.Errorf("an idle producer takes %d bytes; restarted: %t", got, restart)
		}
	}
}

func measureAge(t *testing.T, a age) (costs []agingCost) {
	n := newAgingNode(t)
	a.fill(n)
	n.setConfig(kmsg.ConfigResourceTypeTopic, "t", "segment.bytes", "1000000")
	n.runFor(2 * time.Minute)
	// Three checkpoints save the aged state, and make it the base.
	for i := range 16 {
		n.steadyRound(i)
	}
	for _, load := range agingLoads {
		var before, after runtime.MemStats
		diskBefore := n.disk.Stats()
		runtime.ReadMemStats(&before)
		for i := range load.rounds {
			load.round(n, i)
		}
		runtime.ReadMemStats(&after)
		disk := n.disk.Stats()
		cost := agingCost{
			bytes: disk.BytesWritten - diskBefore.BytesWritten, syncs: disk.Syncs - diskBefore.Syncs,
			objects: int64(after.Mallocs - before.Mallocs), allocatedBytes: int64(after.TotalAlloc - before.TotalAlloc),
		}
		t.Logf("%s, %s: %+v", a.name, load.name, cost)
		costs = append(costs, cost)
	}
	t.Logf("%s: %d bytes of heap", a.name, n.releaseHeap())
	return costs
}

// agingNode is a node with the topic t, and the state of its clients.
type agingNode struct {
	*steppedNode
	sequences     map[record.ProducerID]record.Sequence // the next, which is the same in each partition
	transactional *kmsg.InitProducerIDResponse
}

func newAgingNode(t *testing.T) *agingNode {
	n := &agingNode{sequences: map[record.ProducerID]record.Sequence{}, steppedNode: newSteppedNode(t, 0,
		// The monitor and the scrub exist to visit all groups and segments, so their work does grow with those.
		metadata.Config{Name: "pawl.monitor.interval.ms", Value: "0"},
		metadata.Config{Name: "pawl.scrub.bytes.per.second", Value: "0"},
		metadata.Config{Name: "offsets.topic.num.partitions", Value: "5"},
		metadata.Config{Name: "transaction.state.log.num.partitions", Value: "5"},
	)}
	n.cfg.CheckpointBytes = agedCheckpointBytes
	n.restart()
	n.createTopic("t", agedPartitions)
	n.findCoordinator(0)
	n.findCoordinator(1)
	n.transactional = n.initProducer("live")
	// With equal offsets the partitions would have equal producer state, which the store saves only once.
	for p := range int32(agedPartitions) {
		n.send([]wire.Request{produceRequest("t", p, batchOf(1+int(p)))})
	}
	n.transact(true)
	return n
}

// releaseHeap stops the node, and returns the bytes of heap that it held.
func (n *agingNode) releaseHeap() int64 {
	liveBytes := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // the first has only aged the pools
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := liveBytes()
	n.node, n.holder = nil, nil
	defer runtime.KeepAlive(n)
	return before - liveBytes()
}

// toAllPartitions returns requests with a producer's next batch for each partition.
func (n *agingNode) toAllPartitions(id record.ProducerID, valueBytes int) (requests []wire.Request) {
	var options record.Options
	if id != record.NoProducer {
		options.Producer = &record.Producer{ID: id, BaseSequence: n.sequences[id]}
		n.sequences[id]++
	}
	if id == record.ProducerID(n.transactional.ProducerID) {
		options.Producer.Epoch, options.Transactional = record.ProducerEpoch(n.transactional.ProducerEpoch), true
	}
	builder := record.NewBuilder().Append(n.Wall(), nil, make([]byte, valueBytes))
	batch := builder.Build(options)
	for p := range int32(agedPartitions) {
		r := produceRequest("t", p, append(record.Batch(nil), batch...))
		if options.Transactional {
			r.Body.(*kmsg.ProduceRequest).TransactionID = new("live")
		}
		requests = append(requests, r)
	}
	return requests
}

func (n *agingNode) send(requests []wire.Request) {
	for _, resp := range n.askAll(requests...) {
		if code := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
			n.tb.Fatalf("produce: error %d", code)
		}
	}
}

// abandonProducers has each of that many producers write five batches to every partition.
func (n *agingNode) abandonProducers(count int) {
	for i := range record.ProducerID(count) {
		var requests []wire.Request
		for range 5 {
			requests = append(requests, n.toAllPartitions(firstDeadProducer+i, 10)...)
		}
		n.send(requests)
	}
}

func (n *agingNode) commit(group string) kmsg.Request {
	req := commitAll(group, "t", 0)
	req.Topics[0].Partitions = req.Topics[0].Partitions[:agedPartitions]
	return req
}

func agedIndexes() (indexes []int32) {
	for p := range int32(agedPartitions) {
		indexes = append(indexes, p)
	}
	return indexes
}

// transact writes a transaction to every partition.
func (n *agingNode) transact(commit bool) {
	id, epoch := n.transactional.ProducerID, n.transactional.ProducerEpoch
	topic := kmsg.AddPartitionsToTxnRequestTopic{Topic: "t", Partitions: agedIndexes()}
	n.runUntil("the partitions are added to a transaction", func() bool {
		resp := n.ask(&kmsg.AddPartitionsToTxnRequest{
			Version: 3, TransactionalID: "live", ProducerID: id, ProducerEpoch: epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{topic},
		})
		return resp.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	n.send(n.toAllPartitions(record.ProducerID(id), 10))
	resp := n.ask(&kmsg.EndTxnRequest{Version: 3, TransactionalID: "live", ProducerID: id, ProducerEpoch: epoch, Commit: commit})
	if code := resp.(*kmsg.EndTxnResponse).ErrorCode; code != 0 {
		n.tb.Fatalf("EndTxn: error %d", code)
	}
	n.runFor(10 * time.Millisecond)
}

// work has every live client do one thing.
func (n *agingNode) work(valueBytes int) {
	for i := range record.ProducerID(liveProducers) {
		n.send(n.toAllPartitions(firstLiveProducer+i, valueBytes))
	}
	n.transact(true)
	n.inChunks(1, func(int) kmsg.Request { return n.commit("live") }, commitCode)
}

func (n *agingNode) steadyRound(int) {
	n.work(2500)
	n.runFor(time.Second)
}

// lightRound deletes all records of every other partition, and waits for the checkpoint that removes their files.
func (n *agingNode) lightRound(i int) {
	n.work(100)
	n.setConfig(kmsg.ConfigResourceTypeTopic, "t", "retention.ms", fmt.Sprint(2_000_000_000+i)) // adds to the metadata log
	topic := kmsg.DeleteRecordsRequestTopic{Topic: "t"}
	for p := int32(0); p < agedPartitions; p += 2 {
		topic.Partitions = append(topic.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: p, Offset: -1})
	}
	resp := n.ask(&kmsg.DeleteRecordsRequest{TimeoutMillis: 10_000, Topics: []kmsg.DeleteRecordsRequestTopic{topic}})
	if code := resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
		n.tb.Fatalf("DeleteRecords: error %d", code)
	}
	n.runFor(61 * time.Second)
}
