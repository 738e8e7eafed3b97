package metrics

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/standalone"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/storage/record"
)

// Timestamps for ListOffsets.
const (
	latestTimestamp = -1
	oldestTimestamp = 0 // finds the first record with a timestamp of at least 0, which is the oldest
)

// logClient reads end offsets and record timestamps for the lag metrics of one scrape; it implements
// logReader. It takes the end offsets of locally led partitions from the node's sample, and asks the
// leaders for everything else.
type logClient struct {
	sample  *telemetry.Sample
	connect func() error // sets client, once
	client  *kgo.Client
}

func newLogClient(b *standalone.Broker, s *telemetry.Sample) *logClient {
	c := &logClient{sample: s}
	c.connect = sync.OnceValue(func() (err error) {
		// Later versions of ListOffsets may lack topic names.
		c.client, err = kgo.NewClient(append(b.ClientOptions(), kgo.ClientID("pawl-metrics"), kgo.MaxVersions(kversion.V4_0_0()))...)
		return err
	})
	return c
}

func (c *logClient) close() {
	if c.client != nil {
		c.client.Close()
	}
}

func (c *logClient) topicID(name string) (id metadata.TopicID) {
	if t, ok := c.sample.Image.Topic(name); ok {
		id = t.ID
	}
	return id
}

func (c *logClient) topicName(id metadata.TopicID) (name string) {
	if t, ok := c.sample.Image.TopicByID(id); ok {
		name = t.Name
	}
	return name
}

func (c *logClient) leader(id partitionID) metadata.NodeID {
	if p, ok := c.sample.Image.Partition(id.topic, id.index); ok {
		return p.Leader
	}
	return metadata.NoNode
}

// request returns nil if there is no response before ctx ends. kgo alone may wait longer,
// for a connection's handshake.
func (c *logClient) request(ctx context.Context, to metadata.NodeID, req kmsg.Request) kmsg.Response {
	if to == metadata.NoNode || c.connect() != nil {
		return nil
	}
	result := make(chan kmsg.Response, 1)
	go func() {
		defer close(result)
		if resp, err := c.client.Broker(int(to)).Request(ctx, req); err == nil {
			result <- resp
		}
	}()
	select {
	case resp := <-result:
		return resp
	case <-ctx.Done():
		return nil
	}
}

// endOffsets returns the high watermarks of the wanted partitions, asking the remote leaders in parallel.
// It omits the partitions for which it gets no response.
func (c *logClient) endOffsets(ctx context.Context, wanted map[partitionID]bool) map[partitionID]int64 {
	ends := make(map[partitionID]int64, len(wanted))
	for i := range c.sample.Partitions {
		p := &c.sample.Partitions[i]
		if id := (partitionID{p.TopicID, p.Index}); p.Leader && !p.Offline && wanted[id] {
			ends[id] = p.HighWatermark
		}
	}
	byLeader := map[metadata.NodeID][]partitionID{}
	for id := range wanted {
		if _, local := ends[id]; !local {
			leader := c.leader(id)
			byLeader[leader] = append(byLeader[leader], id)
		}
	}
	results := make(chan map[partitionID]point)
	for leader, ids := range byLeader {
		go func() { results <- c.listOffsets(ctx, leader, ids, latestTimestamp) }()
	}
	for range byLeader {
		for id, p := range <-results {
			ends[id] = p.endOffset
		}
	}
	return ends
}

// listOffsets returns the offset (point.endOffset) and timestamp that a leader finds for each partition. It
// omits the partitions that fail.
func (c *logClient) listOffsets(ctx context.Context, leader metadata.NodeID, ids []partitionID, timestamp int64) map[partitionID]point {
	byTopic := map[metadata.TopicID][]kmsg.ListOffsetsRequestTopicPartition{}
	for _, id := range ids {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition = id.index
		p.Timestamp = timestamp
		byTopic[id.topic] = append(byTopic[id.topic], p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	for id, partitions := range byTopic {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: c.topicName(id), Partitions: partitions})
	}
	resp, ok := c.request(ctx, leader, req).(*kmsg.ListOffsetsResponse)
	if !ok {
		return nil
	}
	found := make(map[partitionID]point, len(ids))
	for _, t := range resp.Topics {
		id := c.topicID(t.Topic)
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				found[partitionID{id, p.Partition}] = point{p.Timestamp, p.Offset}
			}
		}
	}
	return found
}

// timestamp returns the approximate time of the record at offset: the maximum timestamp of its batch, which
// can be read without decompression.
func (c *logClient) timestamp(ctx context.Context, id partitionID, offset int64) (millis int64, ok bool) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = id.index
	p.FetchOffset = offset
	p.PartitionMaxBytes = 1 // the first batch is returned whole
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: c.topicName(id.topic), TopicID: id.topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, ok := c.request(ctx, c.leader(id), req).(*kmsg.FetchResponse)
	if !ok || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, false
	}
	data := &resp.Topics[0].Partitions[0]
	switch {
	// If the offset has been deleted, use the oldest retained record instead.
	case data.ErrorCode == kerr.OffsetOutOfRange.Code:
		oldest, ok := c.listOffsets(ctx, c.leader(id), []partitionID{id}, oldestTimestamp)[id]
		return oldest.millis, ok
	case data.ErrorCode == 0 && len(data.RecordBatches) >= record.HeaderSize:
		return int64(record.Batch(data.RecordBatches).MaxTimestamp()), true
	}
	return 0, false
}
