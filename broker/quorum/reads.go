package quorum

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"
)

// reads tracks the leader's ReadIndex requests until a majority has confirmed its leadership.
type reads struct {
	pending   []pendingRead // oldest first
	context   uint64        // of the latest request; raft must never see one twice
	requested uint64        // requests passed to raft since the leader last changed
}

type pendingRead struct {
	context uint64
	ticket  Ticket
}

// ReadIndex starts a linearizable read. Unless it returns an error, the caller's ticket
// appears exactly once in Out.Reads or Out.LostReads. Everything that any leader acknowledged
// before this call is at or below the read's index. A sole voter completes the read at once.
func (q *Quorum) ReadIndex(ticket Ticket, out *Out) error {
	if !q.Leading() {
		return ErrNotLeader
	}
	if q.soleVoter() {
		out.Reads = append(out.Reads, Read{ticket, Index(q.raft.BasicStatus().GetCommit())})
		return nil
	}
	q.requestRead(ticket)
	q.run(out)
	return nil
}

func (q *Quorum) requestRead(ticket Ticket) {
	r := &q.reads
	r.context++
	r.requested++
	r.pending = append(r.pending, pendingRead{r.context, ticket})
	q.raft.ReadIndex(binary.LittleEndian.AppendUint64(nil, r.context))
}

// completeReads completes the reads that raft has confirmed.
func (q *Quorum) completeReads(states []raft.ReadState, out *Out) {
	r := &q.reads
	for _, s := range states {
		context := binary.LittleEndian.Uint64(s.RequestCtx)
		for len(r.pending) > 0 && r.pending[0].context <= context {
			out.Reads = append(out.Reads, Read{r.pending[0].ticket, Index(s.Index)})
			r.pending = r.pending[1:]
		}
	}
}

// completeReadsAsSoleVoter completes the reads that wait for voters which have since been
// removed.
func (q *Quorum) completeReadsAsSoleVoter(out *Out) {
	r := &q.reads
	if len(r.pending) == 0 || !q.soleVoter() || !q.Leading() {
		return
	}
	commit := Index(q.raft.BasicStatus().GetCommit())
	for _, w := range r.pending {
		out.Reads = append(out.Reads, Read{w.ticket, commit})
	}
	r.pending = r.pending[:0]
}

// failReads fails all pending reads after a change of leader.
func (q *Quorum) failReads(out *Out) {
	r := &q.reads
	for _, w := range r.pending {
		out.LostReads = append(out.LostReads, w.ticket)
	}
	r.pending, r.requested = nil, 0
}
