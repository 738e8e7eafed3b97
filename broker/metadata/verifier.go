package metadata

import "slices"

// Verifier returns the replica that must verify its log before the reassignment of p completes, or NoNode. That is the
// first target replica, if original replicas are removed and none is added. An added replica has just checked each batch.
func (m Image) Verifier(p *Partition) NodeID {
	removes := slices.ContainsFunc(p.Removing, func(n NodeID) bool { return !slices.Contains(p.Adding, n) })
	adds := slices.ContainsFunc(p.Adding, func(n NodeID) bool { return !slices.Contains(p.Removing, n) })
	if !removes || adds || m.FeatureLevel() < LevelGuards {
		return NoNode
	}
	return p.Replicas[0]
}
