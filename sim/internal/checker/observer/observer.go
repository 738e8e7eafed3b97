// Package observer holds the checks that observe a simulated cluster, one per file. The
// replication and storage invariants share a model of every log and are in package replication.
package observer

import (
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/consensus"
	"github.com/pawlbroker/pawl/sim/internal/checker/decision"
	"github.com/pawlbroker/pawl/sim/internal/checker/delay"
	"github.com/pawlbroker/pawl/sim/internal/checker/resumption"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// A Checker observes a run and reports through Check.Violate.
type Checker interface {
	cluster.Observer
	// Finish is called with the clients' operations if the run ends without a violation.
	Finish(*history.History)
}

// base is embedded by every checker, which overrides the methods that it needs.
type base struct {
	cluster.NopObserver
	*cluster.Cluster
}

// Finish implements Checker.
func (base) Finish(*history.History) {}

// Attach registers every checker with a cluster that has not booted, and returns them.
func Attach(c *cluster.Cluster) []Checker {
	b := base{Cluster: c}
	all := []Checker{
		newReachabilityTracker(b),
		handoverChecker{b},
		newHealthChecker(b),
		openFilesChecker{b},
		metricsChecker{b, map[int]*eventCounts{}},
		&cordonChecker{base: b},
		&snapshotChecker{base: b},
		newDemotionChecker(b),
		dataDirChecker{b},
		journalChecker{b, map[machineDisk]int64{}},
		dirAssignmentChecker{b},
		openReplicasChecker{b},
		newMemberTimeoutsChecker(b),
		newCompressionChecker(b),
		linearizabilityChecker{b},
		newSalvageChecker(b),
		newQuorumChecker(b),
		newStaleNodeChecker(b),
		newRemedyChecker(b),
		newClaimChecker(b),
		newStartingNodeChecker(b),
	}
	for _, checker := range all {
		c.Observers = append(c.Observers, checker)
	}
	consensus.Attach(c)
	if c.Scenario != nil || !isLarge(c) {
		resumption.Attach(c)
	}
	// These two read all partitions, and need each decision in one log entry. Neither suits a large cluster.
	if !isLarge(c) {
		decision.Attach(c)
		if !c.HasDistantZones() { // its bounds and recovery times assume a local network
			delay.Attach(c)
		}
	}
	return all
}

// isLarge reports whether a cluster is too large for the checkers that read all partitions.
func isLarge(c *cluster.Cluster) bool {
	const maxPartitions = 32
	if c.Scenario != nil {
		return len(c.Machines) > swarm.MaxNodes || c.Scenario.Partitions() > maxPartitions
	}
	return c.Check.Incremental
}
