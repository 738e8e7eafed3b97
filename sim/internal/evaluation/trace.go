package evaluation

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/monitor/predict"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// This file records a run minute by minute, so that three methods of warning about a failure can be compared
// afterwards:
//
//   - Shipped: the warnings of each node's failure predictor (package predict), with its default thresholds.
//   - Tuned: the predictor's scores, to which other thresholds are applied later.
//   - Fixed: conventional alerts, which are thresholds on raw metrics such as disk usage.

// Trace is what was observed in a run, which ends at its first failure.
type Trace struct {
	scenario *Scenario
	minutes  int // recorded so far
	// series has a value for each minute, by method, kind of failure and node. For Tuned it is the
	// predictor's score, for Fixed the raw metric, and for Shipped 1 while the node warns and otherwise 0.
	series  [Methods][predict.Kinds][numNodes][]int64
	meters  [numNodes]baselineMeter
	failure *failure
	// benignSlowDisks counts the disk-slow alerts about disks without a fault. That alert (Predictor.SlowDisk)
	// reports a large slowdown even if it is brief, and is separate from the warnings in series.
	benignSlowDisks int64
	diskSlow        [numNodes]bool // the alert was active in the previous minute
}

// failure is the ground truth of a run. Warnings of its kind are correct on the affected
// nodes from onset on.
type failure struct {
	kind     predict.Kind
	affected [numNodes]bool
	onset    int // a minute of the run
}

// observation is the state of a node at the end of a minute.
type observation struct {
	predictor    *predict.Predictor // nil if the node is down
	disk         *telemetry.Disk
	usedPermille int64
	lag          int64 // records, in the worst partition that the node leads
	lostRecords  bool  // retention has deleted records that the group had not read
}

// record adds a minute's observations and reports whether the run continues. It ends after the last minute,
// or at a failure: lost records, a full disk, or the scenario's fault reaching its full strength.
func (t *Trace) record(observations *[numNodes]observation) bool {
	s := t.scenario
	for n := range observations {
		o := &observations[n]
		t.recordScores(n, o)
		t.recordSlowDisk(n, o)
		if o.lostRecords {
			t.fail(predict.RetentionLoss, n)
		} else if o.predictor != nil && o.disk.Full {
			t.fail(predict.DiskFull, n)
		}
	}
	t.minutes++
	if t.minutes == s.failsAt {
		t.fail(s.faultKind, s.faultyNode)
	}
	return t.failure == nil && t.minutes < len(s.minutes)
}

// recordScores appends the current minute to each of node n's series.
func (t *Trace) recordScores(n int, o *observation) {
	s := t.scenario
	measured := t.meters[n].measure(t.minutes, &s.minutes[t.minutes], n, o)
	for kind := range predict.Kinds {
		values := [Methods]int64{Shipped: predict.NoScore, Tuned: predict.NoScore, Fixed: measured[kind]}
		if o.predictor != nil {
			values[Tuned] = o.predictor.Scores()[kind]
			values[Shipped] = 0
			if o.predictor.Firing(kind) {
				values[Shipped] = 1
			}
		}
		for method, v := range values {
			series := &t.series[method][kind][n]
			*series = append(slices.Grow(*series, len(s.minutes)-t.minutes), v)
		}
	}
}

// recordSlowDisk counts the start of a disk-slow alert as benign, unless the scenario's fault is slowing
// that disk.
func (t *Trace) recordSlowDisk(node int, o *observation) {
	s := t.scenario
	slow := false
	if o.predictor != nil {
		_, slow = o.predictor.SlowDisk()
	}
	faulty := s.faultKind == predict.SlowDisk && node == s.faultyNode && t.minutes >= s.onset
	if slow && !t.diskSlow[node] && !faulty {
		t.benignSlowDisks++
	}
	t.diskSlow[node] = slow
}

// unplannedOnsetMinutes applies to a failure that the load alone has caused, so that no fault marks its onset. A
// warning is correct if it precedes the failure by at most this many minutes.
const unplannedOnsetMinutes = 6 * 60

// fail ends the run with a failure on a node, and determines which warnings count as correct.
func (t *Trace) fail(kind predict.Kind, node int) {
	s := t.scenario
	t.failure = &failure{kind: kind, onset: t.minutes - unplannedOnsetMinutes}
	if kind == s.faultKind && t.minutes > s.onset {
		t.failure.onset = s.onset
	}
	// Any node may rightly warn of some failures: a slow link is measured from both of its ends, a lagging group is
	// seen by every partition leader, and growing logs fill the disks of all replicas.
	shared := kind == predict.SlowLink || kind == predict.RetentionLoss || kind == predict.DiskFull && s.logsGrow
	for n := range numNodes {
		t.failure.affected[n] = n == node || shared
	}
}

// baselineMeter computes the metrics on which conventional alerts set fixed thresholds.
// Round-trip times and crashes come from the scenario, as if from a perfect external probe.
type baselineMeter struct {
	process                  *predict.Predictor // identifies the node's process, since a restart creates a new predictor
	commits, commitMicros    int64              // the disk's cumulative counters in the previous minute
	errors                   int64              // likewise
	errorBurstsAt, crashesAt []int              // the minutes of recent error bursts and crashes
}

// Errors and crashes are counted over the same period as in the predictors, and a burst of
// errors likewise counts once.
const (
	countedMinutes = 12 * 60
	burstMinutes   = 5
)

// measure returns the raw metric for each kind of failure on a node in one minute: the disk usage, the
// consumer lag, the mean commit latency, the worst round-trip time, and the numbers of recent error bursts
// and crashes.
func (b *baselineMeter) measure(now int, m *minute, node int, o *observation) predict.Scores {
	scores := predict.Scores{
		predict.DiskFull: predict.NoScore, predict.SlowDisk: predict.NoScore, predict.RetentionLoss: o.lag,
		predict.SlowLink: max(m.rttMicros[(node+1)%numNodes], m.rttMicros[(node+2)%numNodes]),
	}
	if m.crash[node] {
		b.crashesAt = append(b.crashesAt, now)
	}
	if o.predictor != nil {
		// The counters restart with each process.
		if b.process != o.predictor {
			b.process = o.predictor
			b.commits, b.commitMicros, b.errors = 0, 0, 0
		}
		if n := o.disk.Commits.Count - b.commits; n > 0 {
			scores[predict.SlowDisk] = (o.disk.Commits.SumMicros - b.commitMicros) / n
		}
		errors := o.disk.IOErrors + o.disk.CorruptionErrors
		previousBurstEnded := len(b.errorBurstsAt) == 0 || now-b.errorBurstsAt[len(b.errorBurstsAt)-1] >= burstMinutes
		if errors > b.errors && previousBurstEnded {
			b.errorBurstsAt = append(b.errorBurstsAt, now)
		}
		b.commits = o.disk.Commits.Count
		b.commitMicros = o.disk.Commits.SumMicros
		b.errors = errors
		scores[predict.DiskFull] = o.usedPermille
	}
	old := func(at int) bool { return now-at >= countedMinutes }
	b.errorBurstsAt = slices.DeleteFunc(b.errorBurstsAt, old)
	b.crashesAt = slices.DeleteFunc(b.crashesAt, old)
	scores[predict.IOErrors] = int64(len(b.errorBurstsAt))
	scores[predict.Restarts] = int64(len(b.crashesAt))
	return scores
}
