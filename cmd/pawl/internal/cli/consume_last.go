package cli

// This file finds where `pawl consume --last` starts. It counts records, because compaction, transaction markers and
// aborted transactions leave offsets that have none.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
)

const tailFetchBytes = 1 << 20

func (f consumeFlags) validateLast(changed func(flag string) bool) error {
	switch {
	case f.follow && (f.untilEnd || !changed("last")):
		return Usage("--follow needs --last, and excludes --until-end")
	case changed("last") && f.last < 1:
		return Usage("--last %d: want 1 or more", f.last)
	case changed("last") && (changed("from") || f.group != ""):
		return Usage("--last excludes --from and --group, which also say where to start")
	}
	return nil
}

// resolveLast is resolveRange for --last.
func (cc consumeCommand) resolveLast(
	ctx context.Context, topic string, f consumeFlags,
) (ends map[int32]int64, starts map[int32]kgo.Offset, err error) {
	client, err := cc.conn.connect(ctx, kgo.BrokerMaxReadBytes(maxFrameBytes))
	if err != nil {
		return nil, nil, err
	}
	defer client.Close()
	listCtx, cancel := context.WithTimeout(ctx, cc.conn.timeout.Duration)
	defer cancel()
	set, err := selectPartitions(listCtx, client, topic, f.partitions)
	if err != nil {
		return nil, nil, cc.conn.explain(err, topic)
	}
	logStarts, startErr := set.listOffsets(listCtx, kclient.Earliest, kclient.ReadUncommitted)
	ends, endErr := cc.listEnds(listCtx, set, f, logStarts)
	if err := cmp.Or(startErr, endErr); err != nil {
		return nil, nil, cc.conn.explain(err, topic)
	}
	starts = map[int32]kgo.Offset{}
	for _, p := range set.partitions {
		t := tail{client, set.topic.Route(p), f.isolationLevel(), cc.conn.timeout.Duration}
		start, err := t.find(ctx, logStarts[p], ends[p], f.last)
		if err != nil {
			return nil, nil, cc.conn.explain(fmt.Errorf("partition %d: %w", p, err), topic)
		}
		starts[p] = kgo.NewOffset().At(start)
		if start >= ends[p] {
			delete(ends, p)
		}
	}
	return ends, starts, nil
}

// tail searches one partition.
type tail struct {
	client    *kgo.Client
	route     kclient.Route
	isolation kclient.Isolation
	timeout   time.Duration // of each fetch
}

// find returns an offset with n records between it and end, or start if there are fewer. It steps back in growing
// windows.
func (t *tail) find(ctx context.Context, start, end, n int64) (int64, error) {
	for window := n; end-start > n; window += min(window, math.MaxInt64-window) {
		from := max(start, end-window)
		_, count, err := t.skip(ctx, from, end, math.MaxInt64)
		if err != nil {
			return 0, err
		}
		if count >= n {
			from, _, err = t.skip(ctx, from, end, count-n)
			return from, err
		}
		end, n = from, n-count
	}
	return start, nil
}

// skip passes up to limit records between offset and end, and returns the offset after them and their number.
func (t *tail) skip(ctx context.Context, offset, end, limit int64) (after, count int64, err error) {
	for offset < end && count < limit {
		records, next, err := t.fetch(ctx, offset)
		if err != nil {
			return 0, 0, err
		}
		for _, r := range records {
			if r.Offset >= end || count == limit {
				return r.Offset, count, nil
			}
			count++
		}
		offset = next
	}
	return offset, count, nil
}

// fetch is fetchOnce, but follows a failover or a deletion of records, and returns only once next is past offset.
func (t *tail) fetch(ctx context.Context, offset int64) (records []*kgo.Record, next int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	err = retryFailover(ctx, func() (err error) {
		if records, next, err = fetchOnce(ctx, t.client, t.route, offset, tailFetchBytes, t.isolation); next > offset {
			return err
		}
		set, lookupErr := selectPartitions(ctx, t.client, t.route.Topic, []int32{t.route.Partition})
		if lookupErr != nil {
			return lookupErr
		}
		t.route.Leader = set.topic.Route(t.route.Partition).Leader
		if errors.Is(err, kerr.OffsetOutOfRange) {
			starts, _ := set.listOffsets(ctx, kclient.Earliest, kclient.ReadUncommitted)
			if next = starts[t.route.Partition]; next > offset {
				return nil
			}
		}
		return cmp.Or[error](err, kerr.OffsetNotAvailable) // the object store may be slow
	})
	return records, next, err
}
