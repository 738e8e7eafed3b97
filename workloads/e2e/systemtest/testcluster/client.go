package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/server/franz"
)

// Client returns a client that is closed when the test or its context ends. By default it
// produces uncompressed records to the partitions that they name.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(slices.Concat([]kgo.Opt{
		kgo.WithContext(c.t.Context()), kgo.SeedBrokers(c.Addrs()...), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.RetryBackoffFn(func(tries int) time.Duration { return time.Duration(min(tries, 10)) * 50 * time.Millisecond }),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		// By default franz-go fails its records if a stopping node closes a new connection.
		kgo.AlwaysRetryEOF(),
	}, c.Credentials, opts)...)
	if err != nil {
		c.t.Fatal(err)
	}
	franz.CloseOnCancel(client.OptValue(kgo.WithContext).(context.Context), client)
	c.t.Cleanup(client.Close)
	return client
}

// CreateTopic creates a topic with replicas on all nodes and waits until every
// node knows it. Each config is key=value.
func (c *Cluster) CreateTopic(name string, partitions int, configs ...string) {
	c.t.Helper()
	values := map[string]*string{}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		values[key] = &value
	}
	admin := kadm.NewClient(c.Client())
	defer admin.Close()
	Await(c.t, func() error {
		_, err := admin.CreateTopic(c.t.Context(), int32(partitions), int16(len(c.Nodes)), values, name)
		if errors.Is(err, kerr.TopicAlreadyExists) { // an earlier attempt succeeded
			return nil
		}
		return err
	})
	c.AwaitInSync(name)
}

// DeleteTopic deletes a topic.
func (c *Cluster) DeleteTopic(name string) {
	c.t.Helper()
	admin := kadm.NewClient(c.Client())
	defer admin.Close()
	Await(c.t, func() error {
		_, err := admin.DeleteTopic(c.t.Context(), name)
		if errors.Is(err, kerr.UnknownTopicOrPartition) { // an earlier attempt succeeded
			return nil
		}
		return err
	})
}

// Log is what a consumer reads from a partition with offsets [Start, End).
type Log struct {
	Start, End int64
	Records    []*kgo.Record
	Bytes      int64     // of the fetched batches
	ReadAt     time.Time // just after Start was listed
}

// Read returns the contents of each partition of a topic. It starts a partition
// again if its leader changes or retention overtakes the read.
func (c *Cluster) Read(topic string) []Log {
	c.t.Helper()
	return c.read(topic, false)
}

// ReadCommitted is Read up to the last stable offsets, without aborted records.
func (c *Cluster) ReadCommitted(topic string) []Log {
	c.t.Helper()
	return c.read(topic, true)
}

// Values returns the values of the records, partition by partition.
func Values(logs ...Log) (values []string) {
	for _, log := range logs {
		for _, r := range log.Records {
			values = append(values, string(r.Value))
		}
	}
	return values
}

// AwaitStable waits until every transaction that has written to the topic has
// ended, and returns the committed records.
func (c *Cluster) AwaitStable(topic string) (committed []Log) {
	c.t.Helper()
	written := c.Read(topic)
	Await(c.t, func() error {
		committed = c.ReadCommitted(topic)
		for p, log := range committed {
			if log.End < written[p].End {
				return fmt.Errorf("%s/%d: the last stable offset is %d, want %d", topic, p, log.End, written[p].End)
			}
		}
		return nil
	})
	return committed
}

func (c *Cluster) read(topic string, committed bool) (logs []Log) {
	c.t.Helper()
	client := c.Client()
	defer client.Close()
	admin := kadm.NewClient(client)
	Await(c.t, func() error {
		topics, topicsErr := admin.ListTopicsWithInternal(c.t.Context(), topic)
		starts, startsErr := admin.ListStartOffsets(c.t.Context(), topic)
		if err := cmp.Or(topicsErr, topics.Error(), startsErr, starts.Error()); err != nil {
			return fmt.Errorf("read %s: %w", topic, err)
		}
		readAt := time.Now()
		// A retry skips the partitions that earlier attempts have read.
		for _, p := range topics[topic].Partitions.Sorted()[len(logs):] {
			log, err := c.readPartition(client, topics[topic].ID, p, starts[topic][p.Partition].Offset, committed)
			if err != nil {
				return fmt.Errorf("read %s/%d: %w", topic, p.Partition, err)
			}
			log.ReadAt = readAt
			logs = append(logs, log)
		}
		return nil
	})
	return logs
}

// readPartition uses plain Fetch requests, because a polling consumer cannot tell
// that it has reached the end of a log whose last records were removed.
func (c *Cluster) readPartition(client *kgo.Client, id kadm.TopicID, p kadm.PartitionDetail, start int64, committed bool) (Log, error) {
	log := Log{Start: start, End: start}
	var minBytes int32 // 1 once a fetch has shown that the records must be read from an object store
	for {
		partitionReq := kmsg.NewFetchRequestTopicPartition()
		partitionReq.Partition = p.Partition
		partitionReq.FetchOffset = log.End
		partitionReq.PartitionMaxBytes = 4 << 20
		req := kmsg.NewPtrFetchRequest()
		req.MinBytes, req.MaxWaitMillis = minBytes, 10_000
		req.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{partitionReq}}}
		opts := kgo.ProcessFetchPartitionOpts{Topic: p.Topic, Partition: p.Partition, Offset: log.End}
		if committed {
			req.IsolationLevel = 1
			opts.IsolationLevel = kgo.ReadCommitted()
		}
		resp, err := kclient.Send[*kmsg.FetchResponse](franz.New(c.t.Context(), client), p.Leader, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return Log{}, err
		}
		fetched, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], decompressor, nil)
		if fetched.Err != nil {
			return Log{}, fetched.Err
		}
		log.Records = append(log.Records, fetched.Records...)
		log.End = next
		log.Bytes += int64(len(resp.Topics[0].Partitions[0].RecordBatches))
		// The log ends at the high watermark or, for read_committed, at the last stable offset.
		if next >= fetched.HighWatermark || (committed && next >= fetched.LastStableOffset) {
			return log, nil
		}
		if next == partitionReq.FetchOffset && minBytes == 0 {
			minBytes = 1
		} else if next == partitionReq.FetchOffset {
			return Log{}, fmt.Errorf("no progress at offset %d, below the high watermark %d", next, fetched.HighWatermark)
		}
	}
}

var decompressor = kgo.DefaultDecompressor()

// Produce sends one batch to the node with acks=all and returns the response,
// without the retries and sequence numbering of a producer.
func (c *Cluster) Produce(n *Node, topic string, partition int32, batch []byte) kmsg.ProduceResponseTopicPartition {
	c.t.Helper()
	client := c.Client(kgo.ProduceRequestTimeout(Timeout))
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(c.t.Context(), topic)
	if err != nil {
		c.t.Fatal(err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.TimeoutMillis = int32(Timeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}},
	}}
	resp, err := req.RequestWith(c.t.Context(), client.Broker(int(n.ID)))
	if err != nil {
		c.t.Fatal(err)
	}
	return resp.Topics[0].Partitions[0]
}

// Leader returns the node that leads a partition, once there is one.
func (c *Cluster) Leader(topic string, partition int32) *Node {
	c.t.Helper()
	p := c.AwaitPartition(topic, partition, func(kadm.PartitionDetail) bool { return true })
	return c.Nodes[p.Leader-1] // node ids start at 1
}

// AwaitPartition waits until a partition has a leader and satisfies ok.
func (c *Cluster) AwaitPartition(topic string, partition int32, ok func(kadm.PartitionDetail) bool) (p kadm.PartitionDetail) {
	c.t.Helper()
	admin := kadm.NewClient(c.Client())
	defer admin.Close()
	Await(c.t, func() error {
		topics, err := admin.ListTopics(c.t.Context(), topic)
		p = topics[topic].Partitions[partition]
		if err == nil && (p.Leader < 1 || !ok(p)) {
			err = fmt.Errorf("%s/%d has leader %d and ISR %v", topic, partition, p.Leader, p.ISR)
		}
		return err
	})
	return p
}

// Dump returns a line for the range of each partition, and one with the offset, timestamp and content of each record.
func Dump(logs []Log) (lines []string) {
	for p, log := range logs {
		lines = append(lines, fmt.Sprintf("partition %d from %d to %d", p, log.Start, log.End))
		for _, r := range log.Records {
			lines = append(lines, fmt.Sprintf("%d %d %q %q %q", r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers))
		}
	}
	return lines
}
