package logcopy

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Position is where a copy continues in its source.
type Position struct {
	kclient.Route
	Offset record.Offset
	// LeaderEpoch makes any other leader reject the fetch (KIP-320), unless it is NoEpoch.
	LeaderEpoch record.LeaderEpoch
	// LastEpoch is that of the last copied batch, which the leader checks for divergence (KIP-595), or NoEpoch.
	LastEpoch record.LeaderEpoch
	// MaxBytes, unless it is 0, lowers FetchOptions.PartitionMaxBytes.
	MaxBytes int32
}

// FetchOptions are the limits of a fetch.
type FetchOptions struct {
	kclient.FetchOptions
	PartitionMaxBytes int32
	MinBytes          int32
	// Session, unless it is nil, spares the request and the response the partitions that have not changed.
	Session *Session
}

// Fetched is one partition of a Fetch response.
type Fetched = kmsg.FetchResponseTopicPartition

// Fetch reads partitions that have the same leader. It returns an entry for each position, which is nil if the response
// lacks it, as a throttled one does. throttle is how long the broker's quota requires the caller to wait.
func Fetch(c *kclient.Client, options FetchOptions, positions ...Position) (fetched []*Fetched, throttle time.Duration, err error) {
	if options.Session != nil {
		return options.Session.fetch(c, options, positions)
	}
	resp, err := kclient.Send[*kmsg.FetchResponse](c, positions[0].Leader, newRequest(options, positions))
	if err != nil {
		return nil, 0, err
	}
	return results(resp, positions)
}

func newRequest(options FetchOptions, positions []Position) *kmsg.FetchRequest {
	req := options.Request()
	req.MinBytes = options.MinBytes
	backupwire.WantCompaction.Set(&req.UnknownTags)
	for _, topic := range kclient.GroupBy(positions, func(p Position) string { return p.Topic }) {
		t := kmsg.FetchRequestTopic{Topic: topic[0].Topic, TopicID: topic[0].TopicID}
		for _, at := range topic {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.FetchOffset, p.PartitionMaxBytes = at.Partition, int64(at.Offset), min(cmp.Or(at.MaxBytes, math.MaxInt32), options.PartitionMaxBytes)
			p.CurrentLeaderEpoch, p.LastFetchedEpoch = int32(at.LeaderEpoch), int32(at.LastEpoch)
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

func results(resp *kmsg.FetchResponse, positions []Position) (fetched []*Fetched, throttle time.Duration, err error) {
	found := entries[Fetched]{}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			kclient.ClearLoadingError(&t.Partitions[i])
			found.add(t.Topic, t.TopicID, t.Partitions[i].Partition, &t.Partitions[i])
		}
	}
	fetched = make([]*Fetched, len(positions))
	for i, at := range positions {
		fetched[i] = found.of(at.Route)
	}
	return fetched, time.Duration(resp.ThrottleMillis) * time.Millisecond, kerr.ErrorForCode(resp.ErrorCode)
}

func recordBytes(fetched []*Fetched) (bytes int64) {
	for _, p := range fetched {
		if p != nil {
			bytes += int64(len(p.RecordBatches))
		}
	}
	return bytes
}

// Batches iterates over the verified batches of a fetched partition. They may have holes between them. An error, which
// wraps record.ErrCorrupt or record.ErrMagic, ends the iteration. So does, without an error, a batch that Kafka has
// truncated to the size limit, or that it has read after the response's high watermark.
func Batches(p *Fetched) iter.Seq2[record.Batch, error] {
	return func(yield func(record.Batch, error) bool) {
		const magicAt, magic = 16, 2
		next, end := record.Offset(0), record.Offset(p.HighWatermark)
		for rest := p.RecordBatches; len(rest) > magicAt; {
			b, after, err := record.Cut(rest)
			switch {
			case rest[magicAt] < magic: // such a message may be shorter than a batch header
				err = fmt.Errorf("%w %d", record.ErrMagic, rest[magicAt])
			case errors.Is(err, record.ErrShort):
				return
			case err != nil:
			case b.BaseOffset() < next || b.BaseOffset() > backupwire.MaxOffset:
				err = fmt.Errorf("%w: base offset %d", record.ErrCorrupt, b.BaseOffset()) // the CRC does not cover it
			case b.NextOffset() > end:
				return
			}
			if !yield(b, err) || err != nil {
				return
			}
			next, rest = b.NextOffset(), after
		}
	}
}

// CompactionOf returns how far the log of a fetched partition was compacted. That is zero unless a pawl broker has
// returned records.
func CompactionOf(p *Fetched) (storage.Compaction, error) {
	c, ok := backupwire.CompactionOf(&p.UnknownTags)
	if !ok {
		return storage.Compaction{}, kclient.ErrIncomplete
	}
	return storage.Compaction{Clean: record.Offset(c.Clean), Purged: record.Offset(c.Purged), Reach: record.Offset(c.Reach)}, nil
}
