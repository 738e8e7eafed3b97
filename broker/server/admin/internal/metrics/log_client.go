package metrics

import (
	"context"
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/grouplag"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/server/admin/internal/routing"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/storage/record"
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

// bounds returns the bounds of the wanted partitions, asking the remote leaders in parallel.
// It omits the partitions for which it gets no response.
func (c *logClient) bounds(ctx context.Context, wanted consumedPartitions) map[partitionID]bounds {
	ends := make(map[partitionID]bounds, len(wanted))
	for i := range c.sample.Partitions {
		p := &c.sample.Partitions[i]
		id := partitionID{p.TopicID, p.Index}
		if _, ok := wanted[id]; ok && p.Leader && !p.Offline {
			ends[id] = bounds{start: p.LogStart, end: p.HighWatermark}
		}
	}
	var routes []kclient.Route
	latest := kclient.OffsetQuery{Timestamp: kclient.Latest, Readers: map[kclient.TopicPartition][]grouplag.Reader{}}
	for id, readers := range wanted {
		if _, local := ends[id]; !local || len(readers) > 0 {
			route := routing.ByID(c.sample.Image, id.topic, id.index)
			routes = append(routes, route)
			latest.Readers[route.TopicPartition] = readers
		}
	}
	if len(routes) == 0 || c.connect() != nil {
		return ends
	}
	// The two queries are concurrent, since one hung leader would leave no time for the second.
	var starts []kclient.ListedOffset
	var earliest sync.WaitGroup
	earliest.Go(func() {
		starts, _ = franz.New(ctx, c.client).ListOffsets(routes, kclient.OffsetQuery{Timestamp: kclient.Earliest})
	})
	listed, _ := franz.New(ctx, c.client).ListOffsets(routes, latest)
	earliest.Wait()
	for i, o := range listed {
		if o.Err == nil && starts[i].Err == nil {
			ends[partitionID{routes[i].TopicID, routes[i].Partition}] = bounds{starts[i].Offset, o.Offset, o.Fetched}
		}
	}
	return ends
}

// timestamp returns the approximate time of the record at offset: the maximum timestamp of its batch, which
// can be read without decompression.
func (c *logClient) timestamp(ctx context.Context, id partitionID, offset int64) (millis int64, ok bool) {
	if c.connect() != nil {
		return 0, false
	}
	kafka, route := franz.New(ctx, c.client), routing.ByID(c.sample.Image, id.topic, id.index)
	data, err := kafka.Fetch(route, offset, kclient.FetchOptions{MaxBytes: 1})
	switch {
	// If the offset has been deleted, use the oldest retained record: the first with a timestamp of at least 0.
	case errors.Is(err, kerr.OffsetOutOfRange):
		oldest, err := kafka.ListOffsets([]kclient.Route{route}, kclient.OffsetQuery{Timestamp: 0})
		return oldest[0].Timestamp, err == nil
	case err == nil && len(data.RecordBatches) >= record.HeaderSize:
		return int64(record.Batch(data.RecordBatches).MaxTimestamp()), true
	}
	return 0, false
}
