package broker_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

func init() {
	settings := []metadata.Config{
		{Name: "log.segment.delete.delay.ms", Value: "100"}, {Name: "log.retention.check.interval.ms", Value: "1000"},
		{Name: "log.cleaner.backoff.ms", Value: "1000"},
		{Name: "producer.id.expiration.ms", Value: "120000"}, {Name: "producer.id.expiration.check.interval.ms", Value: "1000"},
	}
	stateKinds = append(stateKinds, stateKind{
		name: "producer ids", small: 3000, full: 1_000_000, settings: settings,
		fill: func(n *steppedNode, size int) {
			n.fillLog(size, size*10, func(i int) record.ProducerID { return record.ProducerID(i) })
		},
		chores: []chore{
			{name: "idle", run: func(n *steppedNode, _ int) { n.runFor(3 * time.Second) }},
			{name: "describe", run: expectProducers, bytesPerItem: 64},
			{name: "trim and checkpoint", run: trimLog},
			{name: "compaction", run: compactLog},
			{name: "expiry", run: func(n *steppedNode, _ int) {
				n.runFor(125 * time.Second)
				expectProducers(n, 0)
			}},
		},
	}, stateKind{
		name: "segments", small: 300, full: 20_000, settings: settings,
		fill: func(n *steppedNode, size int) {
			n.fillLog(size, 100, func(int) record.ProducerID { return record.NoProducer })
		},
		chores: []chore{
			{name: "idle", run: func(n *steppedNode, _ int) { n.runFor(10 * time.Second) }},
			{name: "trim and checkpoint", run: trimLog},
			{name: "compaction", run: compactLog},
		},
	})
}

// fillLog creates the topic t, and writes batches of one record to it.
func (n *steppedNode) fillLog(batches, segmentBytes int, producer func(int) record.ProducerID) {
	n.createTopic("t", 1)
	n.setConfig(kmsg.ConfigResourceTypeTopic, "t", "segment.bytes", fmt.Sprint(segmentBytes))
	var requests []wire.Request
	for i := range batches {
		requests = append(requests, produceRequest("t", 0, keyedBatch(producer(i), n.Wall())))
	}
	for chunk := range slices.Chunk(requests, 500) {
		for _, resp := range n.askAll(chunk...) {
			if code := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
				n.tb.Fatalf("produce: error %d", code)
			}
		}
	}
}

func (n *steppedNode) setConfig(kind kmsg.ConfigResourceType, resource, name, value string) {
	resp := n.ask(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: resource,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}})
	if code := resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode; code != 0 {
		n.tb.Fatalf("setting %s: error %d", name, code)
	}
}

func expectProducers(n *steppedNode, size int) {
	req := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	listed := n.ask(req).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers
	if len(listed) != size {
		n.tb.Fatalf("%d producers, want %d", len(listed), size)
	}
	for i, p := range listed {
		if p.ProducerID != int64(i) {
			n.tb.Fatalf("producer %d has the id %d", i, p.ProducerID)
		}
	}
}

// trimLog deletes half of the records. A checkpoint then removes their files.
func trimLog(n *steppedNode, size int) {
	resp := n.ask(&kmsg.DeleteRecordsRequest{TimeoutMillis: 10_000, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: int64(size / 2)}},
	}}})
	if start := resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].LowWatermark; start != int64(size/2) {
		n.tb.Fatalf("the log starts at %d", start)
	}
	n.runFor(time.Second)
}

func compactLog(n *steppedNode, _ int) {
	n.setConfig(kmsg.ConfigResourceTypeTopic, "t", "cleanup.policy", "compact")
	n.runUntil("a compaction has ended", func() bool { return n.node.Stats().Compactions > 0 })
}

func keyedBatch(id record.ProducerID, at record.Timestamp) record.Batch {
	builder := record.NewBuilder()
	builder.Append(at, []byte("k"), nil)
	if id == record.NoProducer {
		return builder.Build(record.Options{})
	}
	return builder.Build(record.Options{Producer: &record.Producer{ID: id}})
}
