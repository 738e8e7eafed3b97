package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// This file detects the end of a partition for `pawl consume --until-end` when its last offsets have no record to
// deliver. printer.endOffsets holds the end offsets of the partitions that are not finished, so the command is done
// when that map is empty.

const (
	// endCheckAfter is how long --until-end waits for a record before it checks
	// whether any are left.
	endCheckAfter = 500 * time.Millisecond
	// endCheckBytes is the size of that check's fetches.
	endCheckBytes = 64 << 10
)

// listEnds returns the offsets at which the partitions end for the isolation level. If the command is to stop there, it
// notes the offsets from starts on that an open transaction withholds.
func (cc consumeCommand) listEnds(ctx context.Context, set partitionSet, f consumeFlags, starts map[int32]int64) (map[int32]int64, error) {
	// The high watermarks come first, so that a record which arrives between the lookups does not seem withheld.
	highWatermarks, err := set.listOffsets(ctx, kclient.Latest, kclient.ReadUncommitted)
	if err != nil || f.isolationLevel() == kclient.ReadUncommitted {
		return highWatermarks, err
	}
	ends, err := set.listOffsets(ctx, kclient.Latest, kclient.ReadCommitted)
	if err != nil || !f.untilEnd {
		return ends, err
	}
	for _, p := range set.partitions {
		if first := max(ends[p], starts[p]); first < highWatermarks[p] {
			fmt.Fprintf(cc.console.Err, "note: topic %s: offsets %d-%d of partition %d are left out, because a transaction is open at offset %d: "+
				"repeat the command once it has ended; see pawl txn list\n", set.topic.Name, first, highWatermarks[p]-1, p, ends[p])
		}
	}
	return ends, nil
}

// poll waits for records until pollCtx, which derives from ctx, is done. With
// --until-end it also returns once no records are left.
func (p *printer) poll(ctx, pollCtx context.Context) kgo.Fetches {
	if !p.flags.untilEnd {
		return p.client.PollFetches(pollCtx)
	}
	for {
		shortCtx, cancel := context.WithTimeout(pollCtx, endCheckAfter)
		fetches := p.client.PollFetches(shortCtx)
		cancel()
		failed := len(fetches) > 0 && !errors.Is(fetches.Err0(), context.DeadlineExceeded)
		if fetches.NumRecords() > 0 || failed {
			return fetches
		}
		p.finishEmptyTails(ctx)
		if len(p.endOffsets) == 0 || pollCtx.Err() != nil {
			return p.client.PollFetches(nil) //lint:ignore SA1012 a nil context returns what arrived during the check
		}
	}
}

// finishPartition stops consuming a partition that has reached its end.
func (p *printer) finishPartition(partition int32) {
	delete(p.endOffsets, partition)
	p.client.PauseFetchPartitions(map[string][]int32{p.topic: {partition}})
}

// finishEmptyTails finishes the partitions whose remaining offsets are aborted or have lost their records to
// compaction or retention. The consumer skips such offsets without reporting its position, so they are
// fetched here directly. It stops at the first error, leaving the rest to the next call; the consumer itself
// reports errors that persist.
func (p *printer) finishEmptyTails(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, p.conn.timeout.Duration)
	defer cancel()
	topic, err := findLeaders(ctx, p.client, p.topic)
	if err != nil {
		return
	}
	unfinished := partitionSet{client: p.client, topic: topic, partitions: slices.Sorted(maps.Keys(p.endOffsets))}
	// Retention may have moved the log start offsets past the consumer's positions.
	starts, err := unfinished.listOffsets(ctx, kclient.Earliest, kclient.ReadUncommitted)
	if err != nil {
		return
	}
	for partition, end := range p.endOffsets {
		p.noteStart(partition, starts[partition])
		offset := max(p.nextOffsets[partition], starts[partition])
		for offset < end {
			next, err := p.skipEmpty(ctx, topic.Route(partition), offset)
			p.reportStorageError(partition, offset, err)
			// No progress means that a record may still be waiting for the consumer, so the command is not
			// done.
			if err != nil || next <= offset {
				return
			}
			offset = next
		}
		p.finishPartition(partition)
	}
}

// checkGaps calls noteStart for each partition whose fetch begins after its position. The consumer skips deleted records silently.
func (p *printer) checkGaps(fetches kgo.Fetches) {
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		if len(f.Records) > 0 && f.Records[0].Offset > p.nextOffsets[f.Partition] {
			p.noteStart(f.Partition, f.LogStartOffset)
		}
	})
}

// noteStart sets p.overtaken if a partition's log start offset has passed records that were yet to be printed.
func (p *printer) noteStart(partition int32, start int64) {
	if next, end := p.nextOffsets[partition], p.endOffsets[partition]; p.begun[partition] && next < min(start, end) && p.overtaken == nil {
		p.overtaken = fmt.Errorf("topic %s: the output is incomplete: offsets %d-%d of partition %d were deleted before they could be read", p.topic, next, min(start, end)-1, partition)
	}
}

// reportStorageError warns once for each partition that its leader cannot read. The consumer retries that silently.
func (p *printer) reportStorageError(partition int32, offset int64, err error) {
	if errors.Is(err, kerr.KafkaStorageError) && !slices.Contains(p.unreadable, partition) {
		p.unreadable = append(p.unreadable, partition)
		fmt.Fprintf(p.console.Err, "pawl: topic %s: partition %d: KAFKA_STORAGE_ERROR at offset %d; retrying. See pawl cluster health\n", p.topic, partition, offset)
	}
}

// skipEmpty fetches once and returns the first offset, at or after the given one,
// that may hold a record.
func (p *printer) skipEmpty(ctx context.Context, route kclient.Route, offset int64) (int64, error) {
	records, next, err := fetchOnce(ctx, p.client, route, offset, endCheckBytes, p.flags.isolationLevel())
	if len(records) > 0 {
		next = records[0].Offset
	}
	return next, err
}
