package history

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// aggregate accumulates the values of one series in one step.
type aggregate struct{ sum, count, max int64 }

// add includes one row's mean and maximum. A negative mean is health.Missing and is skipped. The sum
// saturates instead of overflowing.
func (a *aggregate) add(mean, peak int64) {
	if mean >= 0 {
		a.sum += min(mean, math.MaxInt64-a.sum)
		a.count++
		a.max = max(a.max, peak)
	}
}

// tier stores the history of the nodes' metrics at one resolution. It divides time into steps of stepMs, and appends
// one row per node and step to its stream of files. A row has a column for each metric, or series, with its mean and
// its maximum during the step.
type tier struct {
	stream
	stepMs int64
	// currentStep accumulates, by node, the step that begins at currentStepAt. It is written to the stream
	// when the next step begins.
	currentStep   map[int32]*[health.Columns]aggregate
	currentStepAt int64
}

// add accumulates r in the current step. If r belongs to another step, add first writes the current one. An
// error is from that write, and r is accumulated regardless.
func (t *tier) add(r row) (err error) {
	if at := roundDown(r.at, t.stepMs); at != t.currentStepAt || t.currentStep == nil {
		err = t.flush()
		t.currentStepAt = at
	}
	if t.currentStep[r.node] == nil {
		t.currentStep[r.node] = new([health.Columns]aggregate)
	}
	for i := range r.mean {
		t.currentStep[r.node][i].add(r.mean[i], r.max[i])
	}
	return err
}

// flush writes the rows of the current step and empties it, even after an error.
func (t *tier) flush() (err error) {
	for _, r := range t.currentRows() {
		err = cmp.Or(err, t.append(r.at, r.encode()))
	}
	t.currentStep = map[int32]*[health.Columns]aggregate{}
	return err
}

// currentRows returns what the current step has accumulated so far, as one row per node.
func (t *tier) currentRows() (rows []row) {
	for _, node := range slices.Sorted(maps.Keys(t.currentStep)) {
		r := newRow(t.currentStepAt, node)
		for i, a := range t.currentStep[node] {
			if a.count > 0 {
				r.mean[i], r.max[i] = a.sum/a.count, a.max
			}
		}
		rows = append(rows, r)
	}
	return rows
}

// rebuildCurrentStep rebuilds the step that the previous process had not yet written, from the rows of the finest
// tier.
func (t *tier) rebuildCurrentStep(finest *tier) (err error) {
	// from is the end of the last step that this tier has written, or 0 if there is none.
	var from int64
	for _, seg := range slices.Backward(t.segments) {
		if records, _ := t.readSegment(seg); len(records) > 0 {
			last, _ := decodeRow(records[len(records)-1])
			from = last.at + t.stepMs
			break
		}
	}
	for _, seg := range finest.overlapping(from, math.MaxInt64) {
		records, _ := finest.readSegment(seg)
		for _, record := range records {
			if r, ok := decodeRow(record); ok && r.at >= from {
				err = cmp.Or(err, t.add(r))
			}
		}
	}
	return err
}
