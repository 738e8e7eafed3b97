package httpproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/aborted"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/admin/internal/routing"
	"github.com/pawlbroker/pawl/broker/server/admin/web/buffers"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/storage/record"
)

// Records are fetched only during a request, from one leader at a time, and are converted one by one. The
// proxy therefore holds no records between requests, and never more than a page and one Fetch response.

const (
	// maxRoundWait is how long one round of fetches waits for records, over all its leaders.
	maxRoundWait = 250 * time.Millisecond
	// fetchTimeout is how long a leader may take beyond the wait.
	fetchTimeout = 5 * time.Second
)

// cursor is the next offset to read in a partition.
type cursor struct {
	topicPartition
	topicID metadata.TopicID
	offset  int64
	// route and err are those of the latest round.
	route kclient.Route
	err   error
}

// fetcher fills a page, the records of one HTTP response.
type fetcher struct {
	client    *kgo.Client
	page      *page
	isolation kclient.Isolation
	rounds    int
}

// fetchRound asks the leader of each cursor once, in the order of cursors, until the page is full. It advances
// the cursors past the records that it adds. The first round does not wait for records.
func (f *fetcher) fetchRound(ctx context.Context, cursors []*cursor) {
	var wait time.Duration
	if f.rounds > 0 {
		wait = max(min(time.Until(f.page.deadline), maxRoundWait), 0)
	}
	f.rounds++
	// A round without records lasts at least until earliestRetry, so that immediate errors cause no busy loop.
	earliestRetry := time.Now().Add(min(wait, retryBackoff))

	byLeader := groupByLeader(f.page.proxy.image(), cursors)
	for _, led := range byLeader {
		if f.page.full {
			return
		}
		sizeBefore := len(f.page.body)
		f.fetchFrom(ctx, led, wait/time.Duration(len(byLeader)))
		if len(f.page.body) > sizeBefore {
			// There are records to return, so stop waiting for more.
			wait = 0
			earliestRetry = time.Time{}
		}
	}
	_ = franz.Sleep(ctx, time.Until(earliestRetry))
}

// groupByLeader routes the cursors, and returns those of each leader. It sets the error of a cursor without a leader,
// and clears that of the others.
func groupByLeader(image metadata.Image, cursors []*cursor) [][]*cursor {
	var led []*cursor
	for _, c := range cursors {
		c.route, c.err = routing.ByID(image, c.topicID, c.Partition), nil
		if c.route.Leader == kclient.NoLeader {
			c.err = cmp.Or[error](c.route.Err, kerr.LeaderNotAvailable)
		} else {
			led = append(led, c)
		}
	}
	return kclient.GroupBy(led, func(c *cursor) int32 { return c.route.Leader })
}

// fetchFrom sends one Fetch request to the cursors' leader, adds the records to the page, and leaves any error in the
// cursors.
func (f *fetcher) fetchFrom(ctx context.Context, cursors []*cursor, wait time.Duration) {
	var from []kclient.Cursor
	for _, c := range cursors {
		from = append(from, kclient.Cursor{Route: c.route, Offset: c.offset})
	}
	options := kclient.FetchOptions{MaxBytes: int32(f.page.fetchBytes()), MaxWait: wait, Isolation: f.isolation}
	fetchCtx, cancel := context.WithTimeout(ctx, wait+fetchTimeout)
	defer cancel()
	resp, err := kclient.Send[*kmsg.FetchResponse](franz.New(fetchCtx, f.client), from[0].Leader, options.Request(from...))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		for _, c := range cursors {
			c.err = err
		}
		f.client.ForceMetadataRefresh() // the leader may have a new address
		return
	}

	type partitionID struct {
		topic metadata.TopicID
		index int32
	}
	byID := map[partitionID]*cursor{}
	for _, c := range cursors {
		byID[partitionID{c.topicID, c.Partition}] = c
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			if c := byID[partitionID{t.TopicID, t.Partitions[i].Partition}]; c != nil {
				c.err = f.readPartition(ctx, c, &t.Partitions[i])
			}
		}
	}
}

// readPartition adds a partition's batches to the page until that is full, and advances the cursor.
func (f *fetcher) readPartition(ctx context.Context, c *cursor, data *kmsg.FetchResponseTopicPartition) error {
	if err := kerr.ErrorForCode(data.ErrorCode); err != nil {
		return err
	}
	// The first batch of a response can exceed the size that newPage has reserved.
	excessBytes := max(len(data.RecordBatches)-defaultPageBytes, 0)
	if !f.page.hold.TryGrow(excessBytes) {
		return buffers.ErrBusy
	}
	defer f.page.hold.Shrink(excessBytes)
	filter := aborted.NewFilter(data.AbortedTransactions)
	for rest := data.RecordBatches; len(rest) > 0 && !f.page.full; {
		isFirst := len(rest) == len(data.RecordBatches)
		batch, after, err := record.Cut(rest) // verifies the next batch and splits it off
		if err != nil && !isFirst {
			return nil // a response may end with a partial batch
		}
		if err != nil {
			return fmt.Errorf("the batch %w: %w", errUnreadable, err)
		}
		rest = after
		if !filter.ShouldSkip(batch) {
			if err := f.readBatch(ctx, c, batch); err != nil || f.page.full {
				return err
			}
		}
		c.offset = max(c.offset, int64(batch.NextOffset()))
	}
	return nil
}

// readBatch adds a batch's records from the cursor's offset on to the page. A record that does not fit sets page.full
// and is not added, so the cursor stays at it.
func (f *fetcher) readBatch(ctx context.Context, c *cursor, batch record.Batch) error {
	for entry, err := range f.page.hold.Records(batch) {
		if errors.Is(err, buffers.ErrBusy) {
			return err
		}
		if err != nil {
			return fmt.Errorf("the batch %w: %w; the next one starts at offset %d", errUnreadable, err, batch.NextOffset())
		}
		if int64(entry.Offset) < c.offset {
			continue
		}
		if err := f.page.add(ctx, c.topicPartition, &entry); err != nil || f.page.full {
			return err
		}
		c.offset = int64(entry.Offset) + 1
	}
	return nil
}

// failure returns the cursor's error with its position.
func (c *cursor) failure() error {
	return fmt.Errorf("%v at offset %d: %w", c.topicPartition, c.offset, c.err)
}
