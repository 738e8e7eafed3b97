package measure

import (
	"cmp"
	"slices"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// impairDisk begins an event that hangs, fills, replaces or unmounts a disk.
func (r *eventRunner) impairDisk(m *cluster.Machine, e scenariofile.Event) (undo func()) {
	switch e.Action {
	case scenariofile.HangDisk:
		m.DiskHungUntil = max(m.DiskHungUntil, r.Kernel.Now().Add(cmp.Or(e.For, r.Scenario.Load.Duration)))
		return func() {}
	case scenariofile.FillDisk:
		m.DiskWasFull = true
		m.Disk.SetCapacity(m.Disk.Used())
		return countEvent(&r.fills[m.Index], func() { m.Disk.SetCapacity(-1) })
	case scenariofile.UnmountJournal:
		m.JournalUnmounted, m.HoldDiskRepair = true, true
		m.Kill()
		return countEvent(&r.unmounts[m.Index], func() {
			m.JournalUnmounted = false
			m.Kill()
		})
	case scenariofile.EmptyDisk:
		return r.holdDown(m, m.ReplaceAllDisks)
	}
	return r.holdDown(m, func() {
		m.Kill()
		m.ReplaceFiles(0, r.copied)
		r.offsetAtRestore = r.Check.Newest().Offset()
	})
}

// countEvent counts one of several overlapping events. The result ends it, and calls undo after the last.
func countEvent(inForce *int, undo func()) func() {
	*inForce++
	return func() {
		*inForce--
		if *inForce == 0 {
			undo()
		}
	}
}

// trustsOldMetadata reports whether a voter has stopped waiting with a restored disk, and reaches no other voter that has
// what it has forgotten. The metadata may then fork, which neither the guarantees nor the checkers cover.
func (r *run) trustsOldMetadata(m *cluster.Machine) bool {
	if !r.Check.WasAltered(m.Index) || m.Node == nil || m.Node.Quorum() == nil || m.Node.Quorum().ExpiredWait() == nil {
		return false
	}
	return !slices.ContainsFunc(r.Machines[:r.Scenario.Voters], func(voter *cluster.Machine) bool {
		isReachable := voter.Node != nil && !voter.Paused() && !r.Net.Blocked(m.Host(), voter.Host())
		return isReachable && voter.Node.Image().Offset() >= r.events.offsetAtRestore
	})
}

// losesDisk reports whether the run's scenario empties or restores a disk.
func (r *run) losesDisk() bool {
	return r.Scenario != nil && r.Scenario.Has(scenariofile.EmptyDisk, scenariofile.RestoreDisk)
}

// lostLastCopy reports whether a scenario's lost disk has taken committed records of a partition with it.
func lostLastCopy(c *cluster.Cluster, p history.Partition) bool {
	return c.Scenario != nil && c.Exempt.Holds(exempt.Partition(p), exempt.LastCopyLost)
}
