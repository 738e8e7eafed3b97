package pawltest

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Record is a record's key and value.
type Record struct{ Key, Value string }

// Records returns the committed records of a topic, one partition after another. It first waits for the
// transactions that are open in it to end.
func (c *Cluster) Records(topic string) (records []Record) {
	c.t.Helper()
	for _, r := range c.read(topic) {
		records = append(records, Record{string(r.Key), string(r.Value)})
	}
	return records
}

func (c *Cluster) read(topic string) (records []*kgo.Record) {
	c.t.Helper()
	metadata := c.metadata()
	i := slices.IndexFunc(metadata.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == topic })
	if i < 0 {
		c.t.Fatalf("pawltest: topic %s does not exist", topic)
	}
	for partition := range int32(len(metadata.Topics[i].Partitions)) {
		r := partitionReader{topic: topic, partition: partition, end: -1}
		c.awaitFor(applicationTimeout, func() error {
			if err := r.readFrom(c.Leader(topic, partition)); err != nil {
				return fmt.Errorf("read %s/%d: %w", topic, partition, err)
			}
			return nil
		})
		records = append(records, r.records...)
	}
	return records
}

// partitionReader reads a partition up to the high watermark of its first fetch.
type partitionReader struct {
	topic     string
	partition int32
	next, end int64 // offsets; end is -1 before the first fetch
	records   []*kgo.Record
}

// readFrom reads the rest of the partition. After an error, it may be called again.
func (r *partitionReader) readFrom(leader *Node) error {
	for r.end < 0 || r.next < r.end {
		fetched, err := r.fetch(leader)
		if err != nil {
			return err
		}
		if r.next < fetched.LogStartOffset {
			r.next = fetched.LogStartOffset
			continue
		}
		opts := kgo.ProcessFetchPartitionOpts{Offset: r.next, IsolationLevel: kgo.ReadCommitted(), Topic: r.topic, Partition: r.partition}
		decoded, next := kgo.ProcessFetchPartition(opts, fetched, Decompressor(), nil)
		if decoded.Err != nil {
			return decoded.Err
		}
		if r.end < 0 {
			r.end = fetched.HighWatermark
		}
		if next == r.next && next < r.end {
			return errors.New("a transaction is still open")
		}
		r.records = append(r.records, decoded.Records...)
		r.next = next
	}
	return nil
}

func (r *partitionReader) fetch(leader *Node) (*kmsg.FetchResponseTopicPartition, error) {
	const readCommitted, maxBytes = 1, 1 << 20
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = r.partition, r.next, maxBytes
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel = readCommitted
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	resp, err := leader.request(req)
	if err != nil {
		return nil, err
	}
	fetched := resp.(*kmsg.FetchResponse)
	if err := kerr.ErrorForCode(fetched.ErrorCode); err != nil {
		return nil, err
	}
	return &fetched.Topics[0].Partitions[0], nil
}
