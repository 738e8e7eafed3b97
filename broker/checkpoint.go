package broker

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// checkpoint is the schedule of checkpoints, which shorten the journal and remove
// the files of deleted segments.
type checkpoint struct {
	bytes, appends int64 // since the last one began
	lastSize       int64
	forced         bool // one is due however little was appended
	running        bool
	upgraded       bool          // the store was told to use the newest format
	retryAt        clock.Instant // after one that found no space
	freeAt         clock.Instant // when deleted segments must be removed
	covers         []storage.LogID
}

const (
	// checkpointRetry is the pause after a checkpoint or a deletion that found no
	// space, in nanoseconds.
	checkpointRetry = 1_000_000_000
	// journalShare keeps a journal file below this fraction of a small disk.
	journalShare = 32
	// journalPadding is the most that an append takes in the journal beyond its bytes.
	journalPadding = 512
	maxDeleteDelay = 24 * time.Hour
)

func (c *checkpoint) wake(now clock.Instant) {
	if now >= c.retryAt {
		c.retryAt, c.forced = clock.Never, true
	}
	if now >= c.freeAt {
		c.freeAt, c.forced = clock.Never, true
	}
}

// checkpointDue reports whether a checkpoint should begin. Appends trigger one only
// once they outweigh the last checkpoint, which bounds write amplification.
func (n *Node) checkpointDue() bool {
	c := &n.checkpoint
	if c.running || c.retryAt != clock.Never {
		return false
	}
	disk, journal := n.table.Disk(), c.bytes+c.appends*journalPadding
	return c.forced || disk.Low && c.freeAt != clock.Never ||
		c.bytes >= max(n.cfg.CheckpointBytes, c.lastSize) ||
		disk.TotalBytes > 0 && journal > max(disk.TotalBytes/journalShare, c.lastSize)
}

func (n *Node) beginCheckpoint() {
	c := &n.checkpoint
	c.running, c.forced, c.bytes, c.appends, c.freeAt = true, false, 0, 0, clock.Never
	n.env.Disk.Submit(job.BeginCheckpoint{Snapshots: n.snapshots()})
}

// freeSpace schedules the checkpoint that removes a log's deleted segments. A full
// disk does not wait. Kafka: file.delete.delay.ms.
func (n *Node) freeSpace(id storage.LogID) {
	delay, ok := n.table.FileDeleteDelay(id)
	if !ok {
		delay = time.Duration(min(n.cluster.broker.Int("log.segment.delete.delay.ms"), maxDeleteDelay.Milliseconds())) * time.Millisecond
	}
	if n.full {
		delay = 0
	}
	n.checkpoint.freeAt = min(n.checkpoint.freeAt, n.env.Clock.Now().Add(min(delay, maxDeleteDelay)))
}

// snapshots takes the producer states for a checkpoint and remembers their logs.
// Once the feature level allows it, it first switches the store's format.
func (n *Node) snapshots() []storage.Snapshot {
	c := &n.checkpoint
	if !c.upgraded && n.cluster.image().FeatureLevel() >= metadata.LevelCleanup {
		c.upgraded = true
		n.env.Disk.Submit(job.Upgrade{})
	}
	n.table.DateProducers(n.moment())
	snaps := n.table.Snapshots()
	c.covers = c.covers[:0]
	for _, s := range snaps {
		c.covers = append(c.covers, s.Log)
	}
	return snaps
}

// checkpointFailed schedules a retry. The journal keeps growing meanwhile.
func (n *Node) checkpointFailed() {
	assert.Reached("broker: no space for a checkpoint")
	n.noteSpace(storage.ErrNoSpace)
	n.checkpoint.running = false
	n.checkpoint.retryAt = n.env.Clock.Now() + checkpointRetry
	n.table.Touch(n.checkpoint.covers)
}
