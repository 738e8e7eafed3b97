package kclient

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/grouplag"
)

// Isolation is Kafka's isolation level.
type Isolation int8

const (
	ReadUncommitted Isolation = iota
	ReadCommitted
)

// The timestamps with a special meaning in ListOffsets.
const (
	Latest        = -1 // the high watermark or, with ReadCommitted, the last stable offset
	Earliest      = -2
	EarliestLocal = -4
	LatestTiered  = -5
)

// OffsetQuery selects an offset of a log.
type OffsetQuery struct {
	Timestamp     int64
	Isolation     Isolation
	TimeoutMillis int32                                // on the broker; 0 for the protocol's default
	Readers       map[TopicPartition][]grouplag.Reader // those whose positions are wanted
}

// ListedOffset is the result of an OffsetQuery in one partition.
type ListedOffset struct {
	Offset      int64 // -1 after an error, or if no record is as late as the query's timestamp
	Timestamp   int64
	LeaderEpoch int32
	Err         error
	Fetched     FetchOffsets
}

// ListOffsets asks the leaders concurrently, and returns a result for each route, in the same order. Partitions may
// repeat, and fail independently. The error is that of one of them, and is retriable only if all are.
func (c *Client) ListOffsets(routes []Route, query OffsetQuery) (offsets []ListedOffset, err error) {
	results := map[TopicPartition]*ListedOffset{}
	var distinct []Route
	for _, r := range routes {
		if results[r.TopicPartition] != nil { // a broker rejects duplicates
			continue
		}
		results[r.TopicPartition] = &ListedOffset{Offset: -1, Err: r.Err}
		if r.Err == nil {
			distinct = append(distinct, r)
		}
	}
	byLeader := GroupBy(distinct, func(r Route) int32 { return r.Leader })
	c.each(len(byLeader), func(i int) {
		listed, err := c.listWithPositions(byLeader[i], query)
		for _, r := range byLeader[i] {
			if o, ok := listed[r.TopicPartition]; ok {
				*results[r.TopicPartition] = o
			} else {
				results[r.TopicPartition].Err = cmp.Or(err, ErrIncomplete)
			}
		}
	})
	for _, r := range routes {
		o := *results[r.TopicPartition]
		offsets = append(offsets, o)
		if o.Err != nil {
			err = worse(err, fmt.Errorf("partition %v: %w", r.TopicPartition, o.Err))
		}
	}
	return offsets, err
}

func (c *Client) listAtLeader(routes []Route, query OffsetQuery) (map[TopicPartition]ListedOffset, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel, req.TimeoutMillis = int8(query.Isolation), cmp.Or(query.TimeoutMillis, req.TimeoutMillis)
	for _, topic := range GroupBy(routes, func(r Route) string { return r.Topic }) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic[0].Topic}
		for _, r := range topic {
			p := kmsg.ListOffsetsRequestTopicPartition{Partition: r.Partition, CurrentLeaderEpoch: -1, Timestamp: query.Timestamp}
			if readers := query.Readers[r.TopicPartition]; len(readers) > 0 {
				writeReaders(&p.UnknownTags, readers)
			}
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := Send[*kmsg.ListOffsetsResponse](c, routes[0].Leader, req)
	if err != nil {
		return nil, err
	}
	listed := map[TopicPartition]ListedOffset{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			fetched := readFetchOffsets(&p.UnknownTags, query.Readers[TopicPartition{t.Topic, p.Partition}])
			o := ListedOffset{p.Offset, p.Timestamp, p.LeaderEpoch, kerr.ErrorForCode(p.ErrorCode), fetched}
			if o.Err != nil {
				o.Offset = -1
			}
			listed[TopicPartition{t.Topic, p.Partition}] = o
		}
	}
	return listed, nil
}

// Offsets is ListOffsets at the partitions' current leaders. It omits the partitions that fail.
func (c *Client) Offsets(partitions []TopicPartition, query OffsetQuery) (map[TopicPartition]int64, error) {
	listed, err := c.ListOffsets(c.Routes(partitions...), query)
	offsets := map[TopicPartition]int64{}
	for i, o := range listed {
		if o.Err == nil {
			offsets[partitions[i]] = o.Offset
		}
	}
	return offsets, err
}
