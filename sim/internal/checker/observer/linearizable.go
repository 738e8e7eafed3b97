package observer

import (
	"github.com/pawlbroker/pawl/linearizability"
	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage/record"
)

// linearizabilityChecker checks the history of the clients' operations.
type linearizabilityChecker struct{ base }

// Finish runs the linearizability checkers. It tolerates two anomalies: stale reads after clocks
// exceeded the drift bound that leases need, and duplicates after the brokers
// legitimately lost a producer's state.
func (c linearizabilityChecker) Finish(all *history.History) {
	h := c.withoutCorruptPartitions(all)
	verdict := linearizability.Check(h, linearizability.DefaultOptions())
	c.Recorder.RecordLinearization(h, verdict) // add the result to the run's timeline
	clocksDrifted := c.Check.Beyond
	for _, finding := range verdict.Findings {
		if clocksDrifted && (finding.Kind == anomaly.StaleRead || finding.Kind == anomaly.DeletedRead) {
			continue
		}
		if finding.Kind == anomaly.Duplicate && c.Check.ProducerStateMayBeLost(finding.Partition, record.Offset(finding.Offsets[0])) {
			continue
		}
		c.Check.Violate("linearizable", "%s", finding)
	}
	if !clocksDrifted {
		for _, d := range verdict.Disagreements {
			c.Check.Violate("linearizability checkers agree", "%s", d)
		}
	}
}

// withoutCorruptPartitions drops the partitions that a node has reported as corrupt. They may
// lose records. They must still serve no wrong ones, but that was checked for each response.
func (c linearizabilityChecker) withoutCorruptPartitions(all *history.History) *history.History {
	if len(c.Check.Damage) == 0 {
		return all
	}
	filtered := &history.History{}
	for _, op := range all.Operations {
		if c.Check.Damage[op.Partition] == "" && (op.Group == "" || !c.OffsetsCorrupt()) {
			filtered.Add(op)
		}
	}
	for _, log := range all.Final {
		if c.Check.Damage[log.Partition] == "" {
			filtered.Final = append(filtered.Final, log)
		}
	}
	return filtered
}
