package quorum

import (
	"fmt"
	"math"
	"math/rand/v2"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/pawlbroker/pawl/broker/clock"
)

// localNode is the state that the components of a Quorum share: this node's identity, its raft
// instance and its log.
//
// Invariants: compacted <= applied <= lastIndex(). The store holds exactly what is durable,
// except that a sole voter's bootstrap snapshot is in the store before the first Save (a write to the
// quorum's journal) makes it durable.
type localNode struct {
	cfg              Config
	configuredVoters []NodeID // cfg.Voters, ascending
	contacts         []NodeID // with cfg.JoinOnly, the nodes that this one may ask to join
	rand             *rand.Rand
	now              clock.Instant // from the latest call that passed a time

	id          uint64 // the raft id, which is new for every data directory; see raftID
	hasIdentity bool   // id is durable, so this node may send messages
	nonce       uint64 // random, even and not 0; it tells this process from the node's earlier ones

	raft      *raft.RawNode // replaced by startRaft, so it must not be retained
	store     *raft.MemoryStorage
	hardState hardState // the latest from raft, which may not be durable yet

	compacted         Index // of the latest durable snapshot
	applied           Index // of the last entry that was passed to the caller
	appliedTerm       Term
	members           membership     // at applied
	membershipHistory []membershipAt // the memberships since compacted; the last is members

	// leader is the latest value of Output.Leader. It may lag behind raft's own state.
	leader Leader
	warned []Warning // since leader last changed
}

// membershipAt is a membership and the index from which it is in effect.
type membershipAt struct {
	from    Index
	members membership
}

// load starts raft from state that is durable, or will be with the next Save.
func (n *localNode) load(saved savedState, out *Output) error {
	n.hardState = saved.hardState
	n.store = raft.NewMemoryStorage()
	n.members = saved.snapshot.members
	n.applied, n.appliedTerm, n.compacted = 0, 0, 0
	n.membershipHistory = []membershipAt{{Index(saved.snapshot.index), n.members}}
	if saved.bootstrapped() {
		assertNoError(n.store.ApplySnapshot(saved.snapshot.proto()))
		n.applied = Index(saved.snapshot.index)
		n.appliedTerm = Term(saved.snapshot.term)
		n.compacted = n.applied
		if n.applied > bootstrapIndex { // the bootstrap snapshot has no data to restore
			out.Restore = &Snapshot{n.applied, saved.snapshot.data}
		}
	}
	assertNoError(n.store.Append(saved.entries))
	return n.startRaft(nil)
}

// startRaft replaces the raft node. With a nil membership, raft starts at the snapshot and
// returns the committed entries after it. Otherwise it resumes at the applied index.
func (n *localNode) startRaft(ms *membership) error {
	assertNoError(n.store.SetHardState(n.hardState.proto()))
	cfg := &raft.Config{
		ID: n.id, Storage: n.store, ElectionTick: n.cfg.ElectionTicks, HeartbeatTick: 1,
		PreVote: true, CheckQuorum: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		MaxSizePerMsg: 1 << 20, MaxCommittedSizePerReady: math.MaxUint64, MaxInflightMsgs: 256, MaxInflightBytes: 16 << 20,
		Logger: logger{n.cfg.Log},
	}
	if ms != nil {
		cfg.Storage, cfg.Applied = resumedStorage{n.store, ms.confState()}, uint64(n.applied)
	}
	node, err := raft.NewRawNode(cfg)
	if err != nil {
		return fmt.Errorf("quorum: %w", err)
	}
	n.raft = node
	return nil
}

// isLeader reports whether Output.Leader has named this node.
func (n *localNode) isLeader() bool { return n.leader.Node == n.cfg.ID }

// bootstrapped reports whether this node belongs to a quorum.
func (n *localNode) bootstrapped() bool { return n.members.quorum != 0 }

func (n *localNode) isSoleVoter() bool { return n.members.isSoleVoter(n.id) }

// isSoleMember reports whether this node is the only member.
func (n *localNode) isSoleMember() bool { return len(n.members.members) == 1 && n.isSoleVoter() }

// isVoter reports whether this node is a voter in the applied membership.
func (n *localNode) isVoter() bool { return n.members.isVoter(n.id) }

// lastIndex returns the index of the last durable entry.
func (n *localNode) lastIndex() uint64 {
	last, err := n.store.LastIndex()
	assertNoError(err)
	return last
}

func (n *localNode) unapplied() []*raftpb.Entry {
	if n.lastIndex() <= uint64(n.applied) {
		return nil
	}
	entries, err := n.store.Entries(uint64(n.applied)+1, n.lastIndex()+1, math.MaxUint64)
	assertNoError(err)
	return entries
}

// membersAt returns the membership at an index between the durable snapshot and the applied
// index.
func (n *localNode) membersAt(index Index) membership {
	ms := n.membershipHistory[0].members
	for _, h := range n.membershipHistory[1:] {
		if h.from <= index {
			ms = h.members
		}
	}
	return ms
}

// storeReady adds a saved Ready's snapshot and entries to the in-memory log.
func (n *localNode) storeReady(ready *raft.Ready) {
	if !raft.IsEmptySnap(ready.Snapshot) {
		assertNoError(n.store.ApplySnapshot(ready.Snapshot))
		n.compacted = Index(ready.Snapshot.GetMetadata().GetIndex())
	}
	assertNoError(n.store.Append(ready.Entries))
}

// These limits bound the entries before a snapshot that stay in memory. A follower that lags
// slightly gets those entries, which is cheaper than the whole snapshot.
const (
	maxCatchUpEntries = 1000
	maxCatchUpBytes   = 4 << 20
)

// compact trims the in-memory log after a snapshot has become durable.
func (n *localNode) compact(snapshot *Snapshot) {
	ms := n.membersAt(snapshot.Index)
	// The snapshot that raft sends to followers holds the encoded membership, followed by the caller's data.
	_, err := n.store.CreateSnapshot(uint64(snapshot.Index), ms.confState(), append(ms.appendTo(nil), snapshot.Data...))
	assertNoError(err)
	n.compacted = snapshot.Index
	// Keep the membership that is in effect at the snapshot, and the later ones.
	for len(n.membershipHistory) > 1 && n.membershipHistory[1].from <= snapshot.Index {
		n.membershipHistory = n.membershipHistory[1:]
	}
	first, err := n.store.FirstIndex()
	assertNoError(err)
	entries, err := n.store.Entries(first, uint64(snapshot.Index)+1, math.MaxUint64)
	assertNoError(err)
	// Count back from the snapshot's index how many entries to keep.
	keep, size := 0, 0
	for keep < len(entries) && keep < maxCatchUpEntries && size < maxCatchUpBytes {
		keep++
		size += len(entries[len(entries)-keep].GetData())
	}
	if keep < len(entries) {
		assertNoError(n.store.Compact(uint64(snapshot.Index) - uint64(keep)))
	}
}

// progress returns raft's replication progress for a member. It is meaningful only on the
// leader.
func (n *localNode) progress(id uint64) (p tracker.Progress, ok bool) {
	n.raft.WithProgress(func(memberID uint64, _ raft.ProgressType, pr tracker.Progress) {
		if memberID == id {
			p, ok = pr, true
		}
	})
	return p, ok
}

// fromLeader reports whether m is an append, heartbeat or snapshot of the current leader.
func (n *localNode) fromLeader(m *raftpb.Message) bool {
	if !isLeaderMessage(m) {
		return false
	}
	st := n.raft.BasicStatus()
	return st.Lead == m.GetFrom() && st.RaftState != raft.StateLeader
}

// isLeaderMessage reports whether m is an append, heartbeat or snapshot, which only a leader sends.
func isLeaderMessage(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		return true
	}
	return false
}

func (n *localNode) sendControl(to NodeID, c *controlMessage, out *Output) {
	out.Messages = append(out.Messages, Message{From: n.cfg.ID, To: to, quorum: n.members.quorum, control: c})
}

// warn adds a warning to out, unless it was already given under the current leader. Peers can cause warnings, so their
// number per leader is limited to maxConfigured, like other lists that peers can grow.
func (n *localNode) warn(node NodeID, text string, out *Output) {
	n.warnWithDetail(node, text, "", out)
}

func (n *localNode) warnWithDetail(node NodeID, text, detail string, out *Output) {
	w := Warning{node, text, detail}
	for _, old := range n.warned {
		if old.Node == node && old.Text == text {
			return
		}
	}
	if len(n.warned) < maxConfigured {
		n.warned = append(n.warned, w)
		out.Warnings = append(out.Warnings, w)
	}
}
