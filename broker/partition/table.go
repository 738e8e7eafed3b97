package partition

import (
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/disk/logdir"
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

	produces     produceHandler
	recompressor recompressor
	batchJobs    batchJobs
	verifier     verifier
	fetches      fetchHandler
	offsets      listOffsetsHandler
	confirmer    confirmer
	local        localIO
	reader       partitionReader
	writer       partitionWriter
	deletions    deletions
	isr          isrManager
	follower     follower
	candidacies  candidacies
	throttles    throttles
	maintenance  maintenance
	cleaner      logCleaner
	expiries     partialExpiries
	reclaimer    reclaimer
	scrubber     scrubber
	repairs      repairer
	repairSource repairSource
	mover        mover
	disk         diskGuard
	dirs         []*directory // by job.Dir

	producerIDFloor record.ProducerID // see ProducerIDFloor
	lastTicket      job.Ticket        // the last id given to a job, by which its result is matched

	// AuthorizeFetch, if set, reports whether a client may fetch from a topic now. asReplica
	// means that its request has a replica id.
	AuthorizeFetch func(client wire.RequestContext, topic string, asReplica bool) bool
	// Touched, if set, is called when a replica's state may have changed. It is for checkers.
	Touched func(storage.LogID)

	Stats    Stats
	counters counters
}

// New returns an empty table. Fetch session ids are drawn from rng.
func New(cfg Config, rng *rand.Rand) *Table {
	t := &Table{cfg: cfg}
	t.SetDirs([]*logdir.Dir{{}})
	t.catalog = catalog{
		topics: map[string]*topic{}, ids: map[metadata.TopicID]*topic{},
		node: replica.Node{Self: metadata.NoNode, MaxLag: cfg.MaxLag, Retry: cfg.Retry},
	}
	t.produces = produceHandler{table: t, sweepAt: clock.Never, first: firstSequences{early: map[earlyKey]earlyBatch{}}}
	t.recompressor = recompressor{table: t, queues: map[*Partition][]*recompression{}}
	t.batchJobs = batchJobs{running: map[job.Ticket]batchJob{}}
	t.verifier = verifier{table: t, byID: map[uint64]*verification{}, byProducer: map[partitionProducer]*verification{}}
	t.fetches = fetchHandler{
		table: t, sessions: session.New(cfg.Sessions, rng), reads: map[job.Ticket]read{},
		bySession: map[*session.Session]*fetch{}, byPeer: map[metadata.NodeID]*fetch{}, byConn: map[uint64][]*fetch{},
	}
	t.offsets = listOffsetsHandler{table: t, lookups: map[job.Ticket]lookup{}}
	t.confirmer = confirmer{table: t, checkAt: clock.Never}
	t.local = localIO{table: t, reads: map[job.Ticket]pendingRead{}}
	t.reader = partitionReader{table: t}
	t.writer = partitionWriter{table: t}
	t.deletions = deletions{table: t}
	t.isr = isrManager{table: t}
	t.follower = follower{table: t}
	t.candidacies = candidacies{table: t, reportAt: clock.Never}
	t.throttles = throttles{table: t}
	t.maintenance = maintenance{
		table: t, unstable: map[*Partition]bool{},
		expireEvery: expireEvery, retentionAt: clock.Never, expireAt: clock.Never, flushAt: clock.Never,
	}
	t.cleaner = logCleaner{table: t, wakeAt: clock.Never, scanAt: clock.Never}
	t.expiries = partialExpiries{table: t, searches: map[storage.LogID]expirySearch{}}
	t.reclaimer = reclaimer{table: t}
	t.scrubber = scrubber{table: t}
	t.repairs = repairer{table: t, wakeAt: clock.Never}
	t.repairSource = repairSource{table: t}
	t.mover = mover{table: t, wakeAt: clock.Never}
	t.disk = diskGuard{table: t}
	return t
}

// Done takes the result of a job that the table submitted, and passes it to the component that waits for it.
func (t *Table) Done(res job.Result, at Moment, out *Out) {
	switch j := res.Job.(type) {
	case job.Append:
		// An early result says that the batches are readable but not synced yet. The final one follows.
		if res.Early {
			t.writer.written(j, res, at, out)
			return
		}
		t.writer.synced(j, res, at, out)
		t.writer.unpinRequest(t.dirs[res.Dir], j, out)
	case job.Read:
		// Coordinators and fetches both submit reads. readDone reports whether this was a coordinator's.
		if !t.local.readDone(j, res, at, out) {
			t.fetches.readDone(j, res, at, out)
		}
	case job.Lookup:
		t.offsets.lookupDone(j, res, at, out)
	case job.Recompress:
		t.batchJobs.done(j.Ticket, res, at, out)
	case job.FindInvalid:
		t.batchJobs.done(j.Ticket, res, at, out)
	case job.Truncate:
		t.follower.truncated(j.Log, res, at, out)
	case job.Reset:
		t.follower.truncated(j.Log, res, at, out)
	case job.RaiseStart:
		t.deletions.startAdvanced(j, res, at, out)
	case job.Compact, job.Swap, job.StopCompaction:
		t.cleaner.done(res, at, out)
	case job.Roll:
		// The cleaner tracks every segment roll, and the reclaimer may be waiting for one.
		t.cleaner.rolled(res, at)
		t.reclaimer.rolled(res, at, out)
	case job.FindExpired:
		t.expiries.done(j, res, at, out)
	case job.CopyTail, job.Split:
		t.reclaimer.done(res, at, out)
	case job.Scrub:
		t.scrubber.done(j, res, at, out)
	case job.Inspect:
		// The job served another replica's repair if repairSource knows its ticket, and otherwise a local
		// one.
		if !t.repairSource.done(j.Ticket, res, at, out) {
			t.repairs.turn.done(res, at, out)
		}
	case job.ReadCopy:
		t.repairSource.done(j.Ticket, res, at, out)
	case job.Patch, job.Rewrite, job.SwapRewrite, job.StopRewrite:
		t.repairs.turn.done(res, at, out)
	case job.ReadBatches:
		t.mover.done(j.Ticket, res, at, out)
	case job.CopyIn:
		t.mover.done(j.Ticket, res, at, out)
	case job.Export:
		t.mover.done(j.Ticket, res, at, out)
	case job.Import:
		t.mover.done(j.Ticket, res, at, out)
	case job.FinishCheckpoint:
		t.mover.checkpointed(at, out)
	case job.Space:
		t.disk.measured(res, at, out)
		t.reclaimer.next(at, out) // frees space if the measurement shows that it is low
	}
}

// NextWake returns when Wake must be called, or clock.Never.
func (t *Table) NextWake() clock.Instant {
	return min(t.fetches.deadlines.Next(), t.produces.sweepAt, t.maintenance.nextWake(), t.isr.reviews.Next(), t.throttles.nextWake(),
		t.confirmer.nextWake(), t.candidacies.reportAt, t.deletions.next())
}

// Wake runs the timers that are due.
func (t *Table) Wake(at Moment, out *Out) {
	t.fetches.expire(at.Now, at, out)
	if at.Now >= t.confirmer.nextWake() {
		t.confirmer.wake(at, out)
	}
	t.isr.reviewDue(at, out)
	if at.Now >= t.candidacies.reportAt {
		t.candidacies.report(at.Now, out)
	}
	t.throttles.wake(false, at, out) // false: only the waits that are over
	if at.Now >= t.deletions.next() {
		t.deletions.check(at, out)
	}
	if at.Now >= t.produces.sweepAt {
		t.produces.expire(at, out)
	}
	t.maintenance.wake(at, out)
}

// Lease sets the time until which no other broker can take over this one's
// partitions, so that it may serve consumers. clock.Never means no limit.
func (t *Table) Lease(until clock.Instant, at Moment, out *Out) {
	t.lease = until
	t.confirmer.update(at, out)
	t.fetches.leaseRenewed(at, out)
}

// Drain completes all delayed fetches and stops recompression, retention, compaction and moves.
func (t *Table) Drain(at Moment, out *Out) {
	t.maintenance.stopped = true
	t.mover.stop(out)
	t.recompressor.stop(at, out)
	// These limits treat every waiting request as timed out. Never-1 is the latest real deadline.
	t.confirmer.advance(clock.Never, at, out)
	t.fetches.expire(clock.Never-1, at, out)
}

// apply must follow every change to a replica. It carries out the replica's output ro, and notifies the
// components of what has changed since was, the state observed before the change.
func (t *Table) apply(p *Partition, was observedState, ro *replica.Out, at Moment, out *Out) {
	if t.Touched != nil {
		t.Touched(p.log())
	}
	t.writer.acknowledge(ro.Done, out)
	// ro.Propose is an ISR change for the controller.
	if ro.Propose != nil && p.offline == nil {
		t.isr.propose(p, ro.Propose, out)
	} else if d := p.damage(); ro.Propose != nil && d != nil {
		// Followers of a corrupt log only appear to lag, so the controller is told of the corruption instead.
		// The proposal is kept, because the replica needs its outcome when the partition returns to service.
		d.withheld = ro.Propose
	}
	t.isr.schedule(p) // the replica's next timer may have changed
	t.follower.reportProgress(p, at, out)
	is := p.observe()
	if is == was {
		return
	}
	if is.highWatermark != was.highWatermark {
		// Update what depends on the high watermark: the producer state, the next checkpoint, and a
		// follower's log start offset.
		t.settle(p)
		t.markChanged(p)
		t.deletions.followStart(p, out)
		// Records of an old leader epoch have been committed. If this log is later compared with a former
		// leader's, only a saved high watermark proves that, so save it now.
		if p.committedOldTail(at.Now) {
			out.Checkpoint = true
			t.dirOf(p).RequestCheckpoint()
		}
	}
	// committed is the old state with the new log end. It equals the new state if nothing else has changed.
	// Such an append wakes the fetches of followers, but not those of consumers.
	committed := was
	committed.readable, committed.logEnd = is.readable, is.logEnd
	t.fetches.notify(p, committed == is, at, out)
}
