package cluster

import "time"

// An OperatorStep is a manual repair that the simulator has made, although its scenario does not list it.
type OperatorStep struct {
	At          time.Duration `json:"at_ns"` // since the start of the load
	Node        int           `json:"node"`  // by the ids of the file
	Description string        `json:"description"`
}

// NoteOperatorStep records a manual repair that this machine needs, if the run has a scenario.
func (m *Machine) NoteOperatorStep(description string) {
	if c := m.cluster; c.Scenario != nil {
		step := OperatorStep{c.Kernel.Now().Sub(c.LoadStart), c.Scenario.Nodes[m.Index].ID, description}
		c.OperatorSteps = append(c.OperatorSteps, step)
	}
}
