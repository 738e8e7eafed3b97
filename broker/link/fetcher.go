package link

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// fetcher copies the partitions that one broker of the source leads. It appends each response while it fetches the
// next, so it holds at most two.
type fetcher struct {
	*runner
	leader int32
	inbox  []*partitionCopy // not begun yet; Env.Lock guards it
	copies []*partitionCopy // those that have waited longest for records come first
	// window is how many partitions with a backlog one fetch names. A leader reads even those that do not fit.
	window     int
	configured metadata.Offset // the image from which the copies have their settings
	// fetchSession keeps the idle partitions out of the requests and responses.
	fetchSession logcopy.Session
}

// run returns when the fetcher has no partitions left.
func (f *fetcher) run() {
	for pause := time.Duration(0); f.sleep(0); {
		var added []*partitionCopy
		f.env.locked(func() {
			if added, f.inbox = f.inbox, nil; len(added)+len(f.copies) == 0 {
				delete(f.fetchers, f.leader)
			}
		})
		if len(added)+len(f.copies) == 0 {
			return
		}
		if offset := f.env.Image().Offset(); offset != f.configured {
			f.configured = offset
			f.configure(f.copies)
		}
		if len(added) > 0 {
			f.resume(added)
			f.copies = append(f.copies, f.release(added)...)
		}
		if len(f.copies) > 0 {
			pause = f.step(pause)
			f.copies = f.release(f.copies)
		}
	}
}

func (f *fetcher) configure(copies []*partitionCopy) {
	for _, topic := range kclient.GroupBy(copies, func(c *partitionCopy) metadata.TopicID { return c.topic.ID }) {
		config := f.config(topic[0].pair)
		for _, c := range topic {
			c.compacted, c.deleteRetentionMillis = config.Compact, cmp.Or(c.deleteRetentionMillis, config.DeleteRetentionMillis, 1)
		}
	}
}

// resume begins copies at the ends of their mirrors, if the source still has the same history.
func (f *fetcher) resume(copies []*partitionCopy) {
	pairs := pairsOf(copies)
	f.onMirror().logEnds(pairs, func(p *pair, end record.Offset) { p.end = end })
	f.checkHistory(pairs)
	var led []*ledPartition
	for _, c := range copies {
		led = append(led, c.led)
	}
	err := f.readDeleteRetention(led)
	for _, c := range copies {
		f.onSource().fail(c.pair, err)
		f.env.locked(func() { c.deleteRetentionMillis, c.watched = c.led.deleteRetentionMillis, c.led.watched })
	}
	f.configure(copies)
	for _, c := range copies {
		if c.checkpoint.Failure != "" {
			c.err = errors.New(c.checkpoint.Failure)
		} else if c.err == nil {
			c.begin(f.env.Wall())
		}
	}
}

// step appends what is queued. Meanwhile it pauses and then fetches. It returns the next pause.
func (f *fetcher) step(pause time.Duration) time.Duration {
	chosen, options := f.plan()
	positions := make([]logcopy.Position, len(chosen))
	for i, c := range chosen {
		positions[i] = c.source.at(c.fetchOffset())
	}
	var (
		fetched []*logcopy.Fetched
		err     error
		sent    record.Timestamp
		arrived clock.Instant
	)
	fetch := func() {
		f.sleep(pause) // if the runner stops, the request fails
		sent = f.env.Wall()
		fetched, pause, err = f.reader().Fetch(f.source, options, positions...)
		arrived = f.env.Now()
	}
	tasks := []func(){fetch, f.appendQueued}
	_ = kclient.ForEach(f.env, len(tasks), len(tasks), func(i int) error {
		tasks[i]()
		return nil
	})

	size, source, now := int64(0), f.onSource(), f.env.Wall()
	for i, c := range chosen {
		if source.fail(c.pair, err) || fetched[i] == nil {
			continue
		}
		size += int64(len(fetched[i].RecordBatches))
		if c.err == nil && !source.fail(c.pair, c.add(fetched[i], now)) {
			c.observe(sent, arrived)
		}
	}
	f.publish(0)
	return max(pause, f.pace(size > int64(options.MaxBytes/2)))
}

// plan chooses the partitions and the limits of the next fetch.
func (f *fetcher) plan() (chosen []*partitionCopy, options logcopy.FetchOptions) {
	maxBytes := int64(f.env.Tuning.FetchBytes)
	f.env.locked(func() {
		maxBytes = min(maxBytes, cmp.Or(f.spec.BytesPerSecond, maxBytes)) / int64(len(f.fetchers))
	})
	options = f.env.Tuning.fetchOptions(min(int32(max(maxBytes, 1)), f.reader().Limit(f.source, f.leader)))
	options.MinBytes, options.Session = 1, &f.fetchSession
	chosen = make([]*partitionCopy, 0, len(f.copies))
	backlogs := 0
	for _, c := range f.copies {
		if c.hasBacklog() {
			if backlogs++; backlogs > f.window {
				continue
			}
		}
		chosen = append(chosen, c)
	}
	if backlogs > 0 { // a few partitions may use the whole response
		options.PartitionMaxBytes = max(options.PartitionMaxBytes, options.MaxBytes/int32(backlogs))
	}
	return chosen, options
}

// pace prepares the fetch that follows a response, and returns the pause before it.
func (f *fetcher) pace(wasFull bool) (pause time.Duration) {
	// Only the first partition with records is sure to get any (KIP-74).
	starved := func(c *partitionCopy) bool { return c.hasBacklog() && c.queue.Empty() }
	if first := where(f.copies, starved); len(first) > 0 {
		f.copies = append(first, slices.DeleteFunc(f.copies, starved)...)
	}
	if wasFull {
		f.window = max(f.window-f.window/4, partitionsPerFetch)
	} else {
		f.window = min(2*f.window, len(f.copies))
	}
	// A copy that keeps up lets records accumulate, since each request has a cost for every partition.
	if !slices.ContainsFunc(f.copies, func(c *partitionCopy) bool { return c.hasBacklog() && !c.queue.Empty() }) && !wasFull {
		pause = f.env.Tuning.FetchWait / 20
	}
	return pause
}

// appendQueued stores the changed checkpoints, and then empties the queues.
func (f *fetcher) appendQueued() {
	changed := where(f.copies, func(c *partitionCopy) bool { return c.checkpoint != c.saved })
	f.saveCheckpoints(pairsOf(changed))
	for _, c := range changed {
		if c.err == nil {
			f.logLosses(c)
			c.saved = c.checkpoint
		}
	}
	dest := f.fenced(linkwire.FenceFor(f.link))
	for {
		pending := where(f.copies, func(c *partitionCopy) bool { return c.err == nil && !c.queue.Empty() })
		if len(pending) == 0 {
			return
		}
		writes, size := make([]logcopy.Write, len(pending)), 0
		for i, c := range pending {
			writes[i] = c.write()
			writes[i].Records = c.queue.Take(int(f.env.Tuning.FetchBytes))
		}
		for i, err := range logcopy.Append(dest, writes...) {
			if c := pending[i]; !f.onMirror().fail(c.pair, err) {
				c.advanceEnd(c.queue.Base)
				size += len(writes[i].Records)
			}
		}
		f.publish(size)
	}
}

func (f *fetcher) logLosses(c *partitionCopy) {
	topic, partition := slog.String("topic", c.topic.Name), slog.Int("partition", int(c.mirror.Partition))
	if c.checkpoint.Lost > c.saved.Lost {
		f.env.Log.Warn("the source has deleted records before the link copied them", topic, partition,
			slog.Int64("from", int64(c.checkpoint.SkipFrom)), slog.Int64("to", int64(c.checkpoint.SkipTo)))
	}
	if c.checkpoint.MissedTombstones && !c.saved.MissedTombstones {
		f.env.Log.Warn("the source may have removed tombstones before the link copied them", topic, partition)
	}
}

func (f *fetcher) publish(copiedBytes int) {
	f.env.Lock()
	defer f.env.Unlock()
	f.copiedBytes += int64(copiedBytes)
	for _, c := range f.copies {
		c.publish()
	}
}

// release is releaseFailed that also fails the mirrors whose source has diverged.
func (f *fetcher) release(copies []*partitionCopy) []*partitionCopy {
	var diverged, failed []*pair
	for _, c := range copies {
		if d, ok := errors.AsType[*divergence](c.err); ok {
			p := *c.pair
			p.err, p.checkpoint.Failure = nil, d.Error()
			diverged = append(diverged, &p)
		} else if c.checkpoint.Failure != "" {
			failed = append(failed, c.pair)
		}
	}
	// The finding counts only if the source's topic and the checkpoint are still those that it relied on.
	if len(diverged) > 0 && f.locate(diverged) == nil {
		f.saveCheckpoints(diverged)
		failed = append(failed, healthy(diverged)...)
	}
	for _, topic := range kclient.GroupBy(failed, func(p *pair) metadata.TopicID { return p.topic.ID }) {
		p := topic[0]
		reason := fmt.Sprintf("partition %v: %s", p.mirror.TopicPartition, p.checkpoint.Failure)
		if _, err := f.change(linkwire.Change{Action: linkwire.Fail, Topics: []linkwire.Topic{{ID: p.topic.ID, Reason: reason}}}); err != nil {
			break // the next attempt finds the failure in the checkpoint
		}
		f.env.Log.Warn("a mirror has failed", slog.String("topic", p.topic.Name), slog.String("err", reason))
	}
	return f.releaseFailed(copies)
}
