package logdir

// This file decides when a directory takes a checkpoint, and runs it.
//
// After a crash, recovery replays the journal from the last checkpoint. A checkpoint therefore shortens the
// next recovery and frees journal space. It also removes the files of deleted segments. But it costs a sync
// for every log that has changed, and it writes a file with the state of the logs.
//
// The main trigger is the number of bytes appended since the last checkpoint. The threshold, called the
// interval, is Config.CheckpointBytes. It grows, by at most maxIntervalFactor, if a checkpoint would be
// expensive or if the appends are cheap to replay. isDue lists the other triggers.
//
// Appends continue during a checkpoint, and could outrun it and so lengthen the next recovery, which writes every
// replayed batch again unless it is large and was synced. The rewrite limit bounds the bytes of such batches. Once they
// reach it, further appends wait for the running checkpoint; see isBehind.
//
// A checkpoint may keep the files of deleted segments for reuse, which means that new segments overwrite them. A later
// checkpoint releases them when they are too old or too large; see reuse.go.

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

const (
	// noSpaceRetryDelay is the pause after a checkpoint or a deletion that found no space.
	noSpaceRetryDelay = time.Second
	// A checkpoint is due once the journal exceeds 1/journalDiskFraction of the disk, which matters on small
	// disks.
	journalDiskFraction = 32
	// journalVolumeFraction is the same for a directory's share of a journal volume.
	journalVolumeFraction = 8
	// journalPadding is the most that an append takes in the journal beyond its bytes.
	journalPadding = 512
	maxDeleteDelay = 24 * time.Hour

	// maxIntervalFactor is the largest factor by which the interval grows. It has three uses:
	//   - A checkpoint is due after that many intervals, however many logs have changed (intervalReached).
	//   - A batch that is cheap to replay counts as its size divided by this factor, so that such batches alone cause a
	//     checkpoint after that many intervals (countAppend).
	//   - The rewrite limit is at least that many intervals (isBehind).
	maxIntervalFactor = 8
	// A checkpoint counts as expensive if many logs have changed, or if the last one was large. The interval
	// is multiplied by the number of changed logs divided by logsPerInterval, or by the size of the last
	// checkpoint divided by checkpointBytesPerInterval, whichever is larger.
	logsPerInterval            = 64
	checkpointBytesPerInterval = 8 << 20
	// The rewrite limit is maxIntervalFactor intervals, or one for every logsPerRewriteInterval changed logs if that is
	// more. A checkpoint syncs each of those logs, which takes time however little it has received.
	logsPerRewriteInterval = 256
	// largeBatchBytes is the size from which a batch without a copy in the journal is cheap to
	// replay. Only its header is read or, if it was not synced, it is rewritten sequentially.
	largeBatchBytes = 128 << 10
	// sequentialFactor divides what such a batch counts toward the rewrite limit if it was not synced. The page cache
	// can then absorb a burst, as it does for Kafka, while the checkpoint writes at the speed of the disk.
	sequentialFactor = 4
	// Once a full checkpoint reaches 1/incrementalIntervalFraction of the interval, the store keeps it as a base
	// (MinBaseBytes). The following ones may then be incremental: they hold only the logs changed since the base.
	incrementalIntervalFraction = 256
)

// checkpointer schedules and runs the checkpoints of a directory, one at a time. A checkpoint consists of two
// jobs, BeginCheckpoint and FinishCheckpoint.
type checkpointer struct {
	dir           *Dir
	intervalBytes int64 // Config.CheckpointBytes

	// These count the appends since the last checkpoint began. countAppend shows what each batch adds.
	appendedBytes, appendCount int64 // all appends, in full
	replayCostBytes            int64 // weighted by the cost of replay; compared with the interval, to begin a checkpoint
	rewriteBytes               int64 // what recovery would write again; compared with the rewrite limit, to hold appends

	lastSize               int64 // the bytes of the last checkpoint that was encoded
	forced                 bool  // a checkpoint is due however little was appended
	running                bool
	retryAt                clock.Instant       // of a checkpoint that failed for lack of space, or clock.Never
	removeFilesAt          clock.Instant       // when the files of deleted segments must be removed, or clock.Never
	includedLogs           []storage.LogID     // logs whose producer state is in the running checkpoint
	lastBegun, lastDurable int64               // the numbers of the last checkpoint that began, and of the last that finished
	kept                   storage.ReuseStatus // the deleted data that the last checkpoint has kept for reuse
}

// countAppend counts an append toward the next checkpoint. A batch of n bytes always adds n to appendedBytes. The rest
// depends on its size and on whether its write is synced, which it is unless PageCache is set:
//
//	batch                         in the journal  replayCostBytes      rewriteBytes
//	below largeBatchBytes         usually         n                    n
//	large, synced                 no              n/maxIntervalFactor  0
//	large, unsynced               yes             n                    n
//	large, unsynced, SkipJournal  no              n/maxIntervalFactor  n/sequentialFactor
func (c *checkpointer) countAppend(w *storage.Write) {
	c.appendCount++
	for _, b := range w.Batches {
		n := int64(len(b))
		c.appendedBytes += n
		if cheapToReplay := n >= largeBatchBytes && (!w.PageCache || w.SkipJournal); !cheapToReplay {
			c.replayCostBytes += n
			c.rewriteBytes += n
			continue
		}
		c.replayCostBytes += n / maxIntervalFactor
		if w.PageCache {
			c.rewriteBytes += n / sequentialFactor
		}
	}
}

// intervalReached reports whether enough has been appended for a checkpoint.
func (c *checkpointer) intervalReached(changedLogs int) bool {
	// An expensive checkpoint is taken less often: after costFactor intervals instead of one.
	costFactor := max(int64(changedLogs/logsPerInterval), c.lastSize/checkpointBytesPerInterval, 1)
	// Checkpoints should not write more bytes than the appends between them.
	if c.appendedBytes < c.lastSize {
		return false
	}
	// The second condition caps the wait at maxIntervalFactor intervals, however high costFactor is.
	return c.replayCostBytes/costFactor >= c.intervalBytes || c.appendedBytes/maxIntervalFactor >= c.intervalBytes
}

// isBehind reports whether the appends since the running checkpoint began have reached the rewrite limit. Dir.Submit
// then holds back further appends. The limit is never below lastSize, the size of a checkpoint, because intervalReached
// lets that many bytes accumulate between two checkpoints anyway.
func (c *checkpointer) isBehind() bool {
	intervals := max(maxIntervalFactor, int64(len(c.includedLogs)/logsPerRewriteInterval))
	return c.running && c.rewriteBytes/intervals >= c.intervalBytes && c.rewriteBytes >= c.lastSize
}

func (c *checkpointer) nextWake() clock.Instant {
	return min(c.retryAt, c.removeFilesAt, c.reuseExpiry())
}

func (c *checkpointer) wake(now clock.Instant) {
	if now >= c.retryAt {
		c.retryAt = clock.Never
		c.forced = true
	}
	if now >= c.removeFilesAt {
		c.removeFilesAt = clock.Never
		c.forced = true
	}
	if now >= c.reuseExpiry() {
		c.forced = true
	}
}

// isDue reports whether a checkpoint should begin. Any of these is a reason:
//   - A checkpoint has been forced.
//   - Space is low, and the files of deleted segments await removal.
//   - The deleted data that is kept for reuse takes too much of the free space.
//   - The interval has been reached.
//   - The journal has outgrown both its share of the disk and the size of the last checkpoint.
func (c *checkpointer) isDue() bool {
	if c.running || c.retryAt != clock.Never {
		return false
	}
	space := &c.dir.Space
	filesAwaitRemoval := c.removeFilesAt != clock.Never
	switch {
	case c.forced,
		space.Low() && filesAwaitRemoval,
		c.keepsTooMuch(),
		c.intervalReached(c.dir.Logs.ChangedCount()):
		return true
	}
	journalBytes := c.appendedBytes + c.appendCount*journalPadding
	if volumeBytes := space.Journal().Total; volumeBytes > 0 { // all directories share it, and it holds no checkpoint
		return journalBytes > volumeBytes/int64(len(c.dir.set.All))/journalVolumeFraction
	}
	return space.Total() > 0 && journalBytes > max(space.Total()/journalDiskFraction, c.lastSize)
}

// begin submits the first job of a checkpoint, and resets the counters that lead to the next.
func (c *checkpointer) begin(at component.EventTime) {
	c.running = true
	c.forced = false
	c.removeFilesAt = clock.Never
	c.appendedBytes, c.appendCount, c.replayCostBytes, c.rewriteBytes = 0, 0, 0, 0
	c.lastBegun++
	snapshots := c.collectSnapshots(at)
	options := storage.CheckpointOptions{MinBaseBytes: max(c.intervalBytes/incrementalIntervalFraction, 1), Reuse: c.dir.reusePolicy(at.Now)}
	c.dir.Submit(job.BeginCheckpoint{Snapshots: snapshots, Options: options})
}

// segmentsDeleted schedules the checkpoint that removes the files of a log's deleted segments: after
// file.delete.delay.ms, or at once if the disk is full.
func (c *checkpointer) segmentsDeleted(id storage.LogID, now clock.Instant) {
	delay := c.dir.Logs.FileDeleteDelay(id)
	if c.dir.outOfSpace {
		delay = 0
	}
	c.removeFilesAt = min(c.removeFilesAt, now.Add(min(delay, maxDeleteDelay)))
}

// collectSnapshots returns the producer state of each log that has changed since the last checkpoint, and
// remembers those logs in c.includedLogs.
func (c *checkpointer) collectSnapshots(at component.EventTime) []storage.Snapshot {
	snaps := c.dir.Logs.Snapshots(at)
	c.includedLogs = c.includedLogs[:0]
	for _, s := range snaps {
		c.includedLogs = append(c.includedLogs, s.Log)
	}
	return snaps
}

// handleResult takes the result of either job of a checkpoint, and submits the second after the first. An error
// here is a lack of space, since Dir.JobDone does not pass on fatal ones. A retry is then scheduled; the
// journal keeps growing meanwhile.
func (c *checkpointer) handleResult(res job.Result, now clock.Instant) {
	_, isFirstJob := res.Job.(job.BeginCheckpoint)
	c.kept = res.Reuse
	switch {
	case res.Err != nil:
		assert.Reached("broker: no space for a checkpoint")
		c.running = false
		c.retryAt = now.Add(noSpaceRetryDelay)
		// Mark the logs as changed again, so that the retry includes their snapshots.
		c.dir.Logs.MarkChanged(c.includedLogs)
	case isFirstJob:
		c.lastSize = max(c.lastSize, res.Bytes) // the second job adds the producer state
		c.dir.Submit(job.FinishCheckpoint{})
	default:
		c.running = false
		c.lastDurable, c.lastSize = c.lastBegun, res.Bytes
	}
}
