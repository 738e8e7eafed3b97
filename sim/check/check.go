// Package check holds aliases for the simulator's replication checker.
//
// Deprecated: the checker is internal. sim.Run applies it and reports in Result.Violation.
package check

import "github.com/pawlbroker/pawl/sim/internal/checker/replication"

type (
	// Checker verifies the replication and storage invariants of one run.
	Checker = replication.Checker
	// Host is what the retention and compaction checks need of the simulator.
	Host = replication.Host
	// Violation is a failed check.
	Violation = replication.Violation
)

// New returns a checker for a cluster of the given size.
func New(nodes int) *Checker { return replication.NewWithFlags(nodes) }
