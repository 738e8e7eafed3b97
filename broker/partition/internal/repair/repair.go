package repair

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

const (
	// offlineDelay is how long a corrupt log may stay in service while it is repaired.
	offlineDelay = 3 * time.Second
	// checkInterval is how often corrupt logs are reconsidered, since the ISR may have changed.
	checkInterval = 500 * time.Millisecond
	// The pause between passes that leave corruption doubles within these bounds.
	minBackoff = 200 * time.Millisecond
	maxBackoff = 10 * time.Second
)

// Host is what a repairer needs from the table.
type Host interface {
	// Submit queues a job that changes p's log.
	Submit(p *local.Partition, j job.Job, out *local.Output)
	// HoldsJobs reports whether such a job would wait for a move to end.
	HoldsJobs(p *local.Partition) bool
	// AbandonCompaction ends a compaction of p, because a rewrite replaces one of its inputs.
	AbandonCompaction(p *local.Partition)
	// Refetch makes a follower send a new fetch.
	Refetch(p *local.Partition, at local.EventTime, out *local.Output)
	// WentOffline and CameOnline follow a change of p.OfflineErr. withheld is the argument of Withhold, or nil.
	WentOffline(p *local.Partition, at local.EventTime, out *local.Output)
	CameOnline(p *local.Partition, withheld *replica.Proposal, at local.EventTime, out *local.Output)
}

// Repairer runs the attempts of all corrupt logs, round robin. There is one attempt at a time, with one job
// or request outstanding, which bounds memory and I/O.
type Repairer struct {
	*local.Catalog
	host      Host
	source    source
	verifier  verifier
	refetches refetchTable

	logs    map[*local.Partition]*corruption // its keys have Cold.Repairing set
	corrupt []*local.Partition               // in the order of their attempts; some may be dropped or whole again
	attempt *attempt                         // nil between attempts
	wakeAt  clock.Instant
}

// New registers a repairer, its scrubber and its verifier.
func New(c *local.Catalog, host Host) *Repairer {
	r := &Repairer{Catalog: c, host: host, logs: map[*local.Partition]*corruption{}, wakeAt: clock.Never}
	r.source = source{Catalog: c, repairer: r}
	scrub := &scrubber{Catalog: c, repairer: r}
	c.Events.Register(local.Component{NextWake: scrub.nextWake, Wake: scrub.wake, Background: true, Configure: scrub.configure})
	r.verifier = verifier{Catalog: c, scrubber: scrub, bytesPerSecond: 1, logs: map[*local.Partition]*verification{}, wakeAt: clock.Never}
	c.Events.Register(local.Component{NextWake: r.verifier.nextWake, Wake: r.verifier.wake, Background: true, Configure: r.verifier.configure})
	c.Events.Register(local.Component{
		NextWake: func() clock.Instant { return r.wakeAt }, Wake: r.wake, Background: true,
		Jobs: []job.Job{job.Patch{}, job.Rewrite{}, job.SwapRewrite{}, job.StopRewrite{}},
		Done: func(res job.Result, at local.EventTime, out *local.Output) { r.attempt.jobDone(res, at, out) },
	})
	return r
}

// Handle takes a message from another replica.
func (r *Repairer) Handle(m *wire.Repair, at local.EventTime, out *local.Output) {
	if isRequest := m.Kind <= wire.RepairVerify; isRequest {
		r.source.handle(m, at, out)
	} else if r.attempt != nil {
		r.attempt.handleReply(m, at, out)
	}
}

// track returns the partition's corruption record, and creates it with cause if there is none. A log that other
// replicas can repair may stay in service for offlineDelay.
func (r *Repairer) track(p *local.Partition, cause error, at local.EventTime) *corruption {
	if r.logs[p] == nil {
		p.EnsureCold().Repairing = true
		r.logs[p] = &corruption{
			cause:         cause,
			offlineAt:     at.Now,
			replyTimeout:  minReplyTimeout,
			lastSource:    metadata.NoNode,
			patchedAt:     -1, // no range has been patched yet
			reportedEpoch: -1, // the controller has not been told yet
		}
		if r.canCopyRanges(p) {
			r.logs[p].offlineAt = at.Now.Add(offlineDelay)
		}
		if !slices.Contains(r.corrupt, p) {
			r.corrupt = append(r.corrupt, p)
		}
		r.wakeAt = at.Now
	}
	return r.logs[p]
}

// Forget ends the repair of a log that is whole, discarded or dropped.
func (r *Repairer) Forget(p *local.Partition) {
	if p.IsRepairing() {
		delete(r.logs, p)
		p.Cold.Repairing = false
		p.Cold.GapsIn = nil // the log may have inherited another replica's compaction
	}
}

// addSuspect queues a part of a log to be inspected, and repaired if it is corrupt.
func (r *Repairer) addSuspect(p *local.Partition, s suspectRange, cause error, at local.EventTime) {
	corrupted := r.track(p, cause, at)
	corrupted.suspects = addSuspect(corrupted.suspects, s)
}

// requireRecopy records corruption that only a recopy can repair.
func (r *Repairer) requireRecopy(p *local.Partition, cause error, at local.EventTime) {
	corrupted := r.track(p, cause, at)
	corrupted.unrepairable, corrupted.wantsRecopy, corrupted.mayBeIntact = true, true, false
}

// wake reviews every corrupt partition, and starts the next attempt if none is running.
func (r *Repairer) wake(at local.EventTime, out *local.Output) {
	if r.attempt != nil && at.Now >= r.attempt.replyDeadline {
		r.attempt.timedOut(at, out)
	}
	r.wakeAt = clock.Never
	for _, p := range slices.Clone(r.corrupt) {
		if !p.IsOpen() {
			r.Forget(p)
		} else if p.IsRepairing() {
			r.review(p, at, out)
		}
	}
	r.corrupt = slices.DeleteFunc(r.corrupt, func(p *local.Partition) bool { return !p.IsRepairing() })
	for i := 0; i < len(r.corrupt) && r.attempt == nil; i++ {
		p := r.corrupt[i]
		if started := r.startAttempt(p, at, out); started {
			r.corrupt = append(slices.Delete(r.corrupt, i, i+1), p)
		}
	}
	if r.attempt != nil {
		r.wakeAt = min(r.wakeAt, r.attempt.replyDeadline)
	}
}

// review ends the repair of a partition or takes it offline, if either is due, and schedules the next review.
func (r *Repairer) review(p *local.Partition, at local.EventTime, out *local.Output) {
	corrupted := r.logs[p]
	r.reconsiderRecopy(p, at)
	// No suspect is left, yet the store still rejects the log: it found corruption at startup, and no patch has
	// followed. Only a recopy can help.
	if corrupted.repaired() && p.View.OutOfService() {
		r.TakeOfflineForRecopy(p, corrupted.cause, at, out)
	}
	inUse := p.Truncating || (r.attempt != nil && r.attempt.partition == p)
	if corrupted.repaired() && !inUse && !r.awaitsHandover(p) {
		r.finish(p, at, out)
		return
	}
	if r.mustGoOffline(p, at.Now) {
		r.takeOffline(p, corrupted.cause, at, out)
	}
	r.resignIfSalvaged(p, at.Now, out)
	for _, due := range [...]clock.Instant{at.Now.Add(checkInterval), corrupted.offlineAt, corrupted.retryAt} {
		if due > at.Now {
			r.wakeAt = min(r.wakeAt, due)
		}
	}
}

// finish forgets the corruption of a log that is whole again, and returns it to service. If no inspection
// found any corruption, the read failure counts as a false alarm.
func (r *Repairer) finish(p *local.Partition, at local.EventTime, out *local.Output) {
	cold, corrupted := p.EnsureCold(), r.logs[p]
	r.Forget(p)
	if corrupted.confirmed {
		assert.Reached("partition: log repaired")
		cold.FalseAlarms = 0
		r.Stats.Repairs++
		p.Log(out, slog.LevelWarn, "corrupt log is whole again; check the disk",
			corrupted.attrs(slog.Int64("copied_bytes", corrupted.copiedBytes))...)
	} else {
		cold.FalseAlarms++
		p.Log(out, slog.LevelWarn, "log is intact although a read failed", corrupted.attrs()...)
	}
	if p.OfflineErr != nil {
		assert.Reached("partition: repaired log returns to service")
		p.OfflineErr = nil
		r.host.CameOnline(p, corrupted.withheldProposal, at, out)
	}
}

// startAttempt starts an attempt for a corrupt log if one is due, and reports whether it did. The attempt either
// inspects the next suspect, or prepares a recopy by having the leader verify its own log.
func (r *Repairer) startAttempt(p *local.Partition, at local.EventTime, out *local.Output) bool {
	corrupted := r.logs[p]
	awaitsRecopy := corrupted.wantsRecopy && p.OfflineErr != nil && p.OutsideISRAndELR && p.Replica.Following()
	attempt := &attempt{Repairer: r, partition: p, corruption: corrupted, replyDeadline: clock.Never}
	switch {
	case p.Truncating || corrupted.repaired() || r.host.HoldsJobs(p):
	case p.OfflineErr != nil && !r.canCopyRanges(p):
		corrupted.stalled = true
	case !corrupted.unrepairable && at.Now >= corrupted.retryAt:
		r.attempt = attempt
		attempt.inspect(out)
	case awaitsRecopy && !r.MayDiscard(p) && at.Now >= corrupted.leaderCheck.retryAt:
		r.attempt = attempt
		attempt.verifyLeader(at, out)
	}
	return r.attempt != nil
}

// endPass schedules another pass once every suspect has had its attempt and some have failed. The repair then
// counts as stalled, which is logged the first time.
func (r *Repairer) endPass(p *local.Partition, at local.EventTime, out *local.Output) {
	corrupted := r.logs[p]
	if len(corrupted.suspects) > 0 || len(corrupted.failed) == 0 {
		return
	}
	if !corrupted.stalled && r.canCopyRanges(p) {
		assert.Reached("partition: repair finds no usable copy")
		p.Log(out, slog.LevelError, "no reachable replica has a usable copy of the corrupt offsets; retrying",
			corrupted.attrs(slog.String("advice", "start the other replicas; if none is intact, run pawl recover logs as pawl cluster health describes"))...)
	}
	corrupted.suspects = corrupted.failed
	corrupted.failed = nil
	corrupted.stalled = true
	corrupted.backoff = min(max(2*corrupted.backoff, minBackoff), maxBackoff)
	corrupted.retryAt = at.Now.Add(corrupted.backoff)
}

// IsRewriting reports whether a segment of the partition is being replaced.
func (r *Repairer) IsRewriting(p *local.Partition) bool {
	return r.attempt != nil && r.attempt.partition == p && r.attempt.rewriting
}

// IsWriting reports whether a job that changes files is outstanding.
func (r *Repairer) IsWriting() bool { return r.attempt != nil && r.attempt.writing }
