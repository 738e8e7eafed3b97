package fault

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
)

const repairInterval = time.Second

// technician simulates the operator who makes manual repairs while faults are off. It replaces a
// corrupted disk once other nodes have its data. It also restarts a node whose log went offline after a
// read error and cannot be copied from another replica.
type technician struct {
	c       *cluster.Cluster
	clients Clients
	started bool // the timer of the periodic repairs is running
	// verified is set by ReplaceDisks. A cluster that can repair corrupted files from other replicas
	// (Cluster.HealsFiles) must first show that it does, and a new disk would hide a failure of that. So
	// its disks are not replaced until verified is set.
	verified bool
}

// ReplaceDisks lets the operator replace corrupted disks from now on, even in a cluster that repairs its
// files by itself. It is called once the run has waited for those repairs.
func (in *Injector) ReplaceDisks() {
	in.technician.verified = true
	in.technician.repair()
}

// StartRepairs makes the repairs that need an operator: now, and then every repairInterval while faults are
// off.
func (in *Injector) StartRepairs() {
	t := &in.technician
	if t.repair(); !t.started {
		t.started = true
		t.c.Kernel.After(repairInterval, t, 0, 0)
	}
}

// Happen implements kernel.Handler.
func (t *technician) Happen(kernel.What, uint64) {
	if !t.c.FaultsActive {
		t.repair()
	}
	t.c.Kernel.After(repairInterval, t, 0, 0)
}

// repair replaces disks and restarts nodes as needed, and then has the workloads make their own repairs.
func (t *technician) repair() {
	c := t.c
	if c.Ended() {
		return
	}
	// A node with a new disk cannot vote at first, so the quorum needs all the others.
	anyDown := slices.ContainsFunc(c.Machines, func(m *cluster.Machine) bool { return m.HeldDown })
	for _, m := range c.Machines {
		switch {
		case m.Stopping: // let the shutdown finish
		// Replace a corrupted disk, but not before the cluster has had its chance to repair the files
		// itself. The replacement loses everything on the disk, so other nodes must have all of its data,
		// and none of them may be kept down.
		case m.Corrupted && (t.verified || !c.HealsFiles()) && len(c.Machines) > 1 && !c.DataLost() && !m.HoldsLastCopy() && !anyDown:
			c.Count(cluster.DiskReplaced)
			m.ReplaceDisk()
		// The disk is intact, so an offline log is due to a transient read error during recovery. The next
		// start reads the log again.
		case m.Node != nil && !m.Corrupted && t.needsRestart(m):
			c.Count("started again after a read error")
			m.Kill()
		}
	}
	t.clients.Repair()
}

// needsRestart reports whether a node has an offline log (Damage is set) that it cannot copy, because the
// partition has no other in-sync replica. There is one exception: a topic that allows unclean elections, on
// a node whose files a fault has altered. That topic's workload elects another replica instead.
func (t *technician) needsRestart(m *cluster.Machine) bool {
	other := func(n metadata.NodeID) bool { return n != m.NodeID() }
	return slices.ContainsFunc(m.Node.Table().Status(), func(s partition.Status) bool {
		p, ok := t.c.Check.Newest().Partition(s.Log.Topic, s.Log.Partition)
		lossy := t.c.LossyTopics[s.Topic] && t.c.Check.WasAltered(m.Index) // its operator elects another replica
		return s.Damage != nil && !lossy && !(ok && slices.ContainsFunc(p.ISR, other))
	})
}
