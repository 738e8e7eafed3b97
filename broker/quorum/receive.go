package quorum

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/broker/clock"
)

// inbox holds the messages that arrive while a Save is outstanding. Raft's reaction to them
// could be neither sent nor saved yet, and processing them would blur which part of the log is
// durable.
type inbox struct {
	messages []Message
	bytes    int
}

// Messages beyond these limits are dropped, which the protocol tolerates.
const (
	maxInboxMessages = 4096
	maxInboxBytes    = 32 << 20
)

// activity is what this node has observed of a member.
type activity struct {
	id         uint64
	heardAt    clock.Instant
	caughtUpAt clock.Instant // when it last had every committed entry; known only to the leader
}

// Received handles a message from another node.
func (q *Quorum) Received(m Message, now clock.Instant, out *Out) {
	q.now = now
	if m.To != q.cfg.ID || m.From == q.cfg.ID || !q.hasIdentity {
		return
	}
	if q.saving != nil {
		q.enqueue(m)
		return
	}
	q.handleMessage(m, out)
	q.run(out)
}

// enqueue adds a message to the inbox. A message of the leader resets the election timer at
// once.
func (q *Quorum) enqueue(m Message) {
	size := 0
	if m.body != nil {
		for _, e := range m.body.GetEntries() {
			size += len(e.GetData())
		}
		size += len(m.body.GetSnapshot().GetData())
		if st := q.raft.BasicStatus(); q.fromLeader(m.body) && m.body.GetTerm() == st.GetTerm() {
			q.resetTimers()
		}
	} else {
		size = len(m.control.chunk.data)
	}
	if b := &q.inbox; len(b.messages) < maxInboxMessages && (b.bytes == 0 || b.bytes+size <= maxInboxBytes) {
		b.messages = append(b.messages, m)
		b.bytes += size
	}
}

func (q *Quorum) drainInbox(out *Out) {
	if len(q.inbox.messages) == 0 {
		return
	}
	messages := q.inbox.messages
	q.inbox = inbox{}
	for _, m := range messages {
		q.handleMessage(m, out)
	}
}

// handleMessage handles a control message, or checks a raft message and passes it to raft.
func (q *Quorum) handleMessage(m Message, out *Out) {
	if m.body == nil {
		q.handleControl(m, out)
		return
	}
	if m.body.GetTo() != q.id || q.queuedReset || !q.sameQuorum(m, out) {
		return
	}
	q.recordHeard(m.body.GetFrom())
	if q.fromDeadLeader(m.body) || !q.validInState(m.body) || !q.admit(m, out) || q.rewind(m.body, out) {
		return
	}
	if m.body.GetType() == raftpb.MsgHeartbeat {
		m.body = q.checkHeartbeat(m.body, out)
	}
	if err := q.raft.Step(m.body); err != nil {
		return // raft rejects responses of non-members; treat them as lost
	}
	if q.fromLeader(m.body) {
		q.resetTimers()
	}
	if m.body.GetType() == raftpb.MsgPreVoteResp && !m.body.GetReject() {
		q.election.elapsed = 0 // on a slow link the vote needs a timeout of its own
	}
	if t := m.body.GetType(); t == raftpb.MsgPreVote || t == raftpb.MsgVote {
		q.sendCommitIndex(m, out)
	}
}

// fromLeader reports whether m is an append, heartbeat or snapshot of the current leader.
func (q *Quorum) fromLeader(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		st := q.raft.BasicStatus()
		return st.Lead == m.GetFrom() && st.RaftState != raft.StateLeader
	}
	return false
}

// sameQuorum reports whether a raft message may cross from the sender's quorum to this node's.
// A node that belongs to none accepts any leader, and that leader accepts its responses to
// appends and heartbeats. If this node's bootstrap has failed, sameQuorum queues a reset.
func (q *Quorum) sameQuorum(m Message, out *Out) bool {
	switch {
	case m.quorum == q.members.quorum:
		return m.quorum != 0
	case m.quorum == 0:
		return m.body.GetType() == raftpb.MsgAppResp || m.body.GetType() == raftpb.MsgHeartbeatResp
	case !q.bootstrapped():
		return true
	case q.mayAbandon(m):
		q.queuedReset = true
		return false
	}
	q.warn(m.From, warnQuorum, out)
	return false
}

// recordHeard records that a message of a member has arrived.
func (q *Quorum) recordHeard(id uint64) {
	if h := q.activityOf(id); h != nil {
		h.heardAt = q.now
	}
}

// activityOf returns a member's activity, or nil if id is not a member.
func (q *Quorum) activityOf(id uint64) *activity {
	for i := range q.activity {
		if q.activity[i].id == id {
			return &q.activity[i]
		}
	}
	if _, at := q.members.find(id); at < 0 {
		return nil
	}
	q.activity = append(q.activity, activity{id, never, never})
	return &q.activity[len(q.activity)-1]
}

// pruneActivity drops the activity of former members.
func (q *Quorum) pruneActivity() {
	q.activity = slices.DeleteFunc(q.activity, func(h activity) bool {
		_, at := q.members.find(h.id)
		return at < 0
	})
}

// never is the time of an event that has not happened.
const never clock.Instant = -1
