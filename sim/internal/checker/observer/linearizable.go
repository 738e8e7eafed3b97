package observer

import (
	"github.com/pawlbroker/pawl/linearizability"
	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage/record"
)

// linearizable checks the history of the clients' operations.
type linearizable struct{ base }

// Finish runs the linearizability checkers. It tolerates two anomalies: stale reads after clocks
// exceeded the drift bound that leases need (Check.Beyond), and duplicates after the brokers
// legitimately lost a producer's state (Check.Forgotten).
func (c linearizable) Finish(all *history.History) {
	h := c.withoutCorruptPartitions(all)
	verdict := linearizability.Check(h, linearizability.DefaultOptions())
	c.Camera.Judged(h, verdict) // add the result to the run's timeline
	for _, f := range verdict.Findings {
		switch {
		case c.Check.Beyond && (f.Kind == anomaly.StaleRead || f.Kind == anomaly.DeletedRead): // leases need bounded drift
		case f.Kind == anomaly.Duplicate && c.Check.Forgotten(f.Partition, record.Offset(f.Offsets[0])):
		default:
			c.Check.Violate("linearizable", "%s", f)
		}
	}
	if !c.Check.Beyond {
		for _, d := range verdict.Disagreements {
			c.Check.Violate("linearizability checkers agree", "%s", d)
		}
	}
}

// withoutCorruptPartitions drops the partitions that a node has reported as corrupt. They may
// lose records. They must still serve no wrong ones, but that was checked for each response.
func (c linearizable) withoutCorruptPartitions(all *history.History) *history.History {
	if len(c.Check.Damage) == 0 {
		return all
	}
	h := &history.History{}
	for _, o := range all.Operations {
		if c.Check.Damage[o.Partition] == "" && (o.Group == "" || !c.OffsetsCorrupt()) {
			h.Add(o)
		}
	}
	for _, l := range all.Final {
		if c.Check.Damage[l.Partition] == "" {
			h.Final = append(h.Final, l)
		}
	}
	return h
}
