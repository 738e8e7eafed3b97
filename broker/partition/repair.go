package partition

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/assert"
)

// This file schedules the repair of corrupt local logs. Each such log has a damage record, p.damage(), which
// lists its suspects: the ranges that may be corrupt.
//
//   - A turn (repair_turn.go) inspects one suspect and, if it is corrupt, replaces it with another replica's
//     batches.
//   - A pass gives a turn to each suspect of a log. If some remain corrupt, the repair is stalled, and
//     another pass follows after a backoff.
//   - If ranges cannot repair the log, it needs a recopy: the replica discards it and fetches all of it from
//     the leader.
//
// The partition stays in service during a short repair. offline.go decides when it must go offline.

const (
	// offlineDelay is how long a corrupt log may stay in service while it is repaired.
	offlineDelay = 3 * time.Second
	// repairTick is how often damaged logs are reconsidered, since the ISR may have changed.
	repairTick = 500 * time.Millisecond
	// The pause between passes that leave damage doubles within these bounds.
	minRepairBackoff = 200 * time.Millisecond
	maxRepairBackoff = 10 * time.Second
)

// repairer runs the turns of all corrupt logs, round robin. There is one turn at a time, with one job or
// request outstanding, which bounds memory and I/O.
type repairer struct {
	table   *Table
	damaged []*Partition // in the order of their turns; some may be dropped or whole again
	turn    *repairTurn  // nil between turns
	wakeAt  clock.Instant
}

// track returns the partition's damage record, and creates it with cause if there is none. A log that other
// replicas can repair may stay in service for offlineDelay.
func (r *repairer) track(p *Partition, cause error, at Moment) *damage {
	x := p.extra()
	if x.damage == nil {
		x.damage = &damage{cause: cause, offlineAt: at.Now, timeout: minReplyTimeout, source: metadata.NoNode, patchedAt: -1, reportedEpoch: -1}
		if r.table.canCopyRanges(p) {
			x.damage.offlineAt = at.Now.Add(offlineDelay)
		}
		if !slices.Contains(r.damaged, p) {
			r.damaged = append(r.damaged, p)
		}
		r.wakeAt = at.Now
	}
	return x.damage
}

// suspect queues a part of a log to be inspected, and repaired if it is damaged.
func (r *repairer) suspect(p *Partition, s suspect, cause error, at Moment) {
	d := r.track(p, cause, at)
	d.suspects = addSuspect(d.suspects, s)
}

// giveUp records damage that only a recopy can repair.
func (r *repairer) giveUp(p *Partition, cause error, at Moment) {
	d := r.track(p, cause, at)
	d.unrepairable, d.wantsRecopy = true, true
}

func (r *repairer) nextWake() clock.Instant { return r.wakeAt }

// wake reviews every damaged partition, and starts the next turn if none is running.
func (r *repairer) wake(at Moment, out *Out) {
	t := r.table
	if r.turn != nil && at.Now >= r.turn.replyBy {
		r.turn.timedOut(at, out)
	}
	r.wakeAt = clock.Never
	for _, p := range slices.Clone(r.damaged) {
		if t.partition(p.log()) == p && p.damage() != nil {
			r.review(p, at, out)
		}
	}
	r.damaged = slices.DeleteFunc(r.damaged, func(p *Partition) bool { return t.partition(p.log()) != p || p.damage() == nil })
	// Give the turn to the first log that has work due, and move that log to the back.
	for i := 0; i < len(r.damaged) && r.turn == nil; i++ {
		if p := r.damaged[i]; r.startTurn(p, at, out) {
			r.damaged = append(slices.Delete(r.damaged, i, i+1), p)
		}
	}
	if r.turn != nil {
		r.wakeAt = min(r.wakeAt, r.turn.replyBy)
	}
}

// review ends the repair of a partition or takes it offline, if either is due, and schedules the next review.
func (r *repairer) review(p *Partition, at Moment, out *Out) {
	t, d := r.table, p.damage()
	// The store found the log corrupt at startup, but the inspections have found nothing to repair. Only a
	// recopy is left.
	if d.repaired() && p.view.OutOfService() {
		t.markOffline(p, d.cause, at, out)
	}
	// No damage is left. Finish once no truncation or turn is working on the log, and the controller cannot
	// still be replacing this broker as its leader.
	if d.repaired() && !p.resetting && (r.turn == nil || r.turn.partition != p) && !t.awaitsHandover(p) {
		r.finish(p, at, out)
		return
	}
	if t.mustGoOffline(p, at.Now) {
		t.takeOffline(p, d.cause, at, out)
	}
	// A log that `pawl recover logs` has rebuilt may have won an unclean election without being allowed to
	// serve. It then asks for another election.
	p.resignIfSalvaged(at.Now, out)
	for _, due := range [...]clock.Instant{at.Now.Add(repairTick), d.offlineAt, d.retryAt} {
		if due > at.Now {
			r.wakeAt = min(r.wakeAt, due)
		}
	}
}

// finish forgets the damage of a log that is whole again, and returns it to service. If no inspection found
// any damage (located), the read failure counts as a false alarm.
func (r *repairer) finish(p *Partition, at Moment, out *Out) {
	x, d := p.extra(), p.damage()
	if x.damage = nil; d.located {
		assert.Reached("partition: log repaired")
		x.falseAlarms = 0
		r.table.Stats.Repairs++
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "corrupt log is whole again; check the disk", Attrs: append(d.attrs(p), slog.Int64("copied_bytes", d.copiedBytes))})
	} else {
		x.falseAlarms++
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "log is intact although a read failed", Attrs: d.attrs(p)})
	}
	if p.offline != nil {
		r.table.bringOnline(p, d.withheld, at, out)
	}
}

// startTurn begins the next step for a damaged log, and reports whether one is due.
func (r *repairer) startTurn(p *Partition, at Moment, out *Out) bool {
	t, d := r.table, p.damage()
	turn := &repairTurn{repairer: r, partition: p, damage: d, replyBy: clock.Never}
	switch {
	// There is nothing to repair, or a truncation or a move to another directory must finish first.
	case p.resetting || d.repaired() || t.mover.holds(p):
	// No other replica can be asked for batches.
	case p.offline != nil && !t.canCopyRanges(p):
		d.stalled = true
	case !d.unrepairable && at.Now >= d.retryAt:
		r.turn = turn
		turn.inspect(out)
	// This offline follower has left the ISR and ELR (expendable), and wants to discard its log and fetch all
	// of it again. The leader must first verify that its own log is intact.
	case d.wantsRecopy && p.offline != nil && p.expendable && p.replica.Following() && !t.mayDiscard(p) && at.Now >= d.leaderCheck.retryAt:
		r.turn = turn
		turn.verifyLeader(at, out)
	}
	return r.turn != nil
}

// endPass schedules another pass once every suspect has had its turn and some have failed. The repair then
// counts as stalled, which is logged the first time.
func (r *repairer) endPass(p *Partition, at Moment, out *Out) {
	d := p.damage()
	if len(d.suspects) > 0 || len(d.failed) == 0 {
		return
	}
	if !d.stalled && r.table.canCopyRanges(p) {
		assert.Reached("partition: repair finds no usable copy")
		out.Lines = append(out.Lines, Line{Level: slog.LevelError, Text: "no reachable replica has a usable copy of the corrupt offsets; retrying",
			Attrs: append(d.attrs(p), slog.String("advice", "start the other replicas; if none is intact, run pawl recover logs as pawl cluster health describes"))})
	}
	d.suspects, d.failed, d.stalled = d.failed, nil, true
	d.backoff = min(max(2*d.backoff, minRepairBackoff), maxRepairBackoff)
	d.retryAt = at.Now.Add(d.backoff)
}

// rewrites reports whether a segment of the partition is being replaced.
func (r *repairer) rewrites(p *Partition) bool {
	return r.turn != nil && r.turn.partition == p && r.turn.rewriting
}

// writing reports whether a job that changes files is outstanding.
func (r *repairer) writing() bool { return r.turn != nil && r.turn.writing }
