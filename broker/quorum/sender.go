package quorum

import "go.etcd.io/raft/v3/raftpb"

// minTicksToSkip is the lowest election timeout at which heartbeats may be two ticks apart.
const minTicksToSkip = 8

// sender turns raft's outgoing messages into Messages.
type sender struct {
	self      *localNode
	transfers *transfers
	election  *election

	heartbeatSent map[uint64]bool // the learners that were sent a heartbeat since the last tick
	// readConfirmed is set if a read has been confirmed since the last tick, so that all members were sent a heartbeat.
	readConfirmed bool
	skipsTick     bool // the latest tick needs no heartbeats of its own
}

func (s *sender) tick() {
	clear(s.heartbeatSent)
	s.skipsTick, s.readConfirmed = s.readConfirmed && s.self.cfg.ElectionTicks >= minTicksToSkip, false
}

// send adds one of raft's messages to out.
func (s *sender) send(m *raftpb.Message, out *Output) {
	if nodeOf(m.GetTo()) == s.self.cfg.ID {
		return // addressed to an earlier incarnation of this node
	}
	switch m.GetType() {
	case raftpb.MsgVoteResp:
		if !m.GetReject() {
			s.election.voteGranted() // delays this node's own campaign
		}
	case raftpb.MsgHeartbeat:
		isForRead := len(m.GetContext()) > 0
		if s.skipsTick && !isForRead || !s.admitHeartbeat(m.GetTo()) {
			return
		}
	case raftpb.MsgSnap:
		m.Snapshot = snapshotFor(m.GetSnapshot(), m.GetTo())
		s.transfers.sendSnapshot(s.self.wrapRaftMessage(m), out)
		return
	}
	out.Messages = append(out.Messages, s.self.wrapRaftMessage(m))
}

// admitHeartbeat reports whether a heartbeat may be sent to a member, and records it. A learner gets only one per
// tick. Raft sends one to every member for each read, although only voters confirm it. Since every broker reads
// several times a second, those messages would grow with the square of the cluster's size.
func (s *sender) admitHeartbeat(id uint64) bool {
	if s.self.members.isVoter(id) {
		return true
	}
	if s.heartbeatSent == nil {
		s.heartbeatSent = map[uint64]bool{}
	}
	due := !s.heartbeatSent[id]
	s.heartbeatSent[id] = true
	return due
}

// snapshotFor adds the receiver to a snapshot's membership if it joined after the snapshot's
// index. Raft ignores a snapshot that does not list the node restoring it.
func snapshotFor(s *raftpb.Snapshot, id uint64) *raftpb.Snapshot {
	r, err := snapshotRecordOf(s)
	assertNoError(err)
	if r.members.contains(id) {
		return s
	}
	r.members = r.members.withLearner(id)
	return r.proto()
}
