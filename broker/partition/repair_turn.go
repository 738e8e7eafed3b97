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

// The bounds of the timeout for a peer's reply, which doubles after every request that gets none.
const (
	minReplyTimeout = 2 * time.Second
	maxReplyTimeout = 16 * time.Second
)

// A repairAttempt is one step in the repair of a corrupt log. The log's corruption state lists its suspects, the
// ranges that may be corrupt. The node's repairer (repair.go) runs one attempt at a time, and the attempt has one job
// or request outstanding at a time:
//
//   - It inspects the first suspect range of the log (job.Inspect).
//   - If it finds corruption, it asks the other replicas one by one for a copy, that is, for their batches at
//     the corrupt offsets.
//   - It writes the copy over the corruption (job.Patch).
//   - If the store cannot patch in place, the attempt builds a new segment in steps (job.Rewrite), requests a
//     copy for each corrupt range on the way, and installs the result (job.SwapRewrite).
//
// A pass makes an attempt at each suspect range. A range that no replica can supply waits for the next pass.
//
// The last resort is a recopy: the replica discards its log and fetches all of it again. That is safe only if the
// leader's log is intact. So before a recopy, each attempt instead asks the leader to verify the next part of the
// leader's log (verifyLeader).
type repairAttempt struct {
	repairer   *repairer
	partition  *Partition
	corruption *corruption

	inspection  storage.RepairProgress // the inspection found corruption in [From, To), and resumes at Next
	neededRange storage.RepairProgress // [From, To) are the offsets to request
	writing     bool                   // a job that changes files is outstanding
	rewriting   bool                   // the store holds an unfinished rewrite

	// recopyHelps says that if this attempt fails, a copy of the leader's whole log may succeed.
	recopyHelps bool

	sources       []metadata.NodeID // not yet asked for neededRange
	requestedFrom metadata.NodeID   // the replica that got the last request
	request       *wire.Repair      // awaits a reply until replyDeadline
	replyDeadline clock.Instant     // clock.Never without a request
}

// obsolete reports whether the log was dropped or discarded, or the node is stopping.
func (ra *repairAttempt) obsolete() bool {
	t, p := ra.repairer.table, ra.partition
	return t.maintenance.stopped || !t.stillOpen(p) || p.corruption() != ra.corruption
}

func (ra *repairAttempt) inspect(out *Out) {
	t, p := ra.repairer.table, ra.partition
	s := ra.corruption.suspects[0]
	t.lastTicket++
	out.Jobs = append(out.Jobs, job.Inspect{Ticket: t.lastTicket, Log: p.logID(), View: p.view, From: s.from, Near: s.readErr})
}

// submitWrite submits a job that changes files.
func (ra *repairAttempt) submitWrite(j job.Job, out *Out) {
	ra.writing = true
	ra.repairer.table.submit(ra.partition, j, out)
}

// jobDone takes the result of the attempt's job. It first records what the job has changed, which applies even
// if the attempt is obsolete, and then chooses the next step.
func (ra *repairAttempt) jobDone(res job.Result, at Moment, out *Out) {
	t, p := ra.repairer.table, ra.partition
	ra.writing = false
	switch res.Job.(type) {
	case job.StopRewrite:
		ra.rewriting = false
		ra.end(at, out)
		return
	case job.Patch, job.SwapRewrite:
		ra.rewriting = false
		if res.Err == nil && t.stillOpen(p) {
			p.advanceView(res.View)
		}
	case job.Rewrite:
		ra.rewriting = res.Err == nil
		// The size of the output is known only now, so it is counted as submitted and completed at once.
		t.spaceOf(p).WriteSubmitted(res.Repair.WrittenBytes)
		t.spaceOf(p).WriteCompleted(res.Repair.WrittenBytes, at.Now)
	}
	t.Stats.RepairedBytes += res.Repair.CopiedBytes
	if res.Repair.CopiedBytes > 0 {
		ra.corruption.copiedBytes += res.Repair.CopiedBytes
		ra.corruption.lastSource = ra.requestedFrom
	}

	_, isInspection := res.Job.(job.Inspect)
	switch {
	case ra.obsolete():
		ra.end(at, out)
	// For an inspection, a DamageError is a finding and not a failure.
	case isInspection && (res.Err == nil || isCorruption(res.Err)):
		ra.inspectionDone(res.Repair, res.Err, at, out)
	case errors.Is(res.Err, storage.ErrNoSpace):
		ra.outOfSpace(at, out)
	case res.Err != nil:
		if !errors.Is(res.Err, storage.ErrGone) {
			out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "repair step failed; retrying",
				Attrs: append(p.attrs(), slog.String("err", res.Err.Error()))})
		}
		ra.corruption.retryAt = at.Now.Add(repairCheckInterval)
		ra.end(at, out)
	default:
		ra.writeDone(res, at, out)
	}
}

// inspectionDone acts on an inspection, which has found corruption unless cause is nil.
func (ra *repairAttempt) inspectionDone(found storage.RepairProgress, cause error, at Moment, out *Out) {
	t, p, corrupted := ra.repairer.table, ra.partition, ra.corruption
	// It is unknown what the log should hold, so only a copy of the whole log helps.
	if found.Unrepairable {
		t.takeOfflineForRecopy(p, cause, at, out)
		ra.end(at, out)
		return
	}
	if cause == nil {
		// This part is intact. The rest of the suspect is inspected by offset, and no longer by file
		// position.
		corrupted.suspects[0].readErr = nil
		ra.inspection = found
		ra.advanceSuspect(at, out)
		return
	}
	// The suspect now begins at the corruption, and covers at least all of it.
	s := &corrupted.suspects[0]
	*s = suspectRange{from: found.From, to: max(s.to, found.To, found.From+1)}
	// Log messages and health reports describe the first corruption of the pass that is not repaired.
	if len(corrupted.failed) == 0 {
		corrupted.cause = cause
		corrupted.from = found.From
		corrupted.to = found.To
	}
	if !corrupted.confirmed && t.canCopyRanges(p) {
		out.Lines = append(out.Lines, Line{Level: slog.LevelError, Text: "log is corrupt; repairing it from other replicas",
			Attrs: corrupted.attrs(p)})
	}
	// If corruption recurs where the last patch was written, the disk does not keep data there, so the
	// segment is rewritten to a new file.
	found.Rewrite = found.Rewrite || found.From == corrupted.patchedAt
	corrupted.confirmed = true
	ra.inspection = found
	// An empty range means that only the index is corrupt, which needs no copy.
	if found.From == found.To && t.recoveryEnabled() {
		ra.submitWrite(job.Patch{Log: p.logID(), Damage: found}, out)
		return
	}
	ra.requestRange(found, at, out)
}

// writeDone continues after a Patch, Rewrite or SwapRewrite that has returned no error. The store may still
// have rejected the copy, in which case it has taken no bytes from it (CopiedBytes is 0).
func (ra *repairAttempt) writeDone(res job.Result, at Moment, out *Out) {
	t, p, step := ra.repairer.table, ra.partition, res.Repair
	switch j := res.Job.(type) {
	case job.SwapRewrite:
		ra.advanceSuspect(at, out)
	case job.Patch:
		switch {
		case step.CopiedBytes > 0:
			ra.corruption.patchedAt = ra.inspection.From
			ra.end(at, out) // the next inspection confirms it
		// The store has rejected the copy.
		case !step.Rewrite:
			ra.skipSource(at, out)
		// The store asks for a rewrite, which may use part of the disk reserve.
		case !t.spaceOf(p).AllowsWrite(essentialWrite):
			ra.outOfSpace(at, out)
		default:
			t.cleaner.abandonPass(p) // the rewrite replaces an input of a running compaction
			ra.rewriting = true
			ra.submitWrite(job.Rewrite{Log: p.logID(), View: res.View, From: ra.inspection.From}, out)
		}
	case job.Rewrite:
		switch {
		case step.Swap: // the new segment is complete
			ra.submitWrite(job.SwapRewrite{Log: p.logID()}, out)
		case !t.spaceOf(p).AllowsWrite(essentialWrite):
			ra.outOfSpace(at, out)
		case len(j.Copy.Batches) > 0 && step.CopiedBytes == 0: // the store has rejected the copy
			ra.skipSource(at, out)
		case step.From < step.To: // the next step needs a copy of these offsets
			ra.requestRange(step, at, out)
		default:
			ra.submitWrite(job.Rewrite{Log: p.logID()}, out)
		}
	}
}

// requestRange asks the running replicas for a range, one at a time: first the one that helped last, then the ISR,
// then the others.
func (ra *repairAttempt) requestRange(need storage.RepairProgress, at Moment, out *Out) {
	t, p := ra.repairer.table, ra.partition
	ra.neededRange = need
	ra.sources = nil
	if state, ok := t.image.Partition(p.topic.ID, p.index); ok && t.recoveryEnabled() {
		for _, n := range slices.Concat([]metadata.NodeID{ra.corruption.lastSource}, state.ISR, state.Replicas) {
			if b := t.brokerOf(p, n); b != nil && b.Active && n != t.node.Self && !slices.Contains(ra.sources, n) {
				ra.sources = append(ra.sources, n)
			}
		}
	}
	ra.requestFromNext(at, out)
}

// requestFromNext requests the needed range from the next replica, or fails the attempt if none is left.
func (ra *repairAttempt) requestFromNext(at Moment, out *Out) {
	if len(ra.sources) == 0 {
		ra.fail(at, out)
		return
	}
	to := ra.sources[0]
	ra.sources = ra.sources[1:]
	ra.sendRequest(to, &wire.Repair{Kind: wire.RepairRead, From: ra.neededRange.From, To: ra.neededRange.To}, at, out)
}

// verifyLeader has the leader verify the next part of its log.
func (ra *repairAttempt) verifyLeader(at Moment, out *Out) {
	r, check := &ra.partition.replica, &ra.corruption.leaderCheck
	if check.epoch != r.Epoch() {
		*check = leaderVerification{epoch: r.Epoch()}
	}
	ra.sendRequest(r.Leader(), &wire.Repair{Kind: wire.RepairVerify, From: check.next}, at, out)
}

func (ra *repairAttempt) sendRequest(to metadata.NodeID, req *wire.Repair, at Moment, out *Out) {
	t := ra.repairer.table
	t.lastTicket++
	// The id has the broker epoch above a counter, so that a reply to an earlier process of this broker
	// matches no request.
	const counterBits = 40
	req.ID = (uint64(t.node.Epoch) << counterBits) ^ uint64(t.lastTicket)
	req.Node = t.node.Self
	req.Log = ra.partition.logID()
	ra.requestedFrom, ra.request = to, req
	ra.replyDeadline = at.Now.Add(ra.corruption.replyTimeout)
	ra.repairer.wakeAt = min(ra.repairer.wakeAt, ra.replyDeadline)
	out.Repairs = append(out.Repairs, RepairTo{to, req})
}

// timedOut handles a request without a reply. A range is requested from the next replica, but only the leader
// can verify its log.
func (ra *repairAttempt) timedOut(at Moment, out *Out) {
	assert.Reached("partition: repair request times out")
	corrupted, req := ra.corruption, ra.request
	ra.request, ra.replyDeadline = nil, clock.Never
	corrupted.replyTimeout = min(2*corrupted.replyTimeout, maxReplyTimeout)
	if ra.obsolete() || req.Kind == wire.RepairVerify {
		ra.end(at, out)
	} else {
		ra.requestFromNext(at, out)
	}
}

// handleReply takes a peer's message, if it is the reply to the outstanding request.
func (ra *repairAttempt) handleReply(reply *wire.Repair, at Moment, out *Out) {
	p, corrupted, req := ra.partition, ra.corruption, ra.request
	if req == nil || reply.Node != ra.requestedFrom || reply.ID != req.ID || reply.Log != req.Log {
		return
	}
	ra.request, ra.replyDeadline = nil, clock.Never
	// corruptPeers lists the replicas whose latest reply was that they are corrupt.
	corrupted.corruptPeers = slices.DeleteFunc(corrupted.corruptPeers, func(n metadata.NodeID) bool { return n == reply.Node })
	if reply.Kind == wire.RepairCorrupt {
		assert.Reached("partition: source of a repair is corrupt too")
		corrupted.corruptPeers = append(corrupted.corruptPeers, reply.Node)
	}
	switch {
	case ra.obsolete():
		ra.end(at, out)
	case req.Kind == wire.RepairVerify:
		ra.handleVerifyReply(reply, at, out)
	case reply.Kind != wire.RepairCopy:
		ra.requestFromNext(at, out)
	case len(reply.Copy.Batches) == 0:
		ra.skipSource(at, out)
	case ra.rewriting:
		ra.submitWrite(job.Rewrite{Log: p.logID(), Copy: reply.Copy}, out)
	default:
		ra.submitWrite(job.Patch{Log: p.logID(), Damage: ra.inspection, Copy: reply.Copy}, out)
	}
}

// handleVerifyReply records how far the leader has verified its log. A RepairVerified says that the log is intact
// below reply.From and ends at reply.To. The first reply fixes the end, so that new records do not prolong
// the check.
func (ra *repairAttempt) handleVerifyReply(reply *wire.Repair, at Moment, out *Out) {
	t, p, check := ra.repairer.table, ra.partition, &ra.corruption.leaderCheck
	if reply.Kind != wire.RepairVerified {
		check.retryAt = at.Now.Add(repairCheckInterval)
	} else {
		check.next = reply.From
		if !check.hasEnd {
			check.hasEnd, check.end = true, reply.To
		}
	}
	if t.mayDiscard(p) {
		assert.Reached("partition: leader verified before a log is discarded")
		// Fetch again. The leader's response makes the follower discard its log.
		t.follower.updatePosition(p, at, out)
	}
	ra.end(at, out)
}

// skipSource moves on from a source that lacks the range, or has compacted it incompatibly. If that is the
// leader, its log is no use for this range but could still replace the whole log.
func (ra *repairAttempt) skipSource(at Moment, out *Out) {
	ra.recopyHelps = ra.recopyHelps || ra.requestedFrom == ra.partition.replica.Leader()
	ra.requestFromNext(at, out)
}

// outOfSpace gives up a rewrite. Discarding the log would make room for its copy.
func (ra *repairAttempt) outOfSpace(at Moment, out *Out) {
	ra.recopyHelps = true
	ra.fail(at, out)
}

// fail leaves the corruption that the attempt has found for the next pass.
func (ra *repairAttempt) fail(at Moment, out *Out) {
	corrupted := ra.corruption
	corrupted.failed = addSuspect(corrupted.failed, suspectRange{from: ra.inspection.From, to: max(ra.inspection.To, ra.inspection.From+1)})
	corrupted.wantsRecopy = corrupted.wantsRecopy || ra.recopyHelps
	ra.advanceSuspect(at, out)
}

// advanceSuspect ends the attempt, and continues the pass after the part that it has dealt with.
func (ra *repairAttempt) advanceSuspect(at Moment, out *Out) {
	p, corrupted := ra.partition, ra.corruption
	s := &corrupted.suspects[0]
	s.from = ra.inspection.Next
	if s.from >= min(s.to, p.view.End()) {
		corrupted.suspects = corrupted.suspects[1:]
	}
	ra.repairer.endPass(p, at, out) // does nothing while suspects remain
	ra.end(at, out)
}

// end releases the attempt. If a rewrite is unfinished, it first submits a job that removes the output, and
// jobDone calls end again.
func (ra *repairAttempt) end(at Moment, out *Out) {
	r := ra.repairer
	if ra.rewriting && !r.table.maintenance.stopped { // closing the store removes it too
		ra.submitWrite(job.StopRewrite{}, out)
		return
	}
	r.attempt = nil
	r.wakeAt = at.Now
}
