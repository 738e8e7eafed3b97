package replication

import (
	"sort"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// replicaState is what the checker has observed of one replica.
type replicaState struct {
	node  *nodeState
	id    storage.LogID
	topic string   // "" until its first status
	dir   job.Dir  // holds the log
	log   logModel // the batches that its disk must hold

	last    lastStatus
	process processState
	pending pendingJobs
	commit  commitState
	loss    lossState
	move    moveHistory

	watermark watermarkState
}

// lastStatus is the part of a replica's last checked status with which the next one is compared.
type lastStatus struct {
	logStart      record.Offset
	highWatermark record.Offset
	logEnd        record.Offset // including appends in flight
	epoch         record.LeaderEpoch
	producerHash  uint64        // of the producer state
	hashedAt      record.Offset // the log end at which producerHash was computed; -1 if that is outdated
}

// contradicts reports whether the live producer state had another hash at the log end offset end.
func (s *lastStatus) contradicts(hash uint64, end record.Offset) bool {
	return end == s.hashedAt && end > 0 && hash != s.producerHash
}

// processState is the part of a replica's state that ends with its process.
type processState struct {
	seenOpen        bool // the process has shown a status
	isLeader        bool
	settled         bool // it leads, and its high watermark covers the earlier epochs
	wasTruncated    bool
	corrupt         bool           // the node reports the log as corrupt
	foundCorruption string         // corruption that a job has reported, until a repair begins
	outstandingJobs int            // jobs that have no final result yet
	imported        *importedLog   // the finished copy in another directory during a move, or nil
	heldAppends     []appendTime   // accepted during a move, and not submitted yet
	unsaved         unsavedState   // its high watermark and producer state
	rolledAt        record.Offset  // the log end after the last Roll job
	finalGapEnd     record.Offset  // the limit of the last Read job that found only an empty batch
	groupsCheckedAt record.Offset  // for __consumer_offsets, the log end when CheckGroups last checked it
	lastWatermark   *record.Offset // the last one that it has submitted for saving, or nil
	evidence        epochEvidence  // kept only with a DecisionChecker
	sync            syncEvidence   // likewise

	purge             purgeBounds
	exportedWatermark watermarkState // the source's, when the last move exported the log
}

// pendingJobs are the submitted jobs that may already have removed bytes of a log. Their results resolve them, or else
// the next recovery.
type pendingJobs struct {
	truncations []truncation
	splits      int
	deleting    bool
	// deletionFailed means that the model still holds the records of a removed replica, for lack of space to delete them.
	deletionFailed bool
}

func (p *pendingJobs) any() bool { return len(p.truncations) > 0 || p.splits > 0 || p.deleting }

// commitState relates a replica to its partition's committed batches.
type commitState struct {
	era              int           // the era that it is compared with, as an index in partitionModel.eras
	mayTruncateAgain bool          // it truncated in that era and has not learned the high watermark since
	maxHighWatermark record.Offset // the highest over all processes; recovery must reach it
}

// lossState is what faults have taken from a replica.
type lossState struct {
	tailLost         bool                    // by a power loss, until it has all committed records again
	mayLackCommitted bool                    // its files were altered, until it has all committed records again
	modelInvalid     bool                    // its files were altered, until the model is rebuilt
	corruptAtExit    bool                    // it was corrupt when the last process exited, until recovery
	corruptionEpoch  metadata.PartitionEpoch // at which it last reported corruption, or -1
	// salvaged is what recovery has found of a log that awaits its journal. mayBeRestored is set once the node uses that
	// instead, until the change is known to be durable.
	salvaged      *storage.RecoveredLog
	mayBeRestored bool
	// tailUnknown says that the log has awaited its journal after a power loss, so the model never saw what that took.
	// Like tailLost, it ends once the replica has all committed records again.
	tailUnknown bool
}

// moveHistory describes a replica's moves between directories, which may delay a decision of retention.
type moveHistory struct {
	completed bool                  // at some time
	config    *metadata.TopicConfig // at the last move, until the next RaiseStart job
	// releasesJobs is true in the step that ends a move, which submits the jobs that the move held back.
	releasesJobs bool
}

// truncation is a Truncate or Reset job, with the leader epoch in which it was submitted.
type truncation struct {
	job        job.Job
	epoch      record.LeaderEpoch
	wasCorrupt bool // the log was corrupt at that time
}

// importedLog is the complete copy of a log that is moving.
type importedLog struct {
	dir  job.Dir
	view storage.View
}

// name returns the partition's name as clients know it.
func (l *replicaState) name() history.Partition {
	return history.Partition{Topic: l.topic, Index: l.id.Partition}
}

func (l *replicaState) scope() exempt.Scope {
	return exempt.Scope{Node: l.node.id, Partition: l.name()}
}

// hasCommitted reports whether a replica has all of an era's committed records below an offset, except
// those it has deleted. The offset may be inside a batch, if it is a high watermark that came from a log
// start offset. It is then rounded down, because chain hashes exist only between batches.
func (l *replicaState) hasCommitted(e *era, offset record.Offset) bool {
	i := sort.Search(len(e.committed), func(i int) bool { return e.committed[i].id.next >= offset })
	if i < len(e.committed) && e.committed[i].id.next > offset {
		offset = e.committed[i].base
	}
	offset = max(offset, l.log.firstBatchOffset())
	return chainAt(l.log.entries, l.log.chainBeforeFirst, offset) == chainAt(e.committed, 0, offset)
}

// enterEra moves a replica to the era of a leader epoch, once it leads or agrees with its leader. The new
// era may lack the committed records from end on, so the replica's high watermark is lowered to end.
//
// Within one era the high watermark is normally lowered only once. But a follower may need several
// truncations to find where its log diverges. A truncation therefore passes mayTruncateAgain, which lets
// the next call for the same era lower it again.
func (l *replicaState) enterEra(model *partitionModel, epoch record.LeaderEpoch, end record.Offset, mayTruncateAgain bool) {
	i := model.eraOf(epoch)
	if i > l.commit.era || i == l.commit.era && l.commit.mayTruncateAgain {
		l.commit.era = i
		l.commit.mayTruncateAgain = mayTruncateAgain
		l.lowerHighWatermark(end)
	}
}

func (l *replicaState) lowerHighWatermark(end record.Offset) {
	l.last.highWatermark, l.commit.maxHighWatermark = min(l.last.highWatermark, end), min(l.commit.maxHighWatermark, end)
	l.watermark.durable = min(l.watermark.durable, end)
}

// finishTruncation returns the epoch of the oldest pending truncation, and removes it unless
// its result is in doubt.
func (l *replicaState) finishTruncation(inDoubt bool) record.LeaderEpoch {
	epoch := l.pending.truncations[0].epoch
	if !inDoubt {
		l.pending.truncations = l.pending.truncations[1:]
	}
	return epoch
}

// applyDeletion clears the model of a deleted log. Appends in flight belong to its successor.
func (l *replicaState) applyDeletion() {
	l.log = logModel{inFlight: l.log.inFlight, compacted: l.log.compacted && len(l.log.inFlight) > 0}
	l.commit.maxHighWatermark, l.watermark = 0, watermarkState{}
	l.last.hashedAt = -1
	l.pending.deleting, l.pending.deletionFailed = false, false
}
