package evaluation

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/monitor/predict"
)

// MinLead is by how many minutes a warning must precede a failure to count.
const MinLead = 30

// Tally counts how well one threshold warns of one kind of failure, over the traces of several simulated runs.
type Tally struct {
	Failures    int64
	FalseAlarms int64
	// Leads has the minutes from the first warning to each failure that was predicted.
	Leads []int64
}

// add replays a trace's scores against a threshold and counts the outcome. A warning is correct if it is on an affected
// node after the onset, when the fault that grows into the failure began. The earliest correct warning predicts the
// failure if it comes at least MinLead minutes before it. Each start of an incorrect warning is a false alarm.
func (t *Tally) add(trace *Trace, method Method, kind predict.Kind, threshold predict.Threshold) {
	f := trace.failure
	lead := 0
	failed := f != nil && f.kind == kind
	for n, series := range trace.series[method][kind] {
		// series has one score per minute. The run ends at its failure, so that is in the last minute. On a
		// node without the failure, no minute's warning is correct.
		correctFrom := len(series)
		if failed && f.affected[n] {
			correctFrom = f.onset
		}
		nodeLead, falseAlarms := replay(series, threshold, correctFrom)
		lead = max(lead, nodeLead)
		t.FalseAlarms += falseAlarms
	}
	if failed {
		t.Failures++
	}
	if lead >= MinLead {
		t.Leads = append(t.Leads, int64(lead))
	}
}

// replay applies a threshold to one node's scores. lead is the minutes from the first correct warning to the end of
// the series, or 0. falseAlarms counts the warnings that started before the minute correctFrom.
func replay(series []int64, threshold predict.Threshold, correctFrom int) (lead int, falseAlarms int64) {
	// trigger turns scores into warnings, as it does in a node. Its zero value is idle.
	var trigger predict.Trigger
	wasFiring := false
	for now, score := range series {
		// A score on the safe side of the level leaves an idle trigger as it is. Skipping this common
		// case saves most of the cost of tuning.
		onSafeSide := score < threshold.Level
		if threshold.Below { // low scores are the dangerous ones
			onSafeSide = score > threshold.Level
		}
		if onSafeSide && trigger == (predict.Trigger{}) {
			continue
		}
		firing := trigger.Observe(score, threshold)
		if firing && now >= correctFrom {
			return len(series) - 1 - now, falseAlarms
		}
		if firing && !wasFiring {
			falseAlarms++
		}
		wasFiring = firing
	}
	return 0, falseAlarms
}

// Merge adds the counts of another tally.
func (t *Tally) Merge(other Tally) {
	t.Failures += other.Failures
	t.FalseAlarms += other.FalseAlarms
	t.Leads = append(t.Leads, other.Leads...)
}

// Predicted returns the number of failures with a timely warning.
func (t *Tally) Predicted() int64 { return int64(len(t.Leads)) }

// Lead returns a percentile of the lead times, or 0 if there are none.
func (t *Tally) Lead(percentile int) int64 {
	if len(t.Leads) == 0 {
		return 0
	}
	slices.Sort(t.Leads)
	return t.Leads[(len(t.Leads)-1)*percentile/100]
}

// f1 returns the harmonic mean of precision and recall in thousandths. That is 2TP/(2TP+FP+FN), where
// Predicted is TP and Failures is TP+FN.
func (t *Tally) f1() int64 {
	return 2000 * t.Predicted() / max(t.Predicted()+t.FalseAlarms+t.Failures, 1)
}
