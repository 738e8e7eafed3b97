package quorum

import (
	"math"
	"math/rand/v2"
)

// NodeID is a node's id, which is also its broker id.
type NodeID int32

// NoNode is the id of no node.
const NoNode NodeID = -1

// Index is the position of an entry. The first is 1.
type Index uint64

// Term is a Raft term. It has at most one leader.
type Term uint64

// Ticket identifies a proposal or a read. A proposal's ticket appears exactly once, in
// Output.Committed, Output.Lost or Output.Unknown. No ticket is 0.
type Ticket uint64

// raftID returns a member's id in raft. The low 32 bits are the node id plus one. The next 31
// are the incarnation, a non-zero random number drawn for each new data directory. A voter
// that has lost its disk, and with it its votes and acknowledged entries, therefore returns as
// a different member that no majority counts.
func raftID(n NodeID, incarnation uint32) uint64 {
	return uint64(incarnation)<<32 | (uint64(uint32(n)) + 1)
}

func nodeOf(id uint64) NodeID { return NodeID(uint32(id) - 1) }

func incarnationOf(id uint64) uint32 { return uint32(id >> 32) }

// isRaftID reports whether id has a valid node id and incarnation.
func isRaftID(id uint64) bool {
	node, incarnation := id&math.MaxUint32, id>>32
	return 0 < node && node <= math.MaxInt32+1 && 0 < incarnation && incarnation <= math.MaxInt32
}

func randomIncarnation(rng *rand.Rand) uint32 { return 1 + rng.Uint32N(math.MaxInt32) }
