package quorum

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"
)

// reads tracks the leader's ReadIndex requests until a majority has confirmed its leadership.
type reads struct {
	self *localNode

	pending     []pendingRead // oldest first
	lastContext uint64        // numbers the requests for raft, which must never see one twice
	// requested counts the requests passed to raft since the leader last changed. It serves to reject a heartbeat
	// response that confirms more reads than that.
	requested uint64
}

type pendingRead struct {
	context uint64
	ticket  Ticket
}

// ReadIndex starts a linearizable read. ticket is the caller's id for it. Unless ReadIndex returns an error,
// the ticket appears exactly once in Output.Reads or Output.LostReads. Everything that any leader acknowledged
// before this call is at or below the read's index. A sole voter completes the read at once.
func (q *Quorum) ReadIndex(ticket Ticket, out *Output) error {
	if !q.Leading() {
		return ErrNotLeader
	}
	if q.self.isSoleVoter() {
		out.Reads = append(out.Reads, Read{ticket, Index(q.self.raft.BasicStatus().GetCommit())})
		return nil
	}
	q.reads.request(ticket)
	q.run(out)
	return nil
}

func (r *reads) request(ticket Ticket) {
	r.lastContext++
	r.requested++
	r.pending = append(r.pending, pendingRead{r.lastContext, ticket})
	r.self.raft.ReadIndex(binary.LittleEndian.AppendUint64(nil, r.lastContext))
}

// complete completes the reads that raft has confirmed. A confirmation also covers all earlier requests.
func (r *reads) complete(states []raft.ReadState, out *Output) {
	for _, s := range states {
		context := binary.LittleEndian.Uint64(s.RequestCtx)
		for len(r.pending) > 0 && r.pending[0].context <= context {
			out.Reads = append(out.Reads, Read{r.pending[0].ticket, Index(s.Index)})
			r.pending = r.pending[1:]
		}
	}
}

// completeAsSoleVoter completes the reads that wait for voters which have since been
// removed.
func (r *reads) completeAsSoleVoter(out *Output) {
	if len(r.pending) == 0 || !r.self.isSoleVoter() || !r.self.isLeader() {
		return
	}
	commit := Index(r.self.raft.BasicStatus().GetCommit())
	for _, read := range r.pending {
		out.Reads = append(out.Reads, Read{read.ticket, commit})
	}
	r.pending = r.pending[:0]
}

// failAll fails all pending reads after a change of leader.
func (r *reads) failAll(out *Output) {
	for _, read := range r.pending {
		out.LostReads = append(out.LostReads, read.ticket)
	}
	r.pending = nil
	r.requested = 0
}
