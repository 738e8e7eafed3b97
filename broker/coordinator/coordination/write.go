package coordination

// A shard is the state machine of one partition of a coordinator's topic. This file appends the writes of shards,
// and decides when their responses may be sent. A response must meet two conditions:
//  1. The shard's writes so far have committed, since the response may reflect them. Until then it waits in
//     the newest pendingWrite.
//  2. There is proof that this node was still the leader when the shard produced the response. Otherwise
//     another coordinator may have newer state. Until then it waits in partition.heldReplies.
//
// There are three kinds of proof: the broker's lease (SetLeaseEnd), an explicit check by the node
// (LeadershipConfirmed), and the commit of a write from the same event or a later one. An earlier write
// proves nothing, since it may have been replicated before another leader was elected.

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Append asks for a batch to be appended to a local partition with acks=all.
type Append struct {
	Seq   uint64
	Index int32
	Batch record.Batch
}

// pendingWrite is an append in flight and the responses deferred until it commits.
type pendingWrite struct {
	seq          uint64
	deadline     clock.Instant
	timedOut     bool // the deadline has passed; responses that would wait for this write fail at once
	done         bool // the append has committed; its responses still wait for any earlier write
	replies      []wire.Reply
	onCommit     Operation   // the shard's callback, Write.Committed, or nil
	onMarkerDone func(error) // the callback of AppendMarker, or nil
}

// heldReply is a response that waits for proof of leadership.
type heldReply struct {
	reply      wire.Reply
	producedAt clock.Instant // when the shard produced the response
	deadline   clock.Instant
}

// applyEffects carries out the effects of the operation that has just run on p's shard.
func (rt *Runtime) applyEffects(p *partition, at EventTime, out *Output) {
	rt.applyEffectsSince(p.logEnd, p, at, out)
	rt.scheduleWake(p)
}

// applyEffectsSince does the work of applyEffects. One event may run several operations, through Effects.FollowUps.
// end is the log end offset before the first of them, so the event has written if the log is longer now.
func (rt *Runtime) applyEffectsSince(end record.Offset, p *partition, at EventTime, out *Output) {
	fx := rt.effects
	rt.effects = Effects{}
	out.LogEntries = append(out.LogEntries, fx.LogEntries...)
	for _, w := range fx.Writes {
		rt.write(p, w, at, out)
	}
	for _, c := range fx.Calls {
		rt.sendCall(c, p, out)
	}
	for _, r := range fx.Replies {
		// A valid lease is proof of leadership, and so is the commit of this event's own write. Without
		// either, hold the response and ask the node to check that it is still the leader.
		if at.Now < rt.leaseEnd || p.logEnd > end {
			p.replyAfterWrites(r, out)
		} else {
			assert.Reached("coordinator: response waits for the lease")
			p.heldReplies = append(p.heldReplies, heldReply{r, at.Now, at.Now.Add(rt.cfg.Timeout)})
			out.ConfirmLeadership = append(out.ConfirmLeadership, p.index)
		}
	}
	for _, op := range fx.FollowUps {
		op(at, &rt.effects)
		rt.applyEffectsSince(end, p, at, out)
	}
}

// write replays the records of w on the shard, and appends them to the log as one batch.
func (rt *Runtime) write(p *partition, w Write, at EventTime, out *Output) {
	builder := record.NewBuilder()
	for _, r := range w.Records {
		p.replayNewRecord(r, w.Txn, at)
		builder.Append(at.Time(), r.Key, r.Value)
	}
	var options record.Options
	if t := w.Txn; t != nil {
		options.Producer = &record.Producer{ID: t.ProducerID, Epoch: t.ProducerEpoch, BaseSequence: record.NoSequence}
		options.Transactional = true
		options.Control = t.Control
	}
	pending := rt.append(p, builder.Build(options), at, out)
	pending.onCommit = w.Committed
}

// AppendMarker replays a transaction marker on a partition's shard and appends it. It
// calls done once: when the marker has committed, or with NOT_LEADER_OR_FOLLOWER if the
// shard is not active or is unloaded first.
func (rt *Runtime) AppendMarker(index int32, marker record.Batch, done func(error), at EventTime, out *Output) {
	p := rt.ledPartitions[index]
	if p == nil || !p.active {
		done(replica.ErrNotLeader)
		return
	}
	err := record.Walk(marker.Payload(), marker.Count(), func(r record.Record) error {
		txn := &Txn{ProducerID: marker.ProducerID(), ProducerEpoch: marker.ProducerEpoch(), Control: true}
		p.replayNewRecord(Record{r.Key, r.Value}, txn, at)
		return nil
	})
	assert.That(err == nil, "coordinator: malformed marker")
	pending := rt.append(p, marker, at, out)
	pending.onMarkerDone = done
	rt.scheduleWake(p)
}

// replayNewRecord replays a record that is about to be appended, and advances p.logEnd past it.
func (p *partition) replayNewRecord(r Record, txn *Txn, at EventTime) {
	err := p.shard.Replay(Entry{Record: r, Offset: p.logEnd, Timestamp: at.Time(), Txn: txn})
	assert.That(err == nil, "coordinator: shard cannot replay its own record")
	p.logEnd++
}

// append starts an append, and returns its pendingWrite so that the caller can set a callback. The
// held responses now wait for this append, whose commit proves the leadership that they lacked.
func (rt *Runtime) append(p *partition, b record.Batch, at EventTime, out *Output) *pendingWrite {
	w := &pendingWrite{seq: rt.trackInFlight(p), deadline: at.Now.Add(rt.cfg.Timeout)}
	for _, h := range p.heldReplies {
		w.replies = append(w.replies, h.reply)
	}
	p.heldReplies = nil
	p.pendingWrites = append(p.pendingWrites, w)
	out.Appends = append(out.Appends, Append{Seq: w.seq, Index: p.index, Batch: b})
	return w
}

// replyAfterWrites sends a response once the writes so far have committed. Writes complete in order, so it
// waits for the newest. If that one has already timed out, the request fails at once.
func (p *partition) replyAfterWrites(r wire.Reply, out *Output) {
	if len(p.pendingWrites) == 0 {
		p.reply(r, out)
		return
	}
	w := p.pendingWrites[len(p.pendingWrites)-1]
	if w.timedOut {
		p.fail(r.Caller.Seq, wire.ErrCoordinatorNotAvailable, out)
	} else {
		w.replies = append(w.replies, r)
	}
}

// AppendDone takes the result of an Append. After an error the batch may still commit.
func (rt *Runtime) AppendDone(seq uint64, err error, at EventTime, out *Output) {
	p := rt.takeInFlight(seq)
	if p == nil {
		return
	}
	if err != nil {
		assert.Reached("coordinator: append failed")
		rt.warn(p, out, "coordinator append failed; reloading the partition", err)
		rt.reload(p, at, out)
		return
	}
	// A successful append resets the backoff of reloads.
	p.load.reloadDelay = 0
	i := slices.IndexFunc(p.pendingWrites, func(w *pendingWrite) bool { return w.seq == seq })
	p.pendingWrites[i].done = true

	// Results may arrive in any order. Complete the writes in log order, up to the first without a result.
	for len(p.pendingWrites) > 0 && p.pendingWrites[0].done {
		w := p.pendingWrites[0]
		p.pendingWrites[0] = nil
		p.pendingWrites = p.pendingWrites[1:]
		for _, r := range w.replies {
			p.reply(r, out)
		}
		if w.onMarkerDone != nil {
			w.onMarkerDone(nil)
		}
		if w.onCommit != nil {
			w.onCommit(at, &rt.effects)
			rt.applyEffects(p, at, out)
		}
	}
}

// SetLeaseEnd sets the end of the broker's lease and sends the responses that waited for it.
func (rt *Runtime) SetLeaseEnd(until clock.Instant, at EventTime, out *Output) {
	rt.leaseEnd = until
	for p := range rt.sortedPartitions {
		// The lease covers every response that was produced before until. The bound below is inclusive.
		rt.LeadershipConfirmed(p.index, until-1, out)
	}
}

// LeadershipConfirmed reports that this node was the leader of a partition at some time after asOf. That releases
// the held responses that were produced up to asOf.
func (rt *Runtime) LeadershipConfirmed(index int32, asOf clock.Instant, out *Output) {
	p := rt.ledPartitions[index]
	if p == nil {
		return
	}
	for len(p.heldReplies) > 0 && p.heldReplies[0].producedAt <= asOf {
		p.replyAfterWrites(p.heldReplies[0].reply, out)
		p.heldReplies = p.heldReplies[1:]
	}
}

// nextTimeout returns when expireResponses has work to do, or clock.Never. Both lists are in deadline order.
func (p *partition) nextTimeout() clock.Instant {
	next := clock.Never
	if i := slices.IndexFunc(p.pendingWrites, func(w *pendingWrite) bool { return !w.timedOut }); i >= 0 {
		next = p.pendingWrites[i].deadline
	}
	if len(p.heldReplies) > 0 {
		next = min(next, p.heldReplies[0].deadline)
	}
	return next
}

// expireResponses fails the responses that have waited too long: with COORDINATOR_NOT_AVAILABLE if they waited for
// a write, and with NOT_COORDINATOR if they waited for proof of leadership. A write that has timed out
// stays pending, since it may still commit.
func (p *partition) expireResponses(now clock.Instant, out *Output) {
	for _, w := range p.pendingWrites {
		if w.deadline <= now && !w.timedOut {
			assert.Reached("coordinator: append timed out")
			for _, r := range w.replies {
				p.fail(r.Caller.Seq, wire.ErrCoordinatorNotAvailable, out)
			}
			w.timedOut = true
			w.replies = nil
		}
	}
	for len(p.heldReplies) > 0 && p.heldReplies[0].deadline <= now {
		p.fail(p.heldReplies[0].reply.Caller.Seq, wire.ErrNotCoordinator, out)
		p.heldReplies = p.heldReplies[1:]
	}
}
