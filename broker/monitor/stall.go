package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/internal/advice"
)

// stalledDisks reports the node's data directories whose writes have stopped completing.
func stalledDisks(v *view) (problems []health.Problem) {
	for _, d := range v.Dirs {
		if d.StalledFor < telemetry.MinOutage {
			continue
		}
		path := cmp.Or(truncateText(d.Path, maxPathBytes), "the data directory")
		text := fmt.Sprintf("no write to %s has completed for %v", path, d.StalledFor.Round(time.Second))
		cause, nextStep := explainStall(v.Node, reportDirs(v.Dirs), truncateText(v.Journal.Path, maxPathBytes))
		p := localProblem(v, health.DiskStalled, text, cause, nextStep)
		if len(v.Dirs) > 1 {
			p.LogDir = path
		}
		problems = append(problems, p)
	}
	return problems
}

// explainStall describes the stalled disk of a node. dirs is empty if the node has only one. Every commit writes
// to a data directory and to journalDir, if that is set, so either may be the cause.
func explainStall(node metadata.NodeID, dirs []health.LogDir, journalDir string) (cause, nextStep string) {
	if journalDir != "" {
		cause, _ = explainStall(node, dirs, "")
		return fmt.Sprintf("%s, or else its journal volume %s has", cause, journalDir), "check both disks"
	}
	if i := slices.IndexFunc(dirs, func(d health.LogDir) bool { return d.Stalled }); i >= 0 {
		return fmt.Sprintf("the disk of %s on node %d has stopped completing writes, which holds up the whole node",
			dirs[i].Path, node), "check that disk"
	}
	return fmt.Sprintf("the disk of node %d has stopped completing writes", node), "check that disk"
}

func stalledVoters(v *view) []metadata.NodeID {
	return slices.DeleteFunc(slices.Clone(v.Quorum.Voters), func(node metadata.NodeID) bool {
		r := v.recentReport(node)
		return r == nil || !r.Stalled
	})
}

// Stall describes a disk of this node that the last tick found stalled, or returns "".
func (m *Monitor) Stall() string {
	for _, p := range m.localReport.Problems {
		if p.Kind == health.DiskStalled {
			return p.Text
		}
	}
	return ""
}

// DiscountStall keeps the outstanding pings from measuring a stall of this node's event loop as a round trip.
func (m *Monitor) DiscountStall() {
	for _, p := range m.peers.list {
		p.pingTimed = false
	}
}

// stallingLoop returns the problem of a report whose sender's event loop keeps stalling, or nil. r may be nil.
func (r *report) stallingLoop() *health.Problem {
	for i := 0; r != nil && i < len(r.Problems); i++ {
		if r.Problems[i].Kind == health.LoopStalling {
			return &r.Problems[i]
		}
	}
	return nil
}

// explainStallingLoop describes the first of the nodes whose event loop keeps stalling. cause is empty if there is none.
func explainStallingLoop(v *view, nodes ...metadata.NodeID) (cause string, next advice.Advice) {
	for _, node := range nodes {
		if p := v.recentReport(node).stallingLoop(); p != nil {
			return fmt.Sprintf("the event loop of node %d keeps stalling; %s", node, p.Cause), p.Steps
		}
	}
	return "", nil
}
