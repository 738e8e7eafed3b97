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
//
// Tombstones expire by the cluster time (Moment.Cluster), the wall time that the nodes agree on, so that one wrong
// clock deletes nothing.
type logCleaner struct {
	table *Table

	enabled                                  bool
	backoff                                  time.Duration // the interval between scans
	memoryBytes, bufferBytes, bytesPerSecond int64

	wakeAt          clock.Instant
	scanAt          clock.Instant // when all logs are next examined
	queue           []*Partition  // logs that may be due
	dequeuedUserLog bool          // a non-internal log has left the queue since the last scan
	rolling         []*Partition  // logs with an outstanding job.Roll, in order
	pass            *cleanerPass  // nil between passes
	jobInFlight     bool          // a Compact, Swap or StopCompaction is outstanding
	holdsResources  bool          // a directory's store holds memory or files for compaction
	dir             job.Dir       // that directory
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

func (c *logCleaner) configure(cfg metadata.BrokerConfig, now clock.Instant) {
	c.enabled = cfg.Bool("log.cleaner.enable") && cfg.Int("log.cleaner.threads") > 0
	c.backoff = max(millis(cfg.Int("log.cleaner.backoff.ms")), minInterval)
	c.memoryBytes = cfg.Int("log.cleaner.dedupe.buffer.size")
	c.bufferBytes = cfg.Int("log.cleaner.io.buffer.size")
	c.bytesPerSecond = cfg.Millionths("log.cleaner.io.max.bytes.per.second") / 1_000_000
	c.scanAt = min(c.scanAt, now.Add(min(c.backoff, initialDelay)))
	c.wakeAt = min(c.wakeAt, max(c.scanAt, now))
}

func (c *logCleaner) nextWake() clock.Instant {
	if c.jobInFlight || len(c.rolling) > 0 {
		return clock.Never
	}
	return c.wakeAt
}

// Compacting reports whether a job is replacing segments: for compaction, for the repair of a corrupt log, or
// for a split, which frees the deleted part of a segment (reclaim.go). The store must not be closed before
// its result.
func (t *Table) Compacting() bool {
	return t.cleaner.jobInFlight || t.repairer.isWriting() || t.reclaimer.current != nil
}

// abandonPass ends a pass over p at its next step, because a repair or a split replaces one of its inputs.
func (c *logCleaner) abandonPass(p *Partition) {
	if c.pass != nil && c.pass.partition == p {
		c.pass.abandoned = true
	}
}

// passLimit returns the offset below which the running pass compacts p, or 0 if no pass does. The pass may
// remove a record in favour of any later one below that offset.
func (c *logCleaner) passLimit(p *Partition) record.Offset {
	if c.pass == nil || c.pass.partition != p {
		return 0
	}
	return c.pass.limit
}

// wake submits the next job, or sleeps until the next scan.
func (c *logCleaner) wake(at Moment, out *Out) {
	// Without the controller, cleanup.policy may be out of date. While the cluster time is unknown (0), no tombstone
	// can be dated. In both cases compaction pauses, and looks again after retryDelay.
	stale := at.Cluster == 0 || !c.table.MetadataRecent(at.Now)
	c.checkPass(at, out)
	running := c.pass != nil
	switch {
	case running && stale:
		c.wakeAt = at.Now.Add(retryDelay)
		return
	case running:
		c.step(nil, at, out)
		return
	case stale && slices.ContainsFunc(c.table.dirs, c.canCompactIn):
		c.sleep(at.Now.Add(retryDelay), out)
		return
	}

	// A scan puts the internal logs first. So that they cannot starve the others, it is put off until some
	// other log has had its turn or the queue is empty.
	if (len(c.queue) == 0 || c.dequeuedUserLog) && at.Now >= c.scanAt {
		c.scan(at, out)
		if len(c.rolling) > 0 { // continue once the segments are sealed
			return
		}
	}

	c.startNextPass(at, out)
}

// startNextPass starts a pass over the first queued log that still needs one, or sleeps until the next scan.
func (c *logCleaner) startNextPass(at Moment, out *Out) {
	for len(c.queue) > 0 {
		p := c.queue[0]
		if c.holdsResources && p.dir != c.dir {
			c.sleep(at.Now, out) // one store at a time holds the cleaner's memory
			return
		}
		c.queue = c.queue[1:]
		if !metadata.IsInternal(p.topic.Name) {
			c.dequeuedUserLog = true
		}
		if limit := c.dueWork(p, at).Limit; limit > 0 {
			c.startPass(p, limit, at, out)
			return
		}
	}
	c.queue = nil
	c.sleep(max(c.scanAt, at.Now), out)
}

// sleep sets the next wake-up, and has the store release what it holds for compaction.
func (c *logCleaner) sleep(until clock.Instant, out *Out) {
	c.wakeAt = until
	if c.holdsResources {
		c.holdsResources = false
		c.submit(job.StopCompaction{}, out)
	}
}

func (c *logCleaner) submit(j job.Job, out *Out) {
	c.jobInFlight = true
	out.Jobs = append(out.Jobs, job.In(c.dir, j))
}

// canCompactIn reports whether the node may compact in a directory. As an essentialWrite, compaction may use half of
// the disk reserve, the space that is kept free by rejecting producers. It is pointless while the store cannot remove
// the replaced files.
func (c *logCleaner) canCompactIn(d *directory) bool {
	t := c.table
	enabled := c.enabled && !t.maintenance.stopped && t.cleanupEnabled()
	return enabled && d.Online() && d.Space.AllowsWrite(essentialWrite) && !d.fileRemovalBlocked()
}

// canCompact reports whether p may be compacted now. It must belong to a compacted topic, be open and in
// service, and no truncation, repair, split or move may be working on its segments.
func (c *logCleaner) canCompact(p *Partition) bool {
	t := c.table
	if !p.topic.Config.Compact || p.offlineErr != nil {
		return false
	}
	segmentsInUse := p.truncating || t.repairer.isRewriting(p) || t.reclaimer.current == p || t.mover.isMoving(p)
	return !segmentsInUse && t.stillOpen(p) && c.canCompactIn(t.dirOf(p))
}

// checkPass ends a running pass that must not go on.
func (c *logCleaner) checkPass(at Moment, out *Out) {
	// If the disk has no room left, the pass must end. It counts as the cause, and backs off, if its output
	// has taken over a third of the space that was free when it began. Otherwise the next check abandons it
	// without a backoff.
	if c.pass != nil && !c.table.dirs[c.dir].Space.AllowsWrite(essentialWrite) && c.pass.outputBytes > c.pass.freeBytes/3 {
		c.outOfSpace(at, out)
	}
	if pass := c.pass; pass != nil && (pass.abandoned || !c.canCompact(pass.partition) || pass.config != pass.partition.topic.Config) {
		assert.Reached("partition: compaction abandoned")
		c.pass = nil
	}
}

// spaceBackoff is how long a log whose output did not fit waits, unless space is freed.
const spaceBackoff = time.Hour

// outOfSpace ends a pass whose output has filled the disk. Repeating it at every scan would keep rejecting
// producers. The log therefore waits for spaceBackoff, or until the free space exceeds that at the start of
// the pass by a quarter of the output.
func (c *logCleaner) outOfSpace(at Moment, out *Out) {
	pass := c.pass
	rare := pass.partition.ensureRare() // the state that few partitions need, allocated on first use
	rare.compactAfter = at.Now.Add(spaceBackoff)
	rare.compactFreeBytes = pass.freeBytes + pass.outputBytes/4
	err := fmt.Errorf("the compacted segment needs over %d bytes; add space or lower segment.bytes: %w",
		pass.outputBytes, storage.ErrNoSpace)
	c.failPass(err, at, out)
}

// dueWork returns the compaction work that p needs now; a Limit of 0 means none. There is none while p backs off
// for lack of space (see outOfSpace). On a full disk, min.cleanable.dirty.ratio is disregarded.
func (c *logCleaner) dueWork(p *Partition, at Moment) cleanup.Work {
	space := c.table.spaceOf(p)
	rare := p.rare
	waitsForSpace := rare != nil && at.Now < rare.compactAfter && space.Total() > 0 && space.Free() < rare.compactFreeBytes
	if !c.canCompact(p) || waitsForSpace {
		return cleanup.Work{}
	}
	return p.cleanupLog().DueCompaction(at.Cluster, c.purgeLimit(p), space.Full())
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
	c.queue = nil
	c.scanAt = at.Now.Add(c.backoff)
	c.dequeuedUserLog = false
	for _, p := range c.table.sortedPartitions() {
		rollDue := c.canCompact(p) && p.cleanupLog().RollDue(at.Cluster)
		if rollDue {
			c.roll(p, out)
		}
		work := c.dueWork(p, at)
		switch {
		case !rollDue && work.Limit == 0:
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
	p.replica.EachFollower(func(l replica.FollowerStatus) {
		if b := c.table.brokerOf(p, l.Node); b != nil && b.Active && !b.DiskFull {
			limit = min(limit, l.Durable)
		}
	})
	return limit
}

// tombstoneMillis returns how long after the cluster time a tombstone may be removed. The cluster time
// arrives in heartbeats and so trails the wall clock. That lag is added, so that it does not shorten
// delete.retention.ms. The correction is bounded, because the local clock may be wrong. After the
// clocks have stepped back, the retention counts from the time before the step (at.Peak), to which they may return.
func tombstoneMillis(retentionMillis int64, at Moment) int64 {
	const maxLagMillis = 30_000
	lagMillis := min(max(int64(at.Wall-at.Cluster), 0), maxLagMillis)
	lagMillis = max(lagMillis, int64(at.Peak-at.Cluster))
	return retentionMillis + min(lagMillis, math.MaxInt64-retentionMillis) // saturates
}

// startPass begins a pass over p below the offset limit.
func (c *logCleaner) startPass(p *Partition, limit record.Offset, at Moment, out *Out) {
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
	c.pass = &cleanerPass{partition: p, config: cfg, limit: limit, freeBytes: c.table.spaceOf(p).Free()}
	c.holdsResources = true
	c.dir = p.dir
	c.step(plan, at, out)
}

// step submits the next step of the pass. plan is nil except in the first.
func (c *logCleaner) step(plan *storage.CompactionPlan, at Moment, out *Out) {
	c.pass.stepAt = at.Now
	c.submit(job.Compact{Log: c.pass.partition.logID(), Plan: plan}, out)
}

// jobDone takes the result of one of the cleaner's jobs.
func (c *logCleaner) jobDone(res job.Result, at Moment, out *Out) {
	c.jobInFlight = false
	c.wakeAt = max(c.wakeAt, at.Now)
	switch res.Job.(type) {
	case job.StopCompaction:
		return
	case job.Swap:
		c.updateView(c.pass.partition, res)
		// The log's size has changed, which invalidates a running search for expired records.
		c.table.partialRetention.cancel(c.pass.partition)
		c.pass.outputBytes = 0
	case job.Compact:
		c.recordProgress(res.Progress, at)
		c.pass.done = res.Progress.Done
	}
	if res.Err != nil {
		c.failPass(res.Err, at, out)
		return
	}
	c.checkPass(at, out)
	// Unless a swap is needed, the next step is left to wake, which honours the throttle.
	switch {
	case c.pass == nil: // it was abandoned
	case res.Progress.Swap:
		c.submit(job.Swap{Log: c.pass.partition.logID()}, out)
	case c.pass.done:
		c.finishPass(out)
	}
}

// roll seals the active segment of p.
func (c *logCleaner) roll(p *Partition, out *Out) {
	c.rolling = append(c.rolling, p)
	c.table.submit(p, job.Roll{Log: p.logID()}, out)
}

// rollDone takes the result of a job.Roll.
func (c *logCleaner) rollDone(res job.Result, at Moment) {
	// The results of one directory arrive in order, so this one is for its oldest outstanding roll.
	i := slices.IndexFunc(c.rolling, func(p *Partition) bool { return p.dir == res.Dir })
	c.updateView(c.rolling[i], res)
	c.rolling = slices.Delete(c.rolling, i, i+1)
	c.wakeAt = max(c.wakeAt, at.Now)
}

// updateView takes the view of the log that a roll or a swap has left, unless p has been closed meanwhile.
func (c *logCleaner) updateView(p *Partition, res job.Result) {
	if res.Err == nil && c.table.stillOpen(p) {
		p.view = res.View
	}
}

// recordProgress counts the I/O of a step and delays the next one to honour the throttle.
func (c *logCleaner) recordProgress(progress storage.CompactionProgress, at Moment) {
	t := c.table
	t.Stats.CleanerReadBytes += progress.ReadBytes
	t.Stats.CleanerWrittenBytes += progress.WrittenBytes
	c.pass.outputBytes += progress.WrittenBytes
	// The size of a step's output is known only afterwards, so it is counted as submitted and completed at once.
	t.dirs[c.dir].Space.WriteSubmitted(progress.WrittenBytes)
	t.dirs[c.dir].Space.WriteCompleted(progress.WrittenBytes, at.Now)
	micros := (progress.ReadBytes + progress.WrittenBytes) * 1_000_000 / c.bytesPerSecond
	c.wakeAt = max(at.Now, c.pass.stepAt.Add(time.Duration(micros)*time.Microsecond))
}

// finishPass ends a completed pass. If the log is not yet clean up to the pass's limit, the next scan is brought
// forward.
func (c *logCleaner) finishPass(out *Out) {
	p := c.pass.partition
	clean := p.view.Compaction().Clean // compaction is complete below this offset
	if clean < c.pass.limit {
		assert.Reached("partition: compaction needs another pass")
		c.scanAt = min(c.scanAt, c.wakeAt)
	}
	c.pass = nil
	c.table.Stats.Compactions++
	out.Lines = append(out.Lines, Line{Level: slog.LevelDebug, Text: "log compacted",
		Attrs: append(p.attrs(), slog.Int64("offset", int64(clean)), slog.Int64("bytes", p.view.Size()))})
}

// failPass ends the pass. The next scan tries the log again. It is not counted as a failure if the log was
// truncated, deleted or closed during the pass.
func (c *logCleaner) failPass(err error, at Moment, out *Out) {
	t, p := c.table, c.pass.partition
	c.pass = nil
	if errors.Is(err, storage.ErrGone) || !t.stillOpen(p) {
		return
	}
	t.Stats.CompactionFailures++
	out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "compaction failed",
		Attrs: append(p.attrs(), slog.String("err", err.Error()))})
	t.readFailed(p, err, at, out) // starts a repair if the cause is corruption
}
