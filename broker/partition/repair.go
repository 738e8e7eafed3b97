package partition

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/assert"
)

// This file schedules the repair of corrupt local logs. Each such log has a corruption record,
// p.corruption(), which lists its suspects: the ranges that may be corrupt.
//
//   - An attempt (repair_turn.go) inspects one suspect and, if it is corrupt, replaces it with another
//     replica's batches.
//   - A pass makes an attempt at each suspect of a log. If some remain corrupt, the repair is stalled, and
//     another pass follows after a backoff.
//   - If ranges cannot repair the log, it needs a recopy: the replica discards it and fetches all of it from
//     the leader.
//
// The record's conditions are not exclusive states:
//
//   - confirmed: an inspection has found corruption, so the failed read was no false alarm.
//   - stalled: a pass has left corruption, or there is no replica to ask. This does not stop further passes.
//   - wantsRecopy: a recopy may help. Passes continue meanwhile, and may make it unnecessary.
//   - unrepairable: only a recopy can help, so passes stop. It implies wantsRecopy.
//   - repaired(): no suspect is left, and the log is not unrepairable. It also holds if all suspects proved intact.
//
// Whether the partition is offline (p.offlineErr) is a separate matter. It stays in service during a short repair, and
// offline.go decides when it must go offline.

const (
	// offlineDelay is how long a corrupt log may stay in service while it is repaired.
	offlineDelay = 3 * time.Second
	// repairCheckInterval is how often corrupt logs are reconsidered, since the ISR may have changed.
	repairCheckInterval = 500 * time.Millisecond
	// The pause between passes that leave corruption doubles within these bounds.
	minRepairBackoff = 200 * time.Millisecond
	maxRepairBackoff = 10 * time.Second
)

// repairer runs the attempts of all corrupt logs, round robin. There is one attempt at a time, with one job
// or request outstanding, which bounds memory and I/O.
type repairer struct {
	table   *Table
	corrupt []*Partition   // in the order of their attempts; some may be dropped or whole again
	attempt *repairAttempt // nil between attempts
	wakeAt  clock.Instant
}

// track returns the partition's corruption record, and creates it with cause if there is none. A log that other
// replicas can repair may stay in service for offlineDelay.
func (r *repairer) track(p *Partition, cause error, at Moment) *corruption {
	rare := p.ensureRare() // the fields of p that few partitions need, allocated on first use
	if rare.corruption == nil {
		rare.corruption = &corruption{
			cause:         cause,
			offlineAt:     at.Now,
			replyTimeout:  minReplyTimeout,
			lastSource:    metadata.NoNode,
			patchedAt:     -1, // no range has been patched yet
			reportedEpoch: -1, // the controller has not been told yet
		}
		if r.table.canCopyRanges(p) {
			rare.corruption.offlineAt = at.Now.Add(offlineDelay)
		}
		if !slices.Contains(r.corrupt, p) {
			r.corrupt = append(r.corrupt, p)
		}
		r.wakeAt = at.Now
	}
	return rare.corruption
}

// addSuspect queues a part of a log to be inspected, and repaired if it is corrupt.
func (r *repairer) addSuspect(p *Partition, s suspectRange, cause error, at Moment) {
	corrupted := r.track(p, cause, at)
	corrupted.suspects = addSuspect(corrupted.suspects, s)
}

// requireRecopy records corruption that only a recopy can repair.
func (r *repairer) requireRecopy(p *Partition, cause error, at Moment) {
	corrupted := r.track(p, cause, at)
	corrupted.unrepairable, corrupted.wantsRecopy = true, true
}

func (r *repairer) nextWake() clock.Instant { return r.wakeAt }

// wake reviews every corrupt partition, and starts the next attempt if none is running.
func (r *repairer) wake(at Moment, out *Out) {
	t := r.table
	if r.attempt != nil && at.Now >= r.attempt.replyDeadline {
		r.attempt.timedOut(at, out)
	}
	r.wakeAt = clock.Never
	for _, p := range slices.Clone(r.corrupt) {
		if t.stillOpen(p) && p.corruption() != nil {
			r.review(p, at, out)
		}
	}
	r.corrupt = slices.DeleteFunc(r.corrupt, func(p *Partition) bool { return !t.stillOpen(p) || p.corruption() == nil })
	// Start an attempt for the first log that has work due, and move that log to the back.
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
func (r *repairer) review(p *Partition, at Moment, out *Out) {
	t, corrupted := r.table, p.corruption()
	// No suspect is left, yet the store still rejects the log: it found corruption at startup, and no patch has
	// followed. Only a recopy can help. This marks the log unrepairable, so repaired() is false from here on.
	if corrupted.repaired() && p.view.OutOfService() {
		t.takeOfflineForRecopy(p, corrupted.cause, at, out)
	}
	// No corruption is left. Finish once no truncation or attempt is working on the log, and the controller
	// cannot still be replacing this broker as its leader.
	inUse := p.truncating || (r.attempt != nil && r.attempt.partition == p)
	if corrupted.repaired() && !inUse && !t.awaitsHandover(p) {
		r.finish(p, at, out)
		return
	}
	if t.mustGoOffline(p, at.Now) {
		t.takeOffline(p, corrupted.cause, at, out)
	}
	// A log that `pawl recover logs` has rebuilt may have won an unclean election without being allowed to
	// serve. It then asks for another election.
	p.resignIfSalvaged(at.Now, out)
	for _, due := range [...]clock.Instant{at.Now.Add(repairCheckInterval), corrupted.offlineAt, corrupted.retryAt} {
		if due > at.Now {
			r.wakeAt = min(r.wakeAt, due)
		}
	}
}

// finish forgets the corruption of a log that is whole again, and returns it to service. If no inspection
// found any corruption, the read failure counts as a false alarm.
func (r *repairer) finish(p *Partition, at Moment, out *Out) {
	rare, corrupted := p.ensureRare(), p.corruption()
	rare.corruption = nil
	if corrupted.confirmed {
		assert.Reached("partition: log repaired")
		rare.falseAlarms = 0
		r.table.Stats.Repairs++
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "corrupt log is whole again; check the disk",
			Attrs: append(corrupted.attrs(p), slog.Int64("copied_bytes", corrupted.copiedBytes))})
	} else {
		rare.falseAlarms++
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "log is intact although a read failed", Attrs: corrupted.attrs(p)})
	}
	if p.offlineErr != nil {
		// withheldProposal is an ISR change, if any, that was not proposed because the partition was offline.
		r.table.bringOnline(p, corrupted.withheldProposal, at, out)
	}
}

// startAttempt starts an attempt for a corrupt log if one is due, and reports whether it did. The attempt either
// inspects the next suspect, or prepares a recopy by having the leader verify its own log.
func (r *repairer) startAttempt(p *Partition, at Moment, out *Out) bool {
	t, corrupted := r.table, p.corruption()
	awaitsRecopy := corrupted.wantsRecopy && p.offlineErr != nil && p.outsideISRAndELR && p.replica.Following()
	attempt := &repairAttempt{repairer: r, partition: p, corruption: corrupted, replyDeadline: clock.Never}
	switch {
	case p.truncating || corrupted.repaired() || t.mover.holdsJobs(p):
		// Start nothing: no suspect is left, or a truncation or a move to another directory must finish first.
	case p.offlineErr != nil && !t.canCopyRanges(p):
		// Start nothing: the log is already offline, and no other replica can be asked for batches.
		corrupted.stalled = true
	case !corrupted.unrepairable && at.Now >= corrupted.retryAt:
		// This is the usual case: copying ranges may still repair the log, and any backoff has ended.
		r.attempt = attempt
		attempt.inspect(out)
	case awaitsRecopy && !t.mayDiscard(p) && at.Now >= corrupted.leaderCheck.retryAt:
		// This offline follower has left the ISR and ELR, and wants a recopy. It may not discard its log until the
		// leader has verified that its own is intact.
		r.attempt = attempt
		attempt.verifyLeader(at, out)
	}
	return r.attempt != nil
}

// endPass schedules another pass once every suspect has had its attempt and some have failed. The repair then
// counts as stalled, which is logged the first time.
func (r *repairer) endPass(p *Partition, at Moment, out *Out) {
	corrupted := p.corruption()
	if len(corrupted.suspects) > 0 || len(corrupted.failed) == 0 {
		return
	}
	if !corrupted.stalled && r.table.canCopyRanges(p) {
		assert.Reached("partition: repair finds no usable copy")
		out.Lines = append(out.Lines, Line{Level: slog.LevelError, Text: "no reachable replica has a usable copy of the corrupt offsets; retrying",
			Attrs: append(corrupted.attrs(p),
				slog.String("advice", "start the other replicas; if none is intact, run pawl recover logs as pawl cluster health describes"))})
	}
	corrupted.suspects = corrupted.failed
	corrupted.failed = nil
	corrupted.stalled = true
	corrupted.backoff = min(max(2*corrupted.backoff, minRepairBackoff), maxRepairBackoff)
	corrupted.retryAt = at.Now.Add(corrupted.backoff)
}

// isRewriting reports whether a segment of the partition is being replaced.
func (r *repairer) isRewriting(p *Partition) bool {
	return r.attempt != nil && r.attempt.partition == p && r.attempt.rewriting
}

// isWriting reports whether a job that changes files is outstanding.
func (r *repairer) isWriting() bool { return r.attempt != nil && r.attempt.writing }
