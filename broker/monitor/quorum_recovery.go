package monitor

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/internal/advice"
)

// abstention says why a running node takes no part in the metadata quorum.
type abstention struct {
	Cause    string        `json:"cause"`
	NextStep string        `json:"nextStep"`
	Steps    advice.Advice `json:"steps,omitempty"`
}

// abstentionOf returns why a node with the quorum status s takes no part, or nil if it does take part.
// There are two reasons:
//   - s.Fork: the leader has committed entries that contradict the node's own.
//   - s.Wait: the node has restarted and may have lost entries, so it does not vote until other voters have
//     confirmed that it has not, or have sent the entries.
func abstentionOf(node metadata.NodeID, s quorum.Status, now clock.Instant) *abstention {
	if s.Fork != nil {
		return &abstention{Cause: s.Fork.Cause(), NextStep: s.Fork.NextStep(), Steps: s.Fork.Steps()}
	}
	wait := s.Wait
	if wait == nil {
		return nil
	}
	var nodes []metadata.NodeID
	for _, n := range wait.Voters {
		nodes = append(nodes, metadata.NodeID(n))
	}
	reason := "to confirm that it has lost no metadata"
	if wait.Behind {
		reason = "to send metadata that it may have lost"
	}
	a := &abstention{
		Cause: fmt.Sprintf("node %d has restarted, and has waited %v for voter %s %s",
			node, now.Sub(wait.Since).Round(time.Second), formatNodes(nodes), reason),
		Steps: advice.New("start or reconnect voter %s", formatNodes(nodes)),
	}
	if wait.Until == clock.Never {
		a.Steps = a.Steps.Or("if that is impossible, restart node %d with pawl.recovery.wait.ms=0", node)
	} else {
		a.Steps = a.Steps.Or("otherwise node %d votes in %v (pawl.recovery.wait.ms)", node, wait.Until.Sub(now).Round(time.Second))
	}
	a.NextStep = a.Steps.String()
	return a
}

// findAbstention returns the abstention of this node, or else that of a voter, or nil.
func (v *view) findAbstention() *abstention {
	if v.abstention != nil {
		return v.abstention
	}
	for _, m := range v.members {
		node := metadata.NodeID(m.Node)
		if !m.Voter || node == v.Node {
			continue
		}
		if r := v.recentReport(node); r != nil && r.Abstention != nil {
			return r.Abstention
		}
	}
	return nil
}
