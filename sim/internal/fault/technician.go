package fault

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/kernel"
)

const repairInterval = time.Second

// operator simulates the person who makes manual repairs while faults are off. It replaces a
// corrupted disk once other nodes have its data. It also restarts a node whose log went offline after a
// read error and cannot be copied from another replica.
type operator struct {
	cluster *cluster.Cluster
	clients Clients
	started bool // the timer of the periodic repairs is running
	// selfRepairChecked is set by ReplaceDisks. A cluster that can repair corrupted files from other replicas
	// (Cluster.HealsFiles) must first show that it does, and a new disk would hide a failure of that. So
	// its disks are not replaced until this is set.
	selfRepairChecked bool
}

// ReplaceDisks lets the operator replace corrupted disks from now on, even in a cluster that repairs its
// files by itself. It is called once the run has waited for those repairs.
func (in *Injector) ReplaceDisks() {
	in.operator.selfRepairChecked = true
	in.operator.repair()
}

// StartRepairs makes the repairs that need an operator: now, and then every repairInterval while faults are
// off.
func (in *Injector) StartRepairs() {
	op := &in.operator
	op.repair()
	if !op.started {
		op.started = true
		op.cluster.Kernel.After(repairInterval, op, 0, 0)
	}
}

// HandleEvent implements kernel.Handler.
func (op *operator) HandleEvent(kernel.EventType, uint64) {
	if !op.cluster.FaultsActive {
		op.repair()
	}
	op.cluster.Kernel.After(repairInterval, op, 0, 0)
}

// repair replaces disks and restarts nodes as needed, and then has the workloads make their own repairs.
func (op *operator) repair() {
	c := op.cluster
	if c.Ended() {
		return
	}
	// A node with a new disk cannot vote at first, so the quorum needs all the others. No disk is therefore replaced
	// while the simulation keeps a node from starting (HeldDown).
	anyHeldDown := slices.ContainsFunc(c.Machines, func(m *cluster.Machine) bool { return m.HeldDown })
	for _, m := range c.Machines {
		switch {
		case m.Stopping: // let the shutdown finish
		case m.Corrupted && op.mayReplaceDisk(m) && !anyHeldDown:
			m.ReplaceCorruptDisks()
		// The disk is intact, so an offline log is due to a transient read error during recovery. The next
		// start reads the log again.
		case m.Node != nil && !m.Corrupted && op.needsRestart(m):
			c.Count("started again after a read error")
			m.JustifyRepair("restart the node, which has an offline log", exempt.Node(m.NodeID()), exempt.Corruption()...)
			m.Kill() // the machine starts a new process after a while
		}
	}
	op.clients.Repair()
}

// mayReplaceDisk reports whether a machine's corrupted disk may be replaced now. The cluster must first have
// had its chance to repair the files itself. The replacement loses everything on the disk, so other nodes
// must have all of its data.
func (op *operator) mayReplaceDisk(m *cluster.Machine) bool {
	c := op.cluster
	if !op.selfRepairChecked && c.HealsFiles() {
		return false
	}
	return len(c.Machines) > 1 && !c.DataLost() && !m.HoldsLastCopy()
}

// needsRestart reports whether a node has an offline log (Corruption is set) that it cannot copy, because the
// partition has no other in-sync replica. There is one exception: a topic that allows unclean elections, on
// a node whose files a fault has altered. That topic's workload elects another replica instead.
func (op *operator) needsRestart(m *cluster.Machine) bool {
	isOtherNode := func(n metadata.NodeID) bool { return n != m.NodeID() }
	return slices.ContainsFunc(m.Node.Table().Status(), func(s partition.Status) bool {
		p, ok := op.cluster.Check.Newest().Partition(s.Log.Topic, s.Log.Partition)
		lossy := op.cluster.LossyTopics[s.Topic] && op.cluster.Check.WasAltered(m.Index)
		canBeCopied := ok && slices.ContainsFunc(p.ISR, isOtherNode)
		return s.Corruption != nil && !lossy && !canBeCopied
	})
}
