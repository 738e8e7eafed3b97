package quorum

import (
	"errors"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// A quorum that has lost its majority for good is rebuilt offline from one member's log, like
// etcd's --force-new-cluster. The result is another quorum with that member as its only voter.
//
// A quorum's id normally is the raft id of the node that bootstrapped it. A raft id has two parts: a node id, and an
// incarnation, which identifies the node's data directory. In the id of a rebuilt quorum, the node id is one of the
// highest possible, which marks the quorum as rebuilt. The incarnation is replaced by the generation, a number that
// the caller derives from the time of the rebuild.
//
// Every message carries the quorum's id, so a node can tell that its own quorum has been superseded.

// firstRebuiltNode is the lowest node id in the id of a rebuilt quorum. The surviving node's id is added to it, so
// that two nodes that are rebuilt at the same time form different quorums.
const firstRebuiltNode = math.MaxInt32 - math.MaxUint16

// ID identifies a quorum. It is 0 for a node that belongs to none.
type ID uint64

// Generation orders the rebuilds of a cluster's quorum. It is 0 for the original. It is stored in the id's
// incarnation bits.
func (id ID) Generation() uint32 {
	if id == 0 || nodeOf(uint64(id)) < firstRebuiltNode {
		return 0
	}
	return incarnationOf(uint64(id))
}

// Supersedes reports whether id was rebuilt later than other.
func (id ID) Supersedes(other ID) bool {
	return id.Generation() > 0 && (other.Generation() == 0 || id > other)
}

// ErrNoLog means that a node has never received the metadata log.
var ErrNoLog = errors.New("the node has no metadata log")

// SavedLog is the log of a stopped node. It includes the entries that the node does not know
// to be committed, since the other voters may have committed them.
type SavedLog struct {
	Node   NodeID
	Quorum ID
	// Commit is the last entry that is known to be committed. Last is the last of all, and
	// LastTerm is its term.
	Commit, Last Index
	LastTerm     Term
	// Voters are those at Last, ascending.
	Voters []NodeID
	// Data is the snapshot's data, followed by that of each entry that has any.
	Data [][]byte

	id, term uint64     // the node's raft id and its current term
	members  membership // at Last
}

// ReadSaved decodes the records that a Quorum has saved.
func ReadSaved(records [][]byte) (*SavedLog, error) {
	state, err := replay(records)
	if err != nil {
		return nil, err
	}
	if !state.bootstrapped() {
		return nil, ErrNoLog
	}
	last, lastTerm := state.last()
	s := &SavedLog{
		Node:     nodeOf(state.id),
		Quorum:   ID(state.snapshot.members.quorum),
		Commit:   Index(state.hardState.commit),
		Last:     Index(last),
		LastTerm: Term(lastTerm),
		id:       state.id,
		term:     state.hardState.term,
		members:  state.snapshot.members,
	}
	if len(state.snapshot.data) > 0 {
		s.Data = append(s.Data, state.snapshot.data)
	}
	for _, e := range state.entries {
		// A membership change. An invalid one is skipped, as on a running node.
		if e.GetType() != raftpb.EntryNormal {
			c, _, err := decodeChange(e.GetData())
			assertNoError(err) // replay has validated it
			if next, err := s.members.apply(c); err == nil {
				s.members = next
			}
		} else if len(e.GetData()) > 0 {
			s.Data = append(s.Data, e.GetData())
		}
	}
	for _, id := range s.members.voterIDs() {
		s.Voters = append(s.Voters, nodeOf(id))
	}
	s.Voters = slices.Compact(slices.Sorted(slices.Values(s.Voters)))
	return s, nil
}

// Incarnation identifies the data directory.
func (s *SavedLog) Incarnation() uint32 { return incarnationOf(s.id) }

// SoleVoter reports whether the node is a majority by itself.
func (s *SavedLog) SoleVoter() bool { return s.members.isSoleVoter(s.id) }

// IsVoter reports whether this data directory is a voter's.
func (s *SavedLog) IsVoter() bool { return s.members.isVoter(s.id) }

// rebuildGap is added to the index and term of a rebuilt log, so that both exceed anything that the lost
// voters can be expected to have reached.
const rebuildGap = 1 << 20

// Rebuild returns the records of a quorum whose only voter is this node, and whose log is a snapshot with data. The
// generation must be greater than that of s.Quorum, and below 2^31. The former voters vote again when they join. If
// this node was an observer, it then becomes one again.
func (s *SavedLog) Rebuild(generation uint32, data []byte) [][]byte {
	quorumID := raftID(firstRebuiltNode+s.Node%(math.MaxUint16+1), generation)
	ms := initialMembership(quorumID, []uint64{s.id})
	ms.roles = s.members.roles
	// A role says whether a node should be a voter or an observer. Give one to each former voter and to this node,
	// unless it has one. Former voters get the voter role. If this node was not one it gets the observer role, so
	// that it is demoted once others vote.
	for _, n := range append([]NodeID{s.Node}, s.Voters...) {
		if _, assigned := ms.assignedRole(n); !assigned {
			r := role{node: n, voter: slices.Contains(s.Voters, n)}
			ms.roles = r.addTo(ms.roles)
		}
	}
	snapshot := snapshotRecord{index: uint64(s.Last) + rebuildGap, term: s.term + rebuildGap, members: ms, data: data}
	return [][]byte{encodeIdentity(s.id), snapshot.encode()}
}

// Discard returns the records of this node without its log. It keeps its incarnation, by which
// the controller knows that the data directory still has its partitions.
func (s *SavedLog) Discard() [][]byte { return [][]byte{encodeIdentity(s.id)} }
