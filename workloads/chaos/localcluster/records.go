package localcluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// Read returns the committed records of a topic, one partition after another. It waits up to patience for
// the open transactions of each partition. If one outlasts that, Read leaves out the records that follow its start.
func (c *Cluster) Read(topic string, patience time.Duration) (records []*kgo.Record, complete bool, err error) {
	topics, err := c.Topics()
	if err != nil {
		return nil, false, err
	}
	if topics[topic] == 0 {
		return nil, false, fmt.Errorf("topic %s does not exist", topic)
	}
	complete = true
	for partition := range topics[topic] {
		r, start := partitionReader{topic: topic, partition: partition, end: -1}, time.Now()
		err := c.Await(patience+timeout, func() error {
			leader, err := c.Leader(topic, partition)
			if err != nil {
				return permanentError{err}
			}
			err = r.readFrom(leader)
			if errors.Is(err, errOpenTransaction) && time.Since(start) >= patience {
				complete = false
				return nil
			}
			return err
		})
		if err != nil {
			return nil, false, fmt.Errorf("read %s/%d: %w", topic, partition, err)
		}
		records = append(records, r.records...)
	}
	return records, complete, nil
}

var errOpenTransaction = errors.New("a transaction is still open")

// partitionReader reads a partition up to the high watermark of its first fetch.
type partitionReader struct {
	topic     string
	partition int32
	next, end int64 // offsets; end is -1 before the first fetch
	records   []*kgo.Record
}

// readFrom reads the rest of the partition. After an error, it may be called again.
func (r *partitionReader) readFrom(leader *Node) error {
	route := kclient.Route{TopicPartition: kclient.TopicPartition{Topic: r.topic, Partition: r.partition}, Leader: kclient.AnyNode}
	for r.end < 0 || r.next < r.end {
		fetched, err := leader.client().Fetch(route, r.next, kclient.FetchOptions{MaxBytes: 1 << 20, Isolation: kclient.ReadCommitted})
		if fetched == nil { // the partition's own error is handled below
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
			return errOpenTransaction
		}
		r.records = append(r.records, decoded.Records...)
		r.next = next
	}
	return nil
}
