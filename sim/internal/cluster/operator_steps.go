package cluster

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/exempt"
)

// An OperatorStep is a manual repair that the simulator has made, although its scenario does not list it.
type OperatorStep struct {
	At          time.Duration `json:"at_ns"` // since the start of the load
	Node        int           `json:"node"`  // by the ids of the file
	Description string        `json:"description"`
	// Partition is empty if the repair concerns a whole node.
	Partition string `json:"partition,omitempty"`
	// Justification names the exemption that permits the repair.
	Justification string `json:"justification,omitempty"`
}

// JustifyRepair must precede each manual repair of a machine. It reports a violation unless one of the exemptions holds
// in the scope, and records the step if the run has a scenario.
func (m *Machine) JustifyRepair(description string, scope exempt.Scope, justifications ...exempt.Name) {
	c := m.cluster
	step := OperatorStep{At: c.Kernel.Now().Sub(c.LoadStart), Description: description}
	if i := slices.IndexFunc(justifications, func(name exempt.Name) bool { return c.Exempt.Excuses(scope, name) }); i >= 0 {
		step.Justification = string(justifications[i])
	} else {
		c.Check.Violate("intact disks need no operator", "%s needs an operator to %s, and none of %v justifies that",
			m.Name, description, justifications)
	}
	if scope.Partition.Topic != "" {
		step.Partition = scope.Partition.String()
	}
	if c.Scenario != nil {
		step.Node = c.Scenario.Nodes[m.Index].ID
		c.OperatorSteps = append(c.OperatorSteps, step)
	}
}

// ReplaceCorruptDisks is ReplaceAllDisks as an operator's repair.
func (m *Machine) ReplaceCorruptDisks() {
	m.cluster.Count(DiskReplaced)
	m.JustifyRepair("replace the corrupt disks", exempt.Node(m.NodeID()), exempt.CorruptFile)
	m.ReplaceAllDisks()
}
