package quorum

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"pgregory.net/rapid"
)

// After any sequence of changes, a membership matches raft's, survives encoding and keeps its
// invariants.
func TestMembershipMatchesRaft(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		id := rapid.Custom(func(t *rapid.T) uint64 {
			return raftID(NodeID(rapid.IntRange(0, 3).Draw(t, "node")), uint32(rapid.IntRange(1, 3).Draw(t, "incarnation")))
		})
		self := raftID(0, 1)
		ms := initialMembership(self, []uint64{self, raftID(1, 1), raftID(2, 1)})
		store := raft.NewMemoryStorage()
		assertNoError(store.ApplySnapshot(bootstrapSnapshot(ms).proto()))
		node, err := raft.NewRawNode(&raft.Config{ID: self, Storage: store, ElectionTick: 10, HeartbeatTick: 1, MaxInflightMsgs: 1, Logger: logger{}})
		if err != nil {
			t.Fatal(err)
		}
		for range rapid.IntRange(1, 30).Draw(t, "changes") {
			c := change{
				rapid.SampledFrom([]changeKind{addLearner, addVoter, removeMember, keepMembers}).Draw(t, "what"), id.Draw(t, "id"),
				rapid.SampledFrom([]roleChange{keepRole, assignVoter, assignObserver}).Draw(t, "wish"),
				rapid.Uint64().Draw(t, "nonce"),
			}
			again, cc, err := decodeChange(c.encode())
			if err != nil || again != c {
				t.Fatalf("%v became %v, %v", c, again, err)
			}
			before := ms.appendTo(nil)
			next, err := ms.apply(c)
			if !slices.Equal(ms.appendTo(nil), before) {
				t.Fatalf("%v changed what it was made of", c)
			}
			if err != nil {
				continue
			}
			if cs := node.ApplyConfChange(cc); !next.matches(cs) {
				t.Fatalf("after %v it is %v, and raft has %v", c, next, cs)
			}
			if v, ok := next.assignedRole(nodeOf(c.id)); c.role != keepRole && (!ok || v != (c.role == assignVoter)) {
				t.Fatalf("after %v the wish is %t, %t", c, v, ok)
			}
			f := decoder{rest: append(next.appendTo(nil), "rest"...)}
			read := f.membership()
			if f.failed || string(f.rest) != "rest" || !sameMembers(read, next) || !slices.Equal(read.roles, next.roles) {
				t.Fatalf("%v was read as %v (%t)", next, read, f.failed)
			}
			ms = next
		}
	})
}

func TestLastVoterCannotBeRemoved(t *testing.T) {
	self := raftID(0, 1)
	ms := initialMembership(self, []uint64{self})
	for _, c := range []change{{removeMember, self, keepRole, 0}, {addLearner, self, keepRole, 0}} {
		if next, err := ms.apply(c); err == nil {
			t.Fatalf("%v made %v", c, next)
		}
	}
}
