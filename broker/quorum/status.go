package quorum

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/pawlbroker/pawl/broker/clock"
)

// Status is this node's view of the quorum. Only the leader knows the other members' progress.
type Status struct {
	Term    Term
	Leader  NodeID // or NoNode
	Commit  Index
	Members []MemberStatus // sorted by node, and a node's incarnations (data directories) from old to new
	Wait    *Wait          // what this restarted node awaits before it votes, if only that prevents a majority
	Fork    *Fork          // set if a leader has committed entries that contradict this node's
	// LogLost says that this node belongs to no quorum, although it has data of a cluster (Config.NoBootstrap).
	LogLost bool
}

// MemberStatus is a member's replication progress and liveness.
type MemberStatus struct {
	Member
	Match  Index  // the last entry that it is known to have
	Lag    uint64 // the committed entries that it lacks
	Active bool   // it was heard from within an election timeout
	// Heard is the time of its last message, and CaughtUp when it last had every committed
	// entry, to within a tick. Each is -1 if unknown.
	Heard, CaughtUp clock.Instant
}

// Members returns the members at the applied index, sorted by node. It is empty until this
// node belongs to a quorum.
func (q *Quorum) Members() []Member {
	list := make([]Member, 0, len(q.self.members.members))
	for _, m := range q.self.members.members {
		list = append(list, Member{nodeOf(m.id), incarnationOf(m.id), m.voter})
	}
	slices.SortStableFunc(list, func(a, b Member) int { return cmp.Compare(a.Node, b.Node) })
	return list
}

// AppendVoters appends the nodes of the voting members to list, in ascending order. It allocates only to grow list.
func (q *Quorum) AppendVoters(list []NodeID) []NodeID {
	start := len(list)
	for _, m := range q.self.members.members {
		if m.voter {
			list = append(list, nodeOf(m.id))
		}
	}
	slices.Sort(list[start:])
	return list
}

// RemovedVoters counts the configured voters that RemoveVoter has removed.
func (q *Quorum) RemovedVoters() (count int) {
	for _, node := range q.self.configuredVoters {
		if vote, assigned := q.self.members.assignedRole(node); assigned && !vote {
			count++
		}
	}
	return count
}

// Status returns this node's view of the quorum.
func (q *Quorum) Status(now clock.Instant) Status {
	st := q.self.raft.BasicStatus()
	s := Status{Term: q.self.leader.Term, Leader: q.self.leader.Node, Commit: Index(st.GetCommit()), Wait: q.Wait(), Fork: q.forks.fork}
	s.LogLost = q.self.cfg.NoBootstrap && !q.self.bootstrapped()
	for _, m := range q.Members() {
		ms := MemberStatus{Member: m, Heard: never, CaughtUp: never}
		id := raftID(m.Node, m.Incarnation)
		if a := q.liveness.activityOf(id); a != nil {
			ms.Heard, ms.CaughtUp = a.heardAt, a.caughtUpAt
		}
		if id == q.self.id {
			ms.Match, ms.Heard, ms.CaughtUp = Index(q.self.lastIndex()), now, now
		}
		ms.Active = ms.Heard != never && now.Sub(ms.Heard) < q.self.cfg.electionTimeout()
		s.Members = append(s.Members, ms)
	}
	if st.RaftState != raft.StateLeader {
		return s
	}
	q.self.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		for i := range s.Members {
			if m := &s.Members[i]; raftID(m.Node, m.Incarnation) == id {
				m.Match = Index(p.Match)
				m.Lag = uint64(max(s.Commit, m.Match) - m.Match)
			}
		}
	})
	return s
}

// LastIndex returns the index of the last durable entry in this node's log.
func (q *Quorum) LastIndex() Index { return Index(q.self.lastIndex()) }

// Unapplied returns the data of the durable entries after the applied index, omitting the
// quorum's internal entries.
func (q *Quorum) Unapplied() (data [][]byte) {
	for _, e := range q.self.unapplied() {
		if e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0 {
			data = append(data, e.GetData())
		}
	}
	return data
}

// Vote returns the candidate that this node voted for in the current term, or NoNode.
func (q *Quorum) Vote() NodeID {
	if st := q.self.raft.BasicStatus(); st.GetVote() != raft.None {
		return nodeOf(st.GetVote())
	}
	return NoNode
}

// Absence is a voter that has been silent.
type Absence struct {
	Node  NodeID
	Since clock.Instant // its last message, or when this node began to expect one
}

// SilentVoters returns the silent voters, sorted by node, or before the bootstrap the silent
// configured controllers. It explains why there is no leader. On a node that follows a leader
// it returns nil.
func (q *Quorum) SilentVoters(now clock.Instant) []Absence {
	timeout := q.self.cfg.electionTimeout()
	if !q.Leading() {
		if q.self.leader.Node != NoNode {
			return nil
		}
		timeout *= 3 // without a leader, voters exchange messages only during campaigns
	}
	var silent []Absence
	addIfSilent := func(n NodeID, heardAt clock.Instant) {
		heardAt = max(heardAt, q.liveness.listeningSince)
		if n != q.self.cfg.ID && now.Sub(heardAt) >= timeout {
			silent = append(silent, Absence{n, heardAt})
		}
	}
	if !q.self.bootstrapped() {
		for _, v := range q.self.configuredVoters {
			if p := q.bootstrap.peerOf(v); p != nil {
				addIfSilent(v, p.heardAt)
			}
		}
		return silent
	}
	for _, m := range q.Members() {
		if a := q.liveness.activityOf(raftID(m.Node, m.Incarnation)); m.Voter && a != nil {
			addIfSilent(m.Node, a.heardAt)
		}
	}
	// A node may be listed with two incarnations.
	return slices.CompactFunc(silent, func(a, b Absence) bool { return a.Node == b.Node })
}
