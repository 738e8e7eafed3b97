package observer

import (
	"github.com/pawlbroker/pawl/linearizability"
	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage/record"
)

// linearizable checks the history of the clients' operations.
type linearizable struct{ base }

func (c linearizable) Finish(all *history.History) {
	h := c.withoutCorruptPartitions(all)
	verdict := linearizability.Check(h, linearizability.DefaultOptions())
	c.Camera.Judged(h, verdict)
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

// withoutCorruptPartitions drops the partitions that a node has reported as corrupt. They
// must only serve nothing false, which was checked for each response.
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
