package partition

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/disk/cleanup"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// logCleaner schedules compaction. Every replica compacts its own log.
//
// A periodic scan queues the logs that need compaction. A pass compacts one of them as a series of bounded
// steps, each a job.Compact. When a step has finished an output segment, a job.Swap installs it in place of
// its inputs. The node runs one pass at a time, and throttles it by delaying the next step.
type logCleaner struct {
	table *Table

	enabled                                  bool
	backoff                                  time.Duration // the interval between scans
	memoryBytes, bufferBytes, bytesPerSecond int64

	wakeAt     clock.Instant
	scanAt     clock.Instant // when all logs are next examined
	queue      []*Partition  // logs that may be due
	progressed bool          // a non-internal log has left the queue since the last scan
	rolling    []*Partition  // logs with an outstanding job.Roll, in order
	pass       *cleanerPass  // nil between passes
	busy       bool          // a Compact, Swap or StopCompaction is outstanding
	active     bool          // a directory's store holds memory or files for compaction
	dir        job.Dir       // that directory
}

// cleanerPass is the compaction of one log.
type cleanerPass struct {
	partition *Partition
	config    metadata.TopicConfig // the pass is abandoned if it changes
	limit     record.Offset        // the log is compacted below this offset
	stepAt    clock.Instant        // when the last step was submitted
	done      bool                 // no step follows
	abandoned bool

	freeBytes   int64 // on the disk when the pass began
	outputBytes int64 // written since the last swap
}

func (c *logCleaner) configure(b metadata.BrokerConfig, now clock.Instant) {
	c.enabled = b.Bool("log.cleaner.enable") && b.Int("log.cleaner.threads") > 0
	c.backoff = max(millis(b.Int("log.cleaner.backoff.ms")), minInterval)
	c.memoryBytes, c.bufferBytes = b.Int("log.cleaner.dedupe.buffer.size"), b.Int("log.cleaner.io.buffer.size")
	c.bytesPerSecond = b.Millionths("log.cleaner.io.max.bytes.per.second") / 1_000_000
	c.scanAt = min(c.scanAt, now.Add(min(c.backoff, initialDelay)))
	c.wakeAt = min(c.wakeAt, max(c.scanAt, now))
}

func (c *logCleaner) nextWake() clock.Instant {
	if c.busy || len(c.rolling) > 0 {
		return clock.Never
	}
	return c.wakeAt
}

// Compacting reports whether a job is replacing segments: for compaction, for the repair of a corrupt log, or
// for a split, which frees the deleted part of a segment (reclaim.go). The store must not be closed before
// its result.
func (t *Table) Compacting() bool {
	return t.cleaner.busy || t.repairs.writing() || t.reclaimer.current != nil
}

// abandon ends a pass over p at its next step, because a repair or a split replaces one of its inputs.
func (c *logCleaner) abandon(p *Partition) {
	if c.pass != nil && c.pass.partition == p {
		c.pass.abandoned = true
	}
}

// reach returns the offset below which the running pass compacts p, or 0 if no pass does. The pass may
// remove a record in favour of any later one below that offset.
func (c *logCleaner) reach(p *Partition) record.Offset {
	if c.pass == nil || c.pass.partition != p {
		return 0
	}
	return c.pass.limit
}

// wake submits the next job, or sleeps until the next scan.
func (c *logCleaner) wake(at Moment, out *Out) {
	// Without the controller, cleanup.policy may be out of date, and without the cluster time (0) no
	// tombstone can be dated. Compaction then pauses, and looks again after retryDelay.
	switch running, stale := c.continues(at, out), at.Cluster == 0 || !c.table.MetadataRecent(at.Now); {
	case running && stale:
		c.wakeAt = at.Now.Add(retryDelay)
		return
	case running:
		c.step(nil, at, out)
		return
	case stale && slices.ContainsFunc(c.table.dirs, c.allowed):
		c.sleep(at.Now.Add(retryDelay), out)
		return
	}
	// A scan puts the internal logs first. So that they cannot starve the others, it is put off until some
	// other log has had its turn or the queue is empty.
	if (len(c.queue) == 0 || c.progressed) && at.Now >= c.scanAt {
		if c.scan(at, out); len(c.rolling) > 0 { // continue once the segments are sealed
			return
		}
	}
	// Start a pass over the first queued log that still needs one.
	for len(c.queue) > 0 {
		p := c.queue[0]
		if c.active && p.dir != c.dir {
			c.sleep(at.Now, out) // one store at a time holds the cleaner's memory
			return
		}
		c.queue, c.progressed = c.queue[1:], c.progressed || !metadata.IsInternal(p.topic.Name)
		if limit := c.due(p, at).Limit; limit > 0 {
			c.start(p, limit, at, out)
			return
		}
	}
	c.queue = nil
	c.sleep(max(c.scanAt, at.Now), out)
}

// sleep sets the next wake-up, and has the store release what it holds for compaction.
func (c *logCleaner) sleep(until clock.Instant, out *Out) {
	if c.wakeAt = until; c.active {
		c.active = false
		c.submit(job.StopCompaction{}, out)
	}
}

func (c *logCleaner) submit(j job.Job, out *Out) {
	c.busy = true
	out.Jobs = append(out.Jobs, job.In(c.dir, j))
}

// allowed reports whether the node may compact in a directory. Compaction is an essential write, which may
// use half of the disk reserve (Allows(true)). It is pointless while the store cannot remove the replaced
// files (filesPinned).
func (c *logCleaner) allowed(d *directory) bool {
	t := c.table
	return c.enabled && !t.maintenance.stopped && t.cleanupEnabled() && d.Online() && d.Space.Allows(true) && !d.filesPinned()
}

// eligible reports whether p may be compacted now. It must belong to a compacted topic, be open and in
// service, and no truncation, repair, split or move may be working on its segments.
func (c *logCleaner) eligible(p *Partition) bool {
	return p.topic.Config.Compact && p.offline == nil && !p.resetting && !c.table.repairs.rewrites(p) && c.table.reclaimer.current != p &&
		!c.table.mover.moves(p) && c.table.partition(p.log()) == p && c.allowed(c.table.dirOf(p))
}

// continues reports whether there is a pass, after abandoning one that must not go on.
func (c *logCleaner) continues(at Moment, out *Out) bool {
	// If the disk has no room left, the pass must end. It counts as the cause, and backs off, if its output
	// has taken over a third of the space that was free when it began. Otherwise the next check abandons it
	// without a backoff.
	if c.pass != nil && !c.table.dirs[c.dir].Space.Allows(true) && c.pass.outputBytes > c.pass.freeBytes/3 {
		c.outOfSpace(at, out)
	}
	if s := c.pass; s != nil && (s.abandoned || !c.eligible(s.partition) || s.config != s.partition.topic.Config) {
		assert.Reached("partition: compaction abandoned")
		c.pass = nil
	}
	return c.pass != nil
}

// spaceBackoff is how long a log whose output did not fit waits, unless space is freed.
const spaceBackoff = time.Hour

// outOfSpace ends a pass whose output has filled the disk. Repeating it at every scan would keep rejecting
// producers. The log therefore waits for spaceBackoff, or until the free space exceeds that at the start of
// the pass by a quarter of the output.
func (c *logCleaner) outOfSpace(at Moment, out *Out) {
	s, x := c.pass, c.pass.partition.extra()
	x.compactAfter, x.compactFreeBytes = at.Now.Add(spaceBackoff), s.freeBytes+s.outputBytes/4
	c.fail(fmt.Errorf("the compacted segment needs over %d bytes; add space or lower segment.bytes: %w", s.outputBytes, storage.ErrNoSpace), at, out)
}

// due returns the compaction work that p needs now; a Limit of 0 means none. There is none while p backs off
// for lack of space (see outOfSpace). On a full disk, min.cleanable.dirty.ratio is disregarded.
func (c *logCleaner) due(p *Partition, at Moment) cleanup.Work {
	space := c.table.spaceOf(p)
	if x := p.rare; !c.eligible(p) || x != nil && at.Now < x.compactAfter && space.Total() > 0 && space.Free() < x.compactFreeBytes {
		return cleanup.Work{}
	}
	return p.cleanupLog().Compaction(at.Cluster, c.purgeLimit(p), space.Full())
}

// scan queues the logs that are due and rolls the active segments that are overdue.
//
// Internal logs come first, because failover time depends on their size. Then come the
// logs left from the last scan, so that none starves, and then the dirtiest. When space
// is low, the most dirty bytes come first instead.
func (c *logCleaner) scan(at Moment, out *Out) {
	// The queue is sorted by descending priority. The logs that are still queued keep their order, just below
	// the internal ones and above any dirty ratio.
	priority := map[*Partition]int64{}
	for i, p := range c.queue {
		priority[p] = math.MaxInt64 - 1 - int64(i)
	}
	c.queue, c.scanAt, c.progressed = nil, at.Now.Add(c.backoff), false
	for _, p := range c.table.sorted() {
		roll := c.eligible(p) && p.cleanupLog().RollDue(at.Cluster)
		if roll {
			c.roll(p, out)
		}
		switch work := c.due(p, at); {
		case !roll && work.Limit == 0:
			continue
		case metadata.IsInternal(p.topic.Name):
			priority[p] = math.MaxInt64
		case c.table.spaceOf(p).Low():
			priority[p] = work.DirtyBytes
		default:
			priority[p] = max(priority[p], work.DirtyMillionths)
		}
		c.queue = append(c.queue, p)
	}
	slices.SortStableFunc(c.queue, func(a, b *Partition) int { return cmp.Compare(priority[b], priority[a]) })
}

// purgeLimit is the offset below which expired tombstones may be removed. A leader
// keeps those that a live follower has yet to copy; otherwise a slow copy could be
// forced to start over again and again.
func (c *logCleaner) purgeLimit(p *Partition) record.Offset {
	limit := p.replica.HighWatermark()
	p.replica.Lags(func(l replica.Lag) {
		if b := c.table.brokerOf(p, l.Node); b != nil && b.Active && !b.DiskFull {
			limit = min(limit, l.Durable)
		}
	})
	return limit
}

// tombstoneMillis returns how long after the cluster time a tombstone may be removed. The cluster time
// arrives in heartbeats and so trails the wall clock. That lag is added, so that it does not shorten
// delete.retention.ms. The correction is bounded, because the local clock may be wrong.
func tombstoneMillis(retentionMillis int64, at Moment) int64 {
	const maxLagMillis = 30_000
	return retentionMillis + min(max(int64(at.Wall-at.Cluster), 0), maxLagMillis, math.MaxInt64-retentionMillis)
}

// start begins a pass over p below the offset limit.
func (c *logCleaner) start(p *Partition, limit record.Offset, at Moment, out *Out) {
	cfg := p.topic.Config
	plan := &storage.CompactionPlan{
		View: p.view, Limit: limit, Aborted: p.producers.Aborted(), PurgeLimit: c.purgeLimit(p), Now: at.Cluster,
		DeleteRetentionMillis: tombstoneMillis(cfg.DeleteRetentionMillis, at),
		KeepHeaders:           p.producers.BaseOffsets(),
		SegmentBytes:          cfg.SegmentBytes, MergeMillis: math.MaxInt64,
		MemoryBytes: c.memoryBytes, BufferBytes: c.bufferBytes,
	}
	if cfg.Delete && cfg.RetentionMillis >= 0 {
		// Old records would never expire if they kept being merged with new ones.
		plan.MergeMillis = min(cfg.SegmentMillis, cfg.RetentionMillis)
	}
	c.pass, c.active = &cleanerPass{partition: p, config: cfg, limit: limit, freeBytes: c.table.spaceOf(p).Free()}, true
	c.dir = p.dir
	c.step(plan, at, out)
}

// step submits the next step of the pass. plan is nil except in the first.
func (c *logCleaner) step(plan *storage.CompactionPlan, at Moment, out *Out) {
	c.pass.stepAt = at.Now
	c.submit(job.Compact{Log: c.pass.partition.log(), Plan: plan}, out)
}

// done takes the result of one of the cleaner's jobs.
func (c *logCleaner) done(res job.Result, at Moment, out *Out) {
	c.busy, c.wakeAt = false, max(c.wakeAt, at.Now)
	switch res.Job.(type) {
	case job.StopCompaction:
		return
	case job.Swap:
		c.adopt(c.pass.partition, res)
		// The log's size has changed, which invalidates a running search for expired records.
		c.table.expiries.cancel(c.pass.partition)
		c.pass.outputBytes = 0
	case job.Compact:
		c.account(res.Progress, at)
		c.pass.done = res.Progress.Done
	}
	// Unless a swap is needed, the next step is left to wake, which honours the throttle.
	switch {
	case res.Err != nil:
		c.fail(res.Err, at, out)
	case !c.continues(at, out): // the pass was abandoned
	case res.Progress.Swap:
		c.submit(job.Swap{Log: c.pass.partition.log()}, out)
	case c.pass.done:
		c.finish(out)
	}
}

// roll seals the active segment of p.
func (c *logCleaner) roll(p *Partition, out *Out) {
	c.rolling = append(c.rolling, p)
	c.table.submit(p, job.Roll{Log: p.log()}, out)
}

// rolled takes the result of a job.Roll.
func (c *logCleaner) rolled(res job.Result, at Moment) {
	// The results of one directory arrive in order, so this one is for its oldest outstanding roll.
	i := slices.IndexFunc(c.rolling, func(p *Partition) bool { return p.dir == res.Dir })
	c.adopt(c.rolling[i], res)
	c.rolling, c.wakeAt = slices.Delete(c.rolling, i, i+1), max(c.wakeAt, at.Now)
}

// adopt takes the view of the log that a roll or a swap has left, unless p has been closed meanwhile.
func (c *logCleaner) adopt(p *Partition, res job.Result) {
	if res.Err == nil && c.table.partition(p.log()) == p {
		p.view = res.View
	}
}

// account counts the I/O of a step and delays the next one to honour the throttle.
func (c *logCleaner) account(progress storage.CompactionProgress, at Moment) {
	t := c.table
	t.Stats.CleanerReadBytes += progress.ReadBytes
	t.Stats.CleanerWrittenBytes += progress.WrittenBytes
	c.pass.outputBytes += progress.WrittenBytes
	// The size of a step's output is known only afterwards, so it is counted as issued and completed at once.
	t.dirs[c.dir].Space.Issued(progress.WrittenBytes)
	t.dirs[c.dir].Space.Completed(progress.WrittenBytes, at.Now)
	micros := (progress.ReadBytes + progress.WrittenBytes) * 1_000_000 / c.bytesPerSecond
	c.wakeAt = max(at.Now, c.pass.stepAt.Add(time.Duration(micros)*time.Microsecond))
}

// finish ends a completed pass. If the log is not yet clean up to the pass's limit, the next scan is brought
// forward.
func (c *logCleaner) finish(out *Out) {
	p, clean := c.pass.partition, c.pass.partition.view.Compaction().Clean
	if clean < c.pass.limit {
		assert.Reached("partition: compaction needs another pass")
		c.scanAt = min(c.scanAt, c.wakeAt)
	}
	c.pass = nil
	c.table.Stats.Compactions++
	out.Lines = append(out.Lines, Line{Level: slog.LevelDebug, Text: "log compacted",
		Attrs: append(p.attrs(), slog.Int64("offset", int64(clean)), slog.Int64("bytes", p.view.Size()))})
}

// fail ends the pass. The next scan tries the log again. It is not counted as a failure if the log was
// truncated, deleted or closed during the pass.
func (c *logCleaner) fail(err error, at Moment, out *Out) {
	t, p := c.table, c.pass.partition
	if c.pass = nil; errors.Is(err, storage.ErrGone) || t.partition(p.log()) != p {
		return
	}
	t.Stats.CompactionFailures++
	out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "compaction failed", Attrs: append(p.attrs(), slog.String("err", err.Error()))})
	t.readFailed(p, err, at, out) // starts a repair if the cause is corruption
}
