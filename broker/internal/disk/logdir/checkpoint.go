package logdir

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

const (
	// noSpaceRetry is the pause after a checkpoint or a deletion that found no space.
	noSpaceRetry = time.Second
	// A checkpoint is due once the journal exceeds 1/journalShare of the disk, which matters on small
	// disks.
	journalShare = 32
	// journalPadding is the most that an append takes in the journal beyond its bytes.
	journalPadding = 512
	maxDeleteDelay = 24 * time.Hour

	// The interval is the number of appended bytes between checkpoints. maxStretch is the largest factor
	// by which it grows when checkpoints are expensive, or replay is cheap.
	maxStretch = 8
	// The interval is multiplied by the number of changed logs over logsPerInterval, or by the size of
	// the last checkpoint over checkpointBytesPerInterval, whichever is larger.
	logsPerInterval            = 64
	checkpointBytesPerInterval = 8 << 20
	// largeBatchBytes is the size from which a batch without a copy in the journal is cheap to
	// replay. Only its header is read or, if it was not synced, it is rewritten sequentially.
	largeBatchBytes = 128 << 10
)

// checkpointer schedules and runs the checkpoints of a directory. The journal is the write-ahead log that
// the directory's partition logs share, and that recovery replays. A checkpoint makes the state of the logs
// durable, which shortens the journal, and removes the files of deleted segments. It consists of two jobs,
// BeginCheckpoint and FinishCheckpoint. At most one checkpoint runs at a time.
type checkpointer struct {
	dir           *Dir
	intervalBytes int64 // Config.CheckpointBytes

	bytes, appends int64 // since the last checkpoint began
	replayBytes    int64 // bytes, weighted by their cost in a replay
	lastSize       int64 // of the last checkpoint, in bytes
	forced         bool  // a checkpoint is due however little was appended
	running        bool
	level          metadata.FeatureLevel // zero until the node has opened its partitions
	upgraded       bool                  // the store was told to use the newest format
	retryAt        clock.Instant         // of a checkpoint that failed for lack of space, or clock.Never
	freeAt         clock.Instant         // when the files of deleted segments must be removed, or clock.Never
	covers         []storage.LogID       // logs whose producer state is in the running checkpoint
	begun, durable int64                 // the numbers of the last checkpoint that began, and of the last that finished
}

// observeLevel forces a checkpoint when the feature level is raised. An older release
// then rejects the data directory by its format version, with a clear error.
func (c *checkpointer) observeLevel(level metadata.FeatureLevel) {
	if c.level != 0 && level > c.level {
		c.forced = true
	}
	c.level = level
}

// appended counts an append toward the next checkpoint. A large batch that has no copy in the journal is
// cheap to replay, so it adds only 1/maxStretch of its size to replayBytes. A large batch has no such copy
// if its write is synced (not PageCache), or has SkipJournal set.
func (c *checkpointer) appended(w *storage.Write) {
	c.appends++
	for _, b := range w.Batches {
		n := int64(len(b))
		if c.bytes += n; n >= largeBatchBytes && (!w.PageCache || w.SkipJournal) {
			n /= maxStretch
		}
		c.replayBytes += n
	}
}

// intervalOver reports whether enough was appended for a checkpoint of changedLogs logs, each of which
// costs a sync. The appended bytes must be at least the size of the last checkpoint. In addition, either
// replayBytes must have reached the interval, stretched for an expensive checkpoint, or the plain bytes
// must have reached maxStretch intervals.
func (c *checkpointer) intervalOver(changedLogs int) bool {
	stretch := max(int64(changedLogs/logsPerInterval), c.lastSize/checkpointBytesPerInterval, 1)
	return c.bytes >= c.lastSize && (c.replayBytes/stretch >= c.intervalBytes || c.bytes/maxStretch >= c.intervalBytes)
}

func (c *checkpointer) nextWake() clock.Instant { return min(c.retryAt, c.freeAt) }

func (c *checkpointer) wake(now clock.Instant) {
	if now >= c.retryAt {
		c.retryAt, c.forced = clock.Never, true
	}
	if now >= c.freeAt {
		c.freeAt, c.forced = clock.Never, true
	}
}

// due reports whether a checkpoint should begin. Appends trigger one only
// once they outweigh the last checkpoint, which bounds write amplification.
func (c *checkpointer) due() bool {
	if c.running || c.retryAt != clock.Never {
		return false
	}
	space, journal := &c.dir.Space, c.bytes+c.appends*journalPadding
	// A checkpoint is due if it is forced, if space is low and the files of deleted segments await removal,
	// if the interval is over, or if the journal has outgrown both its share of the disk and the last
	// checkpoint.
	return c.forced || space.Low() && c.freeAt != clock.Never ||
		c.intervalOver(c.dir.Logs.Changed()) ||
		space.Total() > 0 && journal > max(space.Total()/journalShare, c.lastSize)
}

// begin submits the first job of a checkpoint, and resets the counters that lead to the next.
func (c *checkpointer) begin(level metadata.FeatureLevel, at component.Moment) {
	c.running, c.forced, c.freeAt = true, false, clock.Never
	c.bytes, c.appends, c.replayBytes = 0, 0, 0
	c.begun++
	c.dir.Submit(job.BeginCheckpoint{Snapshots: c.snapshots(level, at)})
}

// segmentsDeleted schedules the checkpoint that removes the files of a log's deleted segments: after
// file.delete.delay.ms, or at once if the disk is full.
func (c *checkpointer) segmentsDeleted(id storage.LogID, now clock.Instant) {
	delay := c.dir.Logs.FileDeleteDelay(id)
	if c.dir.outOfSpace {
		delay = 0
	}
	c.freeAt = min(c.freeAt, now.Add(min(delay, maxDeleteDelay)))
}

// snapshots returns the producer state of each log that has changed since the last checkpoint, and
// remembers those logs in c.covers. The first time that the feature level allows it, it also submits the
// job that switches the store to the newest checkpoint format.
func (c *checkpointer) snapshots(level metadata.FeatureLevel, at component.Moment) []storage.Snapshot {
	if !c.upgraded && level >= metadata.LevelCleanup {
		c.upgraded = true
		c.dir.Submit(job.Upgrade{})
	}
	snaps := c.dir.Logs.Snapshots(at)
	c.covers = c.covers[:0]
	for _, s := range snaps {
		c.covers = append(c.covers, s.Log)
	}
	return snaps
}

// done takes the result of either job of a checkpoint, and submits the second after the first. An error
// here is a lack of space, since Dir.Done does not pass on fatal ones. done then schedules a retry; the
// journal keeps growing meanwhile.
func (c *checkpointer) done(res job.Result, now clock.Instant) {
	switch _, begun := res.Job.(job.BeginCheckpoint); {
	case res.Err != nil:
		assert.Reached("broker: no space for a checkpoint")
		c.running, c.retryAt = false, now.Add(noSpaceRetry)
		// Mark the logs as changed again, so that the retry includes their snapshots.
		c.dir.Logs.Touch(c.covers)
	case begun:
		c.lastSize = res.Bytes
		c.dir.Submit(job.FinishCheckpoint{})
	default:
		c.running, c.durable = false, c.begun
	}
}
