package kclient

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// RemoteWait is the MaxWait of a fetch whose records the leader may have to read from the object store.
const RemoteWait = 2 * time.Second

// FetchOptions are the limits of a fetch.
type FetchOptions struct {
	MaxBytes  int32         // the first batch is returned whole
	MaxWait   time.Duration // for the first record
	Isolation Isolation
}

// Cursor is the next offset to read in a partition.
type Cursor struct {
	Route
	Offset int64
}

// Request returns a Fetch request without a session.
func (o FetchOptions) Request(cursors ...Cursor) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.MaxBytes = int8(o.Isolation), o.MaxBytes
	req.MinBytes, req.MaxWaitMillis = 1, int32(o.MaxWait.Milliseconds())
	for _, topic := range GroupBy(cursors, func(c Cursor) string { return c.Topic }) {
		t := kmsg.FetchRequestTopic{Topic: topic[0].Topic, TopicID: topic[0].TopicID}
		for _, c := range topic {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.FetchOffset, p.PartitionMaxBytes = c.Partition, c.Offset, o.MaxBytes
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

// Fetch reads one partition from its leader. If the error is the partition's, it returns the partition too.
func (c *Client) Fetch(r Route, offset int64, options FetchOptions) (*kmsg.FetchResponseTopicPartition, error) {
	if r.Err != nil {
		return nil, r.Err
	}
	resp, err := Send[*kmsg.FetchResponse](c, r.Leader, options.Request(Cursor{r, offset}))
	switch {
	case err != nil:
		return nil, err
	case resp.ErrorCode != 0:
		return nil, kerr.ErrorForCode(resp.ErrorCode)
	case len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1:
		return nil, ErrIncomplete
	}
	data := &resp.Topics[0].Partitions[0]
	ClearLoadingError(data)
	return data, kerr.ErrorForCode(data.ErrorCode)
}

// ClearLoadingError turns the error of a pawl leader that is still loading the records from the object store into a
// result without records. A real NOT_LEADER_OR_FOLLOWER has no offsets.
func ClearLoadingError(p *kmsg.FetchResponseTopicPartition) {
	if p.ErrorCode == kerr.NotLeaderForPartition.Code && p.HighWatermark > 0 {
		p.ErrorCode = 0
	}
}
