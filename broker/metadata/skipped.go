package metadata

import (
	"encoding/binary"
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// Skipped names the replicas of a tiered partition that may lack uploaded records which other replicas have on disk.
// The leader commits it before it lets a follower skip records, and clears it once the replicas start at the same
// offset.
type Skipped struct {
	Nodes []NodeID
	// Below is the offset from which Nodes have all records.
	Below record.Offset
	// SeenIn is the last partition epoch in which the leader has seen the objects of the skipped records, for a
	// reassignment that waited for that.
	SeenIn PartitionEpoch
}

// Equal reports whether s and other are the same.
func (s Skipped) Equal(other Skipped) bool {
	return slices.Equal(s.Nodes, other.Nodes) && s.Below == other.Below && s.SeenIn == other.SeenIn
}

func (s Skipped) encode(b []byte) []byte {
	return binary.AppendVarint(binary.AppendVarint(appendNodes(b, s.Nodes), int64(s.Below)), int64(s.SeenIn))
}

func (d *decoder) skipped() Skipped {
	return Skipped{d.nodes(), record.Offset(d.int64()), PartitionEpoch(d.int32())}
}

// SkippedBy returns those of the nodes that have skipped records of p which still exist, and the offset below which
// they may lack them.
func (m Image) SkippedBy(p *Partition, nodes ...NodeID) (skippers []NodeID, below record.Offset) {
	r := m.RemoteLog(p.Topic, p.Index)
	if r == nil || r.Skipped.Below <= r.Start {
		return nil, 0
	}
	for _, n := range nodes {
		if slices.Contains(r.Skipped.Nodes, n) {
			skippers = append(skippers, n)
		}
	}
	return skippers, r.Skipped.Below
}

// AwaitsObjects reports whether the reassignment of p would be complete, but for this: it removes replicas, and either
// a remaining one has skipped records whose objects the leader has yet to see, or none can read objects; see LosesStore.
func (m Image) AwaitsObjects(p *Partition) bool {
	if len(p.Removing) == 0 {
		return false
	}
	target := slices.DeleteFunc(slices.Clone(p.Replicas), func(n NodeID) bool { return slices.Contains(p.Removing, n) })
	skippers, _ := m.SkippedBy(p, target...)
	unseen := len(skippers) > 0 && m.RemoteLog(p.Topic, p.Index).Skipped.SeenIn != p.Epoch
	return (unseen || m.LosesStore(p, target)) && !slices.ContainsFunc(target, func(n NodeID) bool { return !slices.Contains(p.ISR, n) })
}
