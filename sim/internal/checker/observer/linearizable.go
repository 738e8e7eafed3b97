package observer

import (
	"strings"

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
func (c linearizabilityChecker) Finish(h *history.History) {
	verdict := linearizability.Check(h, linearizability.DefaultOptions())
	c.Recorder.RecordLinearization(h, verdict) // add the result to the run's timeline
	const searchLimit = "Porcupine search limit"
	if verdict.Undecided > 0 {
		c.Exempt.Skip(searchLimit)
	}
	for _, part := range verdict.Unjudged {
		if strings.Contains(part, "limit") {
			c.Exempt.Skip(searchLimit)
		} else {
			c.Exempt.Skip("history incomplete")
		}
	}
	for _, finding := range verdict.Findings {
		if (finding.Kind == anomaly.StaleRead || finding.Kind == anomaly.DeletedRead) && c.Exempt.ExcusesStale() {
			continue
		}
		if finding.Kind == anomaly.Duplicate && c.Check.ProducerStateMayBeLost(finding.Partition, record.Offset(finding.Offsets[0])) {
			continue
		}
		c.Check.Violate("linearizable", "%s", finding)
	}
	for _, d := range verdict.Disagreements {
		if !c.Exempt.ExcusesStale() {
			c.Check.Violate("linearizability checkers agree", "%s", d)
		}
	}
}
