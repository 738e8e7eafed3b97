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
// except that a sole voter's bootstrap snapshot goes with its first Save.
type localNode struct {
	cfg        Config
	configured []NodeID // cfg.Voters, ascending
	contacts   []NodeID // see Quorum.AddContact
	rand       *rand.Rand
	now        clock.Instant // from the latest call that passed a time

	id          uint64  // see raftID
	hasIdentity bool    // id is durable, so this node may send messages
	session     session // identifies this process; see query.go

	raft  *raft.RawNode // replaced by startRaft, so it must not be retained
	store *raft.MemoryStorage
	hard  hardState // the latest from raft, which may not be durable yet

	compacted   Index // of the latest durable snapshot
	applied     Index // of the last entry that was passed to the caller
	appliedTerm Term
	members     membership     // at applied
	history     []membershipAt // the memberships since compacted; the last is members

	// leader is the latest value of Out.Leader. It may lag behind raft's own state.
	leader Leader
	warned []Warning // since leader last changed
}

// membershipAt is a membership and the index from which it is in effect.
type membershipAt struct {
	from    Index
	members membership
}

// load starts raft from state that is durable, or will be with the next Save.
func (n *localNode) load(p savedState, out *Out) error {
	n.hard = p.hard
	n.store = raft.NewMemoryStorage()
	n.members = p.snapshot.members
	n.applied, n.appliedTerm, n.compacted = 0, 0, 0
	n.history = []membershipAt{{Index(p.snapshot.index), n.members}}
	if p.bootstrapped() {
		check(n.store.ApplySnapshot(p.snapshot.proto()))
		n.applied, n.appliedTerm = Index(p.snapshot.index), Term(p.snapshot.term)
		n.compacted = n.applied
		if n.applied > bootstrapIndex { // the bootstrap snapshot has no data to restore
			out.Restore = &Snapshot{n.applied, p.snapshot.data}
		}
	}
	check(n.store.Append(p.entries))
	return n.startRaft(nil)
}

// startRaft replaces the raft node. With a nil membership, raft starts at the snapshot and
// returns the committed entries after it. Otherwise it resumes at the applied index.
func (n *localNode) startRaft(ms *membership) error {
	check(n.store.SetHardState(n.hard.proto()))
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

// leading reports whether Out.Leader has named this node.
func (n *localNode) leading() bool { return n.leader.Node == n.cfg.ID }

// bootstrapped reports whether this node belongs to a quorum.
func (n *localNode) bootstrapped() bool { return n.members.quorum != 0 }

func (n *localNode) soleVoter() bool { return n.members.soleVoter(n.id) }

// soleMember reports whether this node is the only member.
func (n *localNode) soleMember() bool { return len(n.members.members) == 1 && n.soleVoter() }

// isVoter reports whether this node is a voter in the applied membership.
func (n *localNode) isVoter() bool { return n.members.voter(n.id) }

// lastIndex returns the index of the last durable entry.
func (n *localNode) lastIndex() uint64 {
	last, err := n.store.LastIndex()
	check(err)
	return last
}

func (n *localNode) unapplied() []*raftpb.Entry {
	if n.lastIndex() <= uint64(n.applied) {
		return nil
	}
	entries, err := n.store.Entries(uint64(n.applied)+1, n.lastIndex()+1, math.MaxUint64)
	check(err)
	return entries
}

// membersAt returns the membership at an index between the durable snapshot and the applied
// index.
func (n *localNode) membersAt(index Index) membership {
	ms := n.history[0].members
	for _, h := range n.history[1:] {
		if h.from <= index {
			ms = h.members
		}
	}
	return ms
}

// storeReady adds a saved Ready's snapshot and entries to the in-memory log.
func (n *localNode) storeReady(ready *raft.Ready) {
	if !raft.IsEmptySnap(ready.Snapshot) {
		check(n.store.ApplySnapshot(ready.Snapshot))
		n.compacted = Index(ready.Snapshot.GetMetadata().GetIndex())
	}
	check(n.store.Append(ready.Entries))
}

// These limits bound the entries before a snapshot that stay in memory. A follower that lags
// slightly gets those entries, which is cheaper than the whole snapshot.
const (
	keptEntries = 1000
	keptBytes   = 4 << 20
)

// compact trims the in-memory log after a snapshot has become durable.
func (n *localNode) compact(c *Snapshot) {
	ms := n.membersAt(c.Index)
	// The snapshot that raft sends to followers holds the encoded membership, followed by the caller's data.
	_, err := n.store.CreateSnapshot(uint64(c.Index), ms.confState(), append(ms.appendTo(nil), c.Data...))
	check(err)
	n.compacted = c.Index
	// Keep the membership that is in effect at the snapshot, and the later ones.
	for len(n.history) > 1 && n.history[1].from <= c.Index {
		n.history = n.history[1:]
	}
	first, err := n.store.FirstIndex()
	check(err)
	entries, err := n.store.Entries(first, uint64(c.Index)+1, ^uint64(0))
	check(err)
	// Count back from the snapshot's index how many entries to keep.
	keep, size := 0, 0
	for keep < len(entries) && keep < keptEntries && size < keptBytes {
		keep++
		size += len(entries[len(entries)-keep].GetData())
	}
	if keep < len(entries) {
		check(n.store.Compact(uint64(c.Index) - uint64(keep)))
	}
}

// progress returns raft's replication progress for a member. It is meaningful only on the
// leader.
func (n *localNode) progress(id uint64) (p tracker.Progress, ok bool) {
	n.raft.WithProgress(func(of uint64, _ raft.ProgressType, pr tracker.Progress) {
		if of == id {
			p, ok = pr, true
		}
	})
	return p, ok
}

// fromLeader reports whether m is an append, heartbeat or snapshot of the current leader.
func (n *localNode) fromLeader(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		st := n.raft.BasicStatus()
		return st.Lead == m.GetFrom() && st.RaftState != raft.StateLeader
	}
	return false
}

func (n *localNode) sendControl(to NodeID, c *control, out *Out) {
	out.Messages = append(out.Messages, Message{From: n.cfg.ID, To: to, quorum: n.members.quorum, control: c})
}

// warn adds a warning, unless it was already given under the current leader, or maxConfigured others were.
func (n *localNode) warn(node NodeID, text string, out *Out) { n.warnWith(node, text, "", out) }

func (n *localNode) warnWith(node NodeID, text, detail string, out *Out) {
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
