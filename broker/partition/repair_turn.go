package partition

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// The time that a peer has to reply doubles within these bounds whenever one does not.
const (
	minReplyTimeout = 2 * time.Second
	maxReplyTimeout = 16 * time.Second
)

// A repairTurn is one step in the repair of a corrupt log. It has one job or request outstanding at a time:
//
//   - It inspects the first suspect range of the log (job.Inspect).
//   - If it finds damage, it asks the other replicas one by one for a copy, that is, for their batches at the
//     damaged offsets.
//   - It writes the copy over the damage (job.Patch).
//   - If the store cannot patch in place, the turn builds a new segment in steps (job.Rewrite), requests a
//     copy for each damaged range on the way, and installs the result (job.SwapRewrite).
//
// A pass gives a turn to each suspect range. A range that no replica can supply waits for the next pass.
//
// For a log that is to be discarded, a turn instead has the leader verify one part of its own log.
type repairTurn struct {
	repairer  *repairer
	partition *Partition
	damage    *damage

	found     storage.RepairProgress // by the inspection: damage in [From, To), and where to go on (Next)
	need      storage.RepairProgress // [From, To) are the offsets to request
	writing   bool                   // a job that changes files is outstanding
	rewriting bool                   // the store holds an unfinished rewrite

	// recopyHelps says that if this turn fails, a copy of the leader's whole log may succeed.
	recopyHelps bool

	sources []metadata.NodeID // not yet asked for need
	asked   metadata.NodeID   // the replica that got the last request
	request *wire.Repair      // awaits a reply until replyBy
	replyBy clock.Instant     // clock.Never without a request
}

// obsolete reports whether the log was dropped or discarded, or the node is stopping.
func (rt *repairTurn) obsolete() bool {
	t, p := rt.repairer.table, rt.partition
	return t.maintenance.stopped || t.partition(p.log()) != p || p.damage() != rt.damage
}

func (rt *repairTurn) inspect(out *Out) {
	t, p, s := rt.repairer.table, rt.partition, rt.damage.suspects[0]
	t.lastTicket++
	out.Jobs = append(out.Jobs, job.Inspect{Ticket: t.lastTicket, Log: p.log(), View: p.view, From: s.from, Near: s.near})
}

// write submits a job that changes files.
func (rt *repairTurn) write(j job.Job, out *Out) {
	rt.writing = true
	rt.repairer.table.submit(rt.partition, j, out)
}

// done takes the result of the turn's job. It first records what the job has changed, which applies even if
// the turn is obsolete, and then chooses the next step.
func (rt *repairTurn) done(res job.Result, at Moment, out *Out) {
	t, p := rt.repairer.table, rt.partition
	rt.writing = false
	switch res.Job.(type) {
	case job.StopRewrite:
		rt.rewriting = false
		rt.end(at, out)
		return
	case job.Patch, job.SwapRewrite:
		if rt.rewriting = false; res.Err == nil && t.partition(p.log()) == p {
			p.advanceView(res.View)
		}
	case job.Rewrite:
		rt.rewriting = res.Err == nil
		t.spaceOf(p).Issued(res.Repair.WrittenBytes)
		t.spaceOf(p).Completed(res.Repair.WrittenBytes, at.Now)
	}
	t.Stats.RepairedBytes += res.Repair.CopiedBytes
	if res.Repair.CopiedBytes > 0 {
		rt.damage.copiedBytes += res.Repair.CopiedBytes
		rt.damage.source = rt.asked
	}
	_, inspection := res.Job.(job.Inspect)
	switch {
	case rt.obsolete():
		rt.end(at, out)
	// For an inspection, a DamageError is a finding and not a failure.
	case inspection && (res.Err == nil || errors.As(res.Err, new(*storage.DamageError))):
		rt.inspected(res.Repair, res.Err, at, out)
	case errors.Is(res.Err, storage.ErrNoSpace):
		rt.outOfSpace(at, out)
	case res.Err != nil:
		if !errors.Is(res.Err, storage.ErrGone) {
			out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "repair step failed; retrying", Attrs: append(p.attrs(), slog.String("err", res.Err.Error()))})
		}
		rt.damage.retryAt = at.Now.Add(repairTick)
		rt.end(at, out)
	default:
		rt.written(res, at, out)
	}
}

// inspected acts on an inspection, which has found damage unless cause is nil.
func (rt *repairTurn) inspected(found storage.RepairProgress, cause error, at Moment, out *Out) {
	t, p, d := rt.repairer.table, rt.partition, rt.damage
	// It is unknown what the log should hold, so only a copy of the whole log helps.
	if found.Unrepairable {
		t.markOffline(p, cause, at, out)
		rt.end(at, out)
		return
	}
	if cause == nil {
		// This part is intact. The rest of the suspect is inspected by offset, and no longer by file
		// position.
		d.suspects[0].near = nil
		rt.found = found
		rt.skipPast(at, out)
		return
	}
	// The suspect now begins at the damage, and covers at least all of it.
	s := &d.suspects[0]
	*s = suspect{from: found.From, to: max(s.to, found.To, found.From+1)}
	// Log messages and health reports describe the first damage of the pass that is not repaired.
	if len(d.failed) == 0 {
		d.cause, d.from, d.to = cause, found.From, found.To
	}
	if !d.located && t.canCopyRanges(p) {
		out.Lines = append(out.Lines, Line{Level: slog.LevelError, Text: "log is corrupt; repairing it from other replicas", Attrs: d.attrs(p)})
	}
	// If damage recurs where the last patch was written, the disk does not keep data there, so the segment
	// is rewritten to a new file.
	found.Rewrite = found.Rewrite || found.From == d.patchedAt
	d.located, rt.found = true, found
	// An empty range means that only the index is damaged, which needs no copy.
	if found.From == found.To && t.recoveryEnabled() {
		rt.write(job.Patch{Log: p.log(), Damage: found}, out)
		return
	}
	rt.fetch(found, at, out)
}

// written continues after a Patch, Rewrite or SwapRewrite that has returned no error. The store may still
// have rejected the copy, in which case it has taken no bytes from it (CopiedBytes is 0).
func (rt *repairTurn) written(res job.Result, at Moment, out *Out) {
	t, p, step := rt.repairer.table, rt.partition, res.Repair
	switch j := res.Job.(type) {
	case job.SwapRewrite:
		rt.skipPast(at, out)
	case job.Patch:
		switch {
		case step.CopiedBytes > 0:
			rt.damage.patchedAt = rt.found.From
			rt.end(at, out) // the next inspection confirms it
		// The store has rejected the copy.
		case !step.Rewrite:
			rt.unusable(at, out)
		// The store asks for a rewrite, which may use part of the disk reserve (Allows(true)).
		case !t.spaceOf(p).Allows(true):
			rt.outOfSpace(at, out)
		default:
			t.cleaner.abandon(p) // the rewrite replaces an input of a running compaction
			rt.rewriting = true
			rt.write(job.Rewrite{Log: p.log(), View: res.View, From: rt.found.From}, out)
		}
	case job.Rewrite:
		switch {
		case step.Swap: // the new segment is complete
			rt.write(job.SwapRewrite{Log: p.log()}, out)
		case !t.spaceOf(p).Allows(true):
			rt.outOfSpace(at, out)
		case len(j.Copy.Batches) > 0 && step.CopiedBytes == 0: // the store has rejected the copy
			rt.unusable(at, out)
		case step.From < step.To: // the next step needs a copy of these offsets
			rt.fetch(step, at, out)
		default:
			rt.write(job.Rewrite{Log: p.log()}, out)
		}
	}
}

// fetch asks the running replicas for a range, one at a time: first the one that helped last, then the ISR,
// then the others.
func (rt *repairTurn) fetch(need storage.RepairProgress, at Moment, out *Out) {
	t, p := rt.repairer.table, rt.partition
	rt.need, rt.sources = need, nil
	if state, ok := t.image.Partition(p.topic.ID, p.index); ok && t.recoveryEnabled() {
		for _, n := range slices.Concat([]metadata.NodeID{rt.damage.source}, state.ISR, state.Replicas) {
			if b := t.brokerOf(p, n); b != nil && b.Active && n != t.node.Self && !slices.Contains(rt.sources, n) {
				rt.sources = append(rt.sources, n)
			}
		}
	}
	rt.askNext(at, out)
}

// askNext requests the needed range from the next replica, or fails the turn if none is left.
func (rt *repairTurn) askNext(at Moment, out *Out) {
	if len(rt.sources) == 0 {
		rt.fail(at, out)
		return
	}
	to := rt.sources[0]
	rt.sources = rt.sources[1:]
	rt.ask(to, &wire.Repair{Kind: wire.RepairRead, From: rt.need.From, To: rt.need.To}, at, out)
}

// verifyLeader has the leader verify the next part of its log.
func (rt *repairTurn) verifyLeader(at Moment, out *Out) {
	r, check := &rt.partition.replica, &rt.damage.leaderCheck
	if check.epoch != r.Epoch() {
		*check = leaderVerification{epoch: r.Epoch()}
	}
	rt.ask(r.Leader(), &wire.Repair{Kind: wire.RepairVerify, From: check.next}, at, out)
}

func (rt *repairTurn) ask(to metadata.NodeID, req *wire.Repair, at Moment, out *Out) {
	t := rt.repairer.table
	t.lastTicket++
	// The id has the broker epoch above a 40-bit counter, so that a reply to an earlier process of this
	// broker matches no request.
	req.Node, req.ID, req.Log = t.node.Self, uint64(t.node.Epoch)<<40^uint64(t.lastTicket), rt.partition.log()
	rt.asked, rt.request, rt.replyBy = to, req, at.Now.Add(rt.damage.timeout)
	rt.repairer.wakeAt = min(rt.repairer.wakeAt, rt.replyBy)
	out.Repairs = append(out.Repairs, RepairTo{to, req})
}

// timedOut handles a request without a reply. A range is requested from the next replica, but only the leader
// can verify its log.
func (rt *repairTurn) timedOut(at Moment, out *Out) {
	assert.Reached("partition: repair request times out")
	d, req := rt.damage, rt.request
	rt.request, rt.replyBy, d.timeout = nil, clock.Never, min(2*d.timeout, maxReplyTimeout)
	if rt.obsolete() || req.Kind == wire.RepairVerify {
		rt.end(at, out)
	} else {
		rt.askNext(at, out)
	}
}

// replied takes a peer's message, if it is the reply to the outstanding request.
func (rt *repairTurn) replied(m *wire.Repair, at Moment, out *Out) {
	p, d, req := rt.partition, rt.damage, rt.request
	if req == nil || m.Node != rt.asked || m.ID != req.ID || m.Log != req.Log {
		return
	}
	rt.request, rt.replyBy = nil, clock.Never
	// corruptToo lists the replicas whose latest reply was that they are damaged.
	if d.corruptToo = slices.DeleteFunc(d.corruptToo, func(n metadata.NodeID) bool { return n == m.Node }); m.Kind == wire.RepairCorrupt {
		assert.Reached("partition: source of a repair is corrupt too")
		d.corruptToo = append(d.corruptToo, m.Node)
	}
	switch {
	case rt.obsolete():
		rt.end(at, out)
	case req.Kind == wire.RepairVerify:
		rt.leaderReplied(m, at, out)
	case m.Kind != wire.RepairCopy:
		rt.askNext(at, out)
	case len(m.Copy.Batches) == 0:
		rt.unusable(at, out)
	case rt.rewriting:
		rt.write(job.Rewrite{Log: p.log(), Copy: m.Copy}, out)
	default:
		rt.write(job.Patch{Log: p.log(), Damage: rt.found, Copy: m.Copy}, out)
	}
}

// leaderReplied records how far the leader has verified its log. A RepairVerified says that the log is intact
// below m.From and ends at m.To. The first reply fixes the end, so that new records do not prolong the check.
func (rt *repairTurn) leaderReplied(m *wire.Repair, at Moment, out *Out) {
	t, p, check := rt.repairer.table, rt.partition, &rt.damage.leaderCheck
	if m.Kind != wire.RepairVerified {
		check.retryAt = at.Now.Add(repairTick)
	} else if check.next = m.From; !check.begun {
		check.begun, check.end = true, m.To
	}
	if t.mayDiscard(p) {
		assert.Reached("partition: leader verified before a log is discarded")
		// Fetch again. The leader's response makes the follower discard its log.
		t.follower.updatePosition(p, at, out)
	}
	rt.end(at, out)
}

// unusable moves on from a source that lacks the range, or has compacted it incompatibly. If that is the
// leader, its log is no use for this range but could still replace the whole log.
func (rt *repairTurn) unusable(at Moment, out *Out) {
	rt.recopyHelps = rt.recopyHelps || rt.asked == rt.partition.replica.Leader()
	rt.askNext(at, out)
}

// outOfSpace gives up a rewrite. Discarding the log would make room for its copy.
func (rt *repairTurn) outOfSpace(at Moment, out *Out) {
	rt.recopyHelps = true
	rt.fail(at, out)
}

// fail leaves the damage that the turn has found for the next pass.
func (rt *repairTurn) fail(at Moment, out *Out) {
	d := rt.damage
	d.failed = addSuspect(d.failed, suspect{from: rt.found.From, to: max(rt.found.To, rt.found.From+1)})
	d.wantsRecopy = d.wantsRecopy || rt.recopyHelps
	rt.skipPast(at, out)
}

// skipPast ends the turn, and continues the pass after the part that it has dealt with.
func (rt *repairTurn) skipPast(at Moment, out *Out) {
	p, d := rt.partition, rt.damage
	s := &d.suspects[0]
	if s.from = rt.found.Next; s.from >= min(s.to, p.view.End()) {
		d.suspects = d.suspects[1:]
	}
	rt.repairer.endPass(p, at, out)
	rt.end(at, out)
}

// end releases the turn. If a rewrite is unfinished, it first submits a job that removes the output, and done
// calls end again.
func (rt *repairTurn) end(at Moment, out *Out) {
	r := rt.repairer
	if rt.rewriting && !r.table.maintenance.stopped { // closing the store removes it too
		rt.write(job.StopRewrite{}, out)
		return
	}
	r.turn, r.wakeAt = nil, at.Now
}
