package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/plural"
)

// The timestamps that ask ListOffsets for the ends of a log.
const (
	earliestTimestamp      = -2
	latestTimestamp        = -1
	earliestLocalTimestamp = -4
	latestTieredTimestamp  = -5
)

// readCommittedLevel is read_committed as the isolation level of a Fetch or ListOffsets request.
const readCommittedLevel = 1

// readUncommitted is the argument with which listOffsets takes the high watermark as the end of a log, rather
// than the last stable offset.
const readUncommitted = false

// partitionSet selects partitions of one topic for offset lookups. Unlike kadm, it queries only their
// leaders, so lookups work while other partitions are offline.
type partitionSet struct {
	client     *kgo.Client
	topic      string
	partitions []int32 // in order
	explicit   bool    // the user listed the partitions with --partition
}

// selectPartitions returns the partitions that --partition names, or all if it names none.
func selectPartitions(ctx context.Context, client *kgo.Client, topic string, requested []int32) (partitionSet, error) {
	detail, err := lookupTopic(ctx, kadm.NewClient(client), topic)
	if err != nil {
		return partitionSet{}, err
	}
	for _, p := range requested {
		if _, ok := detail.Partitions[p]; !ok {
			return partitionSet{}, Usage("--partition %d: topic %s has %s", p, topic, plural.Count(len(detail.Partitions), "partition"))
		}
	}
	partitions := requested
	if len(requested) == 0 {
		partitions = detail.Partitions.Numbers()
	}
	partitions = slices.Compact(slices.Sorted(slices.Values(partitions)))
	return partitionSet{client: client, topic: topic, partitions: partitions, explicit: len(requested) > 0}, nil
}

// listOffsets returns the offset of a timestamp in each partition, or -1 if no record is that late.
// With an error, it still returns the offsets that it got.
func (s partitionSet) listOffsets(ctx context.Context, timestamp int64, readCommitted bool) (offsets map[int32]int64, err error) {
	offsets = map[int32]int64{}
	err = retryFailover(ctx, func() error { return s.listOffsetsOnce(ctx, timestamp, readCommitted, offsets) })
	return offsets, err
}

// listOffsetsOnce sends one round of ListOffsets, adds the results to offsets and returns the first error.
func (s partitionSet) listOffsetsOnce(ctx context.Context, timestamp int64, readCommitted bool, offsets map[int32]int64) (err error) {
	req, topic := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopic()
	if readCommitted {
		req.IsolationLevel = readCommittedLevel
	}
	for _, partition := range s.partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = partition, timestamp
		topic.Partitions = append(topic.Partitions, p)
	}
	topic.Topic = s.topic
	req.Topics = append(req.Topics, topic)
	for _, shard := range s.client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			err = cmp.Or(err, shard.Err)
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					offsets[p.Partition] = p.Offset
				} else if err == nil {
					err = fmt.Errorf("partition %d: %w", p.Partition, kerr.ErrorForCode(p.ErrorCode))
				}
			}
		}
	}
	return err
}

// resolve returns the offset that a position means in each partition. A position is the start, the end, a
// time or an absolute offset. An absolute offset is clamped to the partition's
// range, because a consumer silently resets an invalid one. It is an error if the offset is past the end of
// a partition that the user listed, or past the ends of all partitions.
func (s partitionSet) resolve(ctx context.Context, pos position) (map[int32]int64, error) {
	if pos.atEnd {
		return s.listOffsets(ctx, latestTimestamp, readUncommitted)
	}
	timestamp := int64(earliestTimestamp)
	if pos.timestampMillis >= 0 {
		timestamp = pos.timestampMillis
	}
	wanted, absolute := pos.absolute()
	if !absolute && pos.timestampMillis < 0 { // the start
		return s.listOffsets(ctx, timestamp, readUncommitted)
	}
	// A partition with no record at or after the timestamp starts at its end. Read the ends first, so that
	// a record that arrives between the two lookups is not skipped.
	ends, err := s.listOffsets(ctx, latestTimestamp, readUncommitted)
	if err != nil {
		return nil, err
	}
	// For an absolute position, these are the log start offsets.
	offsets, err := s.listOffsets(ctx, timestamp, readUncommitted)
	if err != nil {
		return nil, err
	}
	// An offset past the highest end offset is past the ends of all partitions.
	longest := slices.MaxFunc(s.partitions, func(p, q int32) int { return cmp.Compare(ends[p], ends[q]) })
	for _, p := range s.partitions {
		switch {
		case absolute && wanted > ends[p] && (s.explicit || p == longest):
			return nil, fmt.Errorf("offset %d is out of range: partition %d starts at %d and ends at %d", wanted, p, offsets[p], ends[p])
		case absolute:
			offsets[p] = max(min(wanted, ends[p]), offsets[p])
		case offsets[p] < 0:
			offsets[p] = ends[p]
		}
	}
	return offsets, nil
}

// absolute returns the position's offset, if it was given as a number.
func (p position) absolute() (offset int64, ok bool) {
	offset = p.EpochOffset().Offset
	return offset, p.timestampMillis < 0 && offset >= 0
}
