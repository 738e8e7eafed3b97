package partition

import (
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/disk/logdir"
	"github.com/pawlbroker/pawl/broker/internal/registry/schemacheck"
	"github.com/pawlbroker/pawl/broker/internal/tier"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Table holds the partitions of one broker and dispatches events to its components.
type Table struct {
	cfg Config
	catalog

	produces         produceHandler
	recompressor     recompressor    // converts produced batches to their topic's codec
	schemas          schemaValidator // checks produced batches against their registered schemas
	batchJobs        batchJobs       // limits the jobs that convert or check produced batches
	verifier         verifier        // asks the coordinator before a batch opens a transaction (KIP-890)
	fetches          fetchHandler
	listOffsets      listOffsetsHandler
	confirmer        confirmer        // proves leadership for reads that arrive while there is no lease
	local            localIO          // reads and appends for this broker's coordinators
	reader           partitionReader  // decides what a consumer or a follower may read
	writer           partitionWriter  // submits appends and handles their results
	deletions        deletionManager  // raises log start offsets, as for DeleteRecords
	isr              isrManager       // runs the replicas' timers and sends their ISR proposals
	follower         follower         // applies the leaders' fetch responses
	candidacies      candidacies      // reports the logs of leaderless partitions for an election
	throttles        throttles        // limits replication traffic (KIP-73)
	copies           copyPacer        // makes the replicas that a reassignment adds yield to live traffic
	maintenance      maintenance      // runs the periodic work, such as retention
	cleaner          logCleaner       // schedules compaction
	partialRetention partialRetention // applies retention within a log's first segment when space is low
	reclaimer        reclaimer        // splits segments to free their deleted records when space is low
	scrubber         scrubber         // verifies all logs periodically
	repairer         repairer         // repairs corrupt local logs from other replicas
	repairSource     repairSource     // serves the repairs of other replicas
	mover            mover            // moves replicas between data directories (KIP-113)
	disk             diskGuard        // keeps writes out of the reserved disk space
	tier             *tier.Manager    // runs tiered storage
	remoteLookups    remoteLookups    // serves the ListOffsets lookups that may need the object store
	leaderResets     leaderResets     // discards a new leader's log if it contradicts the remote log
	dirs             []*directory     // by job.Dir

	producerIDFloor record.ProducerID // see ProducerIDFloor
	lastTicket      job.Ticket        // the last id given to a job, by which its result is matched

	// AuthorizeFetch, if set, reports whether a client may fetch from a topic now. asReplica
	// means that its request has a replica id.
	AuthorizeFetch func(client wire.RequestContext, topic string, asReplica bool) bool
	// Touched, if set, is called when a replica's state may have changed. It is for checkers.
	Touched func(storage.LogID)
	// LogChanged, if set, is called when the result of LeaderLog may have changed. It must not call the table.
	LogChanged func(storage.LogID)

	Stats    Stats
	counters counters
}

// New returns an empty table. Fetch session ids and the names of objects are drawn from rng.
func New(cfg Config, rng *rand.Rand) *Table {
	t := &Table{cfg: cfg}
	t.SetDirs([]*logdir.Dir{{}})
	t.catalog = catalog{
		topics: map[string]*topic{}, topicsByID: map[metadata.TopicID]*topic{},
		node: replica.Node{Self: metadata.NoNode, MaxLag: cfg.MaxLag, Retry: cfg.Retry},
	}
	t.produces = produceHandler{table: t, sweepAt: clock.Never, firstSequences: firstSequences{early: map[earlyKey]earlyBatch{}}}
	t.recompressor = recompressor{table: t, queues: map[*Partition][]*recompression{}}
	t.schemas = schemaValidator{table: t, resolver: schemacheck.NewResolver(), fetching: map[*schemacheck.Check]*schemaValidation{}}
	t.batchJobs = batchJobs{running: map[job.Ticket]batchJob{}}
	t.verifier = verifier{table: t, byID: map[uint64]*verification{}, byProducer: map[partitionProducer]*verification{}}
	t.fetches = fetchHandler{
		table: t, sessions: session.New(cfg.Sessions, rng), reads: map[job.Ticket]fetchRead{},
		bySession: map[*session.Session]*pendingFetch{}, byPeer: map[metadata.NodeID]*pendingFetch{}, byConn: map[uint64][]*pendingFetch{},
	}
	t.listOffsets = listOffsetsHandler{table: t, lookups: map[job.Ticket]offsetLookup{}}
	t.confirmer = confirmer{table: t, checkAt: clock.Never}
	t.local = localIO{table: t, reads: map[job.Ticket]pendingRead{}}
	t.reader = partitionReader{table: t}
	t.writer = partitionWriter{table: t}
	t.deletions = deletionManager{table: t}
	t.isr = isrManager{table: t}
	t.follower = follower{table: t}
	t.candidacies = candidacies{table: t, reportAt: clock.Never}
	t.throttles = throttles{table: t}
	t.copies = newCopyPacer(t)
	t.maintenance = maintenance{
		table: t, unstable: map[*Partition]bool{},
		expiryInterval: defaultExpiryInterval, retentionAt: clock.Never, expireAt: clock.Never, flushAt: clock.Never,
	}
	t.cleaner = logCleaner{table: t, wakeAt: clock.Never, scanAt: clock.Never}
	t.partialRetention = partialRetention{table: t, searches: map[storage.LogID]expirySearch{}}
	t.reclaimer = reclaimer{table: t}
	t.scrubber = scrubber{table: t}
	t.repairer = repairer{table: t, wakeAt: clock.Never}
	t.repairSource = repairSource{table: t}
	t.mover = mover{table: t, wakeAt: clock.Never}
	t.disk = diskGuard{table: t}
	t.tier = tier.New(t.localLog, rng)
	t.remoteLookups = remoteLookups{table: t, waiting: map[*Partition][]*remoteLookup{}, running: map[job.Ticket]*remoteLookup{}}
	t.leaderResets = leaderResets{table: t}
	return t
}

// Done takes the result of a job that the table submitted, and passes it to the component that waits for it.
func (t *Table) Done(res job.Result, at Moment, out *Out) {
	switch j := res.Job.(type) {
	case job.Append:
		// An early result says that the batches are readable but not synced yet. The final one follows.
		if res.Early {
			t.writer.appendVisible(j, res, at, out)
			return
		}
		t.writer.appendDone(j, res, at, out)
		t.writer.unpinRequest(t.dirs[res.Dir], j, out) // the job no longer needs the Produce request's memory
	case job.Read:
		// Coordinators and fetches both submit reads. readDone reports whether this was a coordinator's.
		if !t.local.readDone(j, res, at, out) {
			t.fetches.readDone(j, res, at, out)
		}
	case job.Lookup:
		if !t.remoteLookups.jobDone(j, res, at, out) {
			t.listOffsets.lookupDone(j, res, at, out)
		}
	case job.Recompress:
		t.batchJobs.jobDone(j.Ticket, res, at, out)
	case job.FindInvalid:
		t.batchJobs.jobDone(j.Ticket, res, at, out)
	case job.CheckSchemas:
		t.batchJobs.jobDone(j.Ticket, res, at, out)
	case job.Truncate:
		t.follower.truncationDone(j.Log, res, at, out)
	case job.Reset:
		t.follower.truncationDone(j.Log, res, at, out)
	case job.RaiseStart:
		t.deletions.jobDone(j, res, at, out)
	case job.Compact, job.Swap, job.StopCompaction:
		t.cleaner.jobDone(res, at, out)
	case job.Roll:
		// The cleaner tracks every segment roll, and the reclaimer may be waiting for one.
		t.cleaner.rollDone(res, at)
		t.reclaimer.rollDone(res, at, out)
	case job.FindExpired:
		t.partialRetention.jobDone(j, res, at, out)
	case job.CopyTail, job.Split:
		t.reclaimer.jobDone(res, at, out)
	case job.Scrub:
		t.scrubber.jobDone(j, res, at, out)
	case job.Inspect:
		// The job served another replica's repair if repairSource knows its ticket, and otherwise a local
		// one.
		if !t.repairSource.jobDone(j.Ticket, res, at, out) {
			t.repairer.attempt.jobDone(res, at, out)
		}
	case job.ReadCopy:
		t.repairSource.jobDone(j.Ticket, res, at, out)
	case job.Patch, job.Rewrite, job.SwapRewrite, job.StopRewrite:
		t.repairer.attempt.jobDone(res, at, out)
	case job.ReadBatches:
		t.mover.jobDone(j.Ticket, res, at, out)
	case job.CopyIn:
		t.mover.jobDone(j.Ticket, res, at, out)
	case job.Export:
		t.mover.jobDone(j.Ticket, res, at, out)
	case job.Import:
		t.mover.jobDone(j.Ticket, res, at, out)
	case job.FinishCheckpoint:
		t.mover.checkpointDone(at, out)
	case job.Space:
		t.disk.measurementDone(res, at, out)
		t.reclaimer.maybeStartStep(at, out) // frees space if the measurement shows that it is low
	}
}

// NextWake returns when Wake must be called, or clock.Never.
func (t *Table) NextWake() clock.Instant {
	return min(t.fetches.deadlines.Next(), t.produces.sweepAt, t.maintenance.nextWake(), t.isr.timers.Next(), t.throttles.nextWake(),
		t.confirmer.nextWake(), t.candidacies.reportAt, t.deletions.nextWake(), t.remoteLookups.deadlines.Next(), t.leaderResets.nextWake(),
		t.copies.nextWake(), t.schemas.resolver.NextWake())
}

// Wake runs the timers that are due.
func (t *Table) Wake(at Moment, out *Out) {
	t.fetches.expire(at.Now, at, out)
	if at.Now >= t.confirmer.nextWake() {
		t.confirmer.wake(at, out)
	}
	t.isr.wakeDue(at, out)
	if at.Now >= t.candidacies.reportAt {
		t.candidacies.report(at.Now, out)
	}
	t.throttles.wake(false, at, out) // false: only the waits that are over
	t.copies.wake(at, out)
	if at.Now >= t.deletions.nextWake() {
		t.deletions.wake(at, out)
	}
	if at.Now >= t.produces.sweepAt {
		t.produces.expire(at, out)
	}
	t.schemas.expire(at.Now, at, out)
	t.remoteLookups.expire(at.Now, at, out)
	if at.Now >= t.leaderResets.nextWake() {
		t.leaderResets.wake(at, out)
	}
	t.maintenance.wake(at, out)
}

// Lease sets the time until which no other broker can take over this one's
// partitions, so that it may serve consumers. clock.Never means no limit.
func (t *Table) Lease(until clock.Instant, at Moment, out *Out) {
	t.leaseEnd = until
	t.confirmer.update(at, out)
	t.fetches.leaseRenewed(at, out)
}

// Drain completes all delayed fetches and stops recompression, retention, compaction and moves.
func (t *Table) Drain(at Moment, out *Out) {
	t.maintenance.stopped = true
	t.mover.stop(out)
	t.recompressor.stop(at, out)
	// These limits treat every waiting request as timed out. Never-1 is the latest real deadline.
	t.confirmer.resumeOrExpire(clock.Never, at, out)
	t.fetches.expire(clock.Never-1, at, out)
	t.schemas.expire(clock.Never-1, at, out)
	t.remoteLookups.expire(clock.Never-1, at, out)
}

// applyReplicaOutput must follow every change to a replica. It carries out the replica's output, and notifies the
// components of what has changed since before was observed.
func (t *Table) applyReplicaOutput(p *Partition, before observedState, replicaOut *replica.Out, at Moment, out *Out) {
	if t.Touched != nil {
		t.Touched(p.logID())
	}
	t.writer.acknowledge(replicaOut.Done, out)
	if replicaOut.Propose != nil && p.offlineErr == nil {
		t.isr.propose(p, replicaOut.Propose, out)
	} else if corrupted := p.corruption(); replicaOut.Propose != nil && corrupted != nil {
		// Followers of a corrupt log only appear to lag, so the controller is told of the corruption instead.
		// The proposal is kept, because the replica needs its outcome when the partition returns to service.
		corrupted.withheldProposal = replicaOut.Propose
	}
	t.isr.schedule(p) // the replica's next timer may have changed
	t.follower.reportProgress(p, at, out)
	t.copies.observeProgress(p, at.Now)

	after := p.observeState()
	if after == before {
		return
	}
	if after.highWatermark != before.highWatermark {
		// Update what depends on the high watermark: the producer state, the next checkpoint, a follower's log start
		// offset, and the uploads to tiered storage.
		t.propagateHighWatermark(p)
		t.markChanged(p)
		t.deletions.followLeaderStart(p, out)
		t.checkTier(p)
		// Records of an old leader epoch have been committed. If this log is later compared with a former
		// leader's, only a saved high watermark proves that, so save it now.
		if p.committedOldTail(at.Now) {
			out.Checkpoint = true
			t.dirOf(p).RequestCheckpoint()
		}
	}
	// If only the log end has changed, wake the fetches of followers but not those of consumers.
	withNewEnd := before
	withNewEnd.visibleEnd, withNewEnd.logEnd = after.visibleEnd, after.logEnd
	followersOnly := withNewEnd == after
	t.fetches.notify(p, followersOnly, at, out)
}
