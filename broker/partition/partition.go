package partition

import (
	"log/slog"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Topic describes a topic to the Table, which holds all replicas of this broker.
type Topic struct {
	ID     metadata.TopicID
	Name   string
	Config metadata.TopicConfig
}

// topic is a Topic with its local replicas.
type topic struct {
	Topic
	partitions []*Partition // by index; nil where this node has no replica
	openCount  int          // how many are not nil
	traffic    telemetry.Traffic

	// The partitions that leader.replication.throttled.replicas and its follower counterpart list for this
	// broker.
	leaderThrottled, followerThrottled throttledSet
	inTrash                            bool // hidden from clients
}

// A Partition is this broker's replica of one partition. It combines three parts:
//
//   - replica is the replication state: the role, the offsets and the ISR.
//   - producers is the state of the idempotent and transactional producers.
//   - view is an immutable view of the log's files, as of the last job result. Reads use it.
//
// replica and producers include appends that are still in flight, so they may be ahead of view.
type Partition struct {
	topic                *topic
	replica              replica.Replica
	producers            producer.State
	view                 storage.View
	offlineErr           error         // why the partition is not served, or nil
	rare                 *rareState    // nil in most partitions
	watch                session.Watch // the fetch session entries for this partition
	leaderLogStart       record.Offset // log start offset last reported by a leader
	wakeAt               clock.Instant // deadline in isrManager.timers, or clock.Never
	index                int32
	underReplicatedIndex int32   // position in isrManager.underReplicated, or -1
	dirty                bool    // changed since the last checkpoint began
	isFetching           bool    // the broker's fetcher is copying it from a leader
	uncleanLeader        bool    // it has won an unclean election, and is still recovering (KIP-704)
	outsideISRAndELR     bool    // neither leader nor in the ISR or ELR, so its log may be discarded
	truncating           bool    // a truncation is outstanding, or a reset, which discards the whole log
	dir                  job.Dir // the data directory that holds the log

	leaderISRSize int16 // the ISR size in the last assignment, for metrics; 0 if another node leads
	appendedBytes int64 // since the partition was opened
}

// rareState holds the fields that most partitions never need. It is allocated on first use, which keeps an
// idle partition small.
type rareState struct {
	fetchAfterReset   *deferredFetch       // a fetch response to append once the log has been reset
	retained          *retainedRange       // committed records that the leader lacks, or nil
	confirmations     *leaderConfirmations // confirmations by other replicas that this broker leads; see confirm.go
	pendingCompaction storage.Compaction   // compaction state once the appends in flight are done
	unflushedRecords  int64                // records appended since flush.messages was last reached
	backlogEnd        record.Offset        // a rebalance throttles this new replica below this offset; see throttle.go
	copies            []*replicaCopy       // transfers to the replicas that a reassignment adds; see copy_pacer.go

	// These fields serve tiered storage.
	remote               *metadata.RemoteLog // the list of uploaded objects, or nil
	startedIn            *record.LeaderEpoch // the epoch whose leader told this follower where to start its log, or nil
	producerReadFailures int                 // failed reads of producer state from the object store; see leaderResets
	hold                 leaderHold          // see leaderResets
	rescuedIn            *record.LeaderEpoch // the last epoch in which the replica has considered a tier.Manager.Rescue, or nil
	rescuing             bool                // that rescue is running
	tierCheckBytes       int64               // appendedBytes at which the tier manager next checks the partition

	queuedMove *move // the move to another data directory that waits in mover.queue, or nil

	corruption  *corruption // nil unless the log is corrupt or suspected to be
	falseAlarms int         // read failures in a row for which no corruption was found

	// After compaction ran out of space, it waits for this time or this much free space.
	compactAfter     clock.Instant
	compactFreeBytes int64
}

// ensureRare returns the partition's rareState, and allocates it if necessary.
func (p *Partition) ensureRare() *rareState {
	if p.rare == nil {
		p.rare = &rareState{}
	}
	return p.rare
}

// logID returns the id of the partition's log.
func (p *Partition) logID() storage.LogID {
	return storage.LogID{Topic: p.topic.ID, Partition: p.index}
}

// attrs identifies the partition in a log message.
func (p *Partition) attrs() []slog.Attr {
	return []slog.Attr{slog.String("topic", p.topic.Name), slog.Int("partition", int(p.index))}
}

// observedState is the part of a replica's state that delayed fetches depend on.
type observedState struct {
	visibleEnd           record.Offset // followers may fetch below this offset, even before the sync
	logEnd               record.Offset
	highWatermark        record.Offset
	leaderEpoch          record.LeaderEpoch
	activeLeader         bool
	inSync               bool
	highWatermarkCurrent bool                    // the high watermark covers all earlier leader epochs
	partitionEpoch       metadata.PartitionEpoch // changes with the leader, the ISR and the ELR
}

// observeState captures the state before a change to the replica, so that Table.applyReplicaOutput can compare.
func (p *Partition) observeState() observedState {
	r := &p.replica
	return observedState{
		visibleEnd:           r.VisibleEnd(),
		logEnd:               r.LogEnd(),
		highWatermark:        r.HighWatermark(),
		leaderEpoch:          r.Epoch(),
		activeLeader:         r.IsActiveLeader(),
		inSync:               r.InSync(),
		highWatermarkCurrent: r.HighWatermarkCurrent(),
		partitionEpoch:       r.PartitionEpoch(),
	}
}
