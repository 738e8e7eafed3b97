package partition

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/storage"
)

// RetainRemoved reports whether a replica that a reassignment has removed must stay open, because it may have the last copy of
// committed records. It then neither leads nor follows until the next Assign, and health reports it as diverged or as a stray log.
//
// If the partition returns to this broker, the replica has lost its directory assignment. RetainRemoved requests that again, and the
// caller must not call Assign while the replica is Misplaced.
func (t *Table) RetainRemoved(id storage.LogID, at EventTime, out *Output) bool {
	p := t.catalog.Partition(id)
	state, ok := t.catalog.Image.Partition(id.Topic, id.Partition)
	if p == nil || !ok {
		return false
	}
	r, dir := &p.Replica, t.catalog.DirOf(p)
	returned := slices.Contains(state.Replicas, t.catalog.Node.Self)
	diverged := p.Cold != nil && p.Cold.Retained != nil && !r.InSync() && r.EpochOf(p.Cold.Retained.To-1) >= state.UncleanEpoch
	// The unclean election of a returned replica may precede the assignment of its directory.
	if !diverged && !isUncompared(p, state) && !(returned && p.IsRemoved()) {
		return false
	}
	if diverged {
		p.Cold.Retained.Epoch = r.Epoch() // the leader may have changed since the last fetch
	}
	if !p.IsRemoved() {
		t.mover.Cancel(p, out)
		p.EnsureCold().Removed, p.OutsideISRAndELR = true, true
		before := observeState(p)
		var replicaOut replica.Output
		r.Resign(replica.ErrNotLeader, &replicaOut)
		t.applyReplicaOutput(p, before, &replicaOut, at, out)
		t.follower.updatePosition(p, at, out)
		t.remoteLookups.resume(p, at, out)
	}
	dir.SetOpenStray(id, !diverged && !returned)
	if dir.EndMove(id); returned {
		dir.RequestMove(id)
	}
	return true
}

// isUncompared reports whether an unverified election has passed over a replica's records, and no leader has confirmed them since.
func isUncompared(p *local.Partition, state *metadata.Partition) bool {
	r := &p.Replica
	confirmed := r.Epoch() >= state.UnverifiedEpoch && (r.InSync() || r.Matched())
	return !confirmed && state.MayHaveLost(r.EpochOf(r.LogEnd()-1))
}

// endRetention undoes RetainRemoved, for a replica that is assigned or dropped.
func (t *Table) endRetention(p *local.Partition) {
	if p.IsRemoved() {
		p.Cold.Removed = false
		t.catalog.DirOf(p).SetOpenStray(p.LogID(), false)
		t.catalog.DirOf(p).EndMove(p.LogID())
	}
}
