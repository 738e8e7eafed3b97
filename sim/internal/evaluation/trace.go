package evaluation

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/predict"
	"github.com/pawlbroker/pawl/broker/telemetry"
)

// Trace is what was observed in a run, which ends at its first failure.
type Trace struct {
	scenario *Scenario
	minutes  int // recorded so far
	// series has a value for each minute, by method, kind of failure and node. For Tuned it is the
	// predictor's score, for Fixed the raw metric, and for Shipped 1 while the node warns and otherwise 0.
	series  [Methods][predict.Kinds][nodes][]int64
	meters  [nodes]baselineMeter
	failure *failure
	// benignSlowDisks counts the disk-slow alerts about disks without a fault.
	benignSlowDisks int64
	diskSlow        [nodes]bool // the alert was active in the previous minute
}

// failure is the ground truth of a run. Warnings of its kind are correct on the affected
// nodes from onset on.
type failure struct {
	kind     predict.Kind
	affected [nodes]bool
	onset    int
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
func (t *Trace) record(all *[nodes]observation) bool {
	s := t.scenario
	for n := range all {
		o := &all[n]
		measured := t.meters[n].measure(t.minutes, &s.minutes[t.minutes], n, o)
		for kind := range predict.Kinds {
			values := [Methods]int64{Shipped: predict.NoScore, Tuned: predict.NoScore, Fixed: measured[kind]}
			if o.predictor != nil {
				if values[Shipped], values[Tuned] = 0, o.predictor.Scores()[kind]; o.predictor.Firing(kind) {
					values[Shipped] = 1
				}
			}
			for method, v := range values {
				series := &t.series[method][kind][n]
				*series = append(slices.Grow(*series, len(s.minutes)-t.minutes), v)
			}
		}
		t.recordSlowDisk(n, o)
		if o.lostRecords {
			t.fail(predict.RetentionLoss, n)
		} else if o.predictor != nil && o.disk.Full {
			t.fail(predict.DiskFull, n)
		}
	}
	if t.minutes++; t.minutes == s.failsAt {
		t.fail(s.kind, s.victim)
	}
	return t.failure == nil && t.minutes < len(s.minutes)
}

// recordSlowDisk counts the start of a disk-slow alert as benign, unless the scenario's fault is slowing
// that disk.
func (t *Trace) recordSlowDisk(node int, o *observation) {
	s, slow := t.scenario, false
	if o.predictor != nil {
		_, slow = o.predictor.SlowDisk()
	}
	if faulty := s.kind == predict.SlowDisk && node == s.victim && t.minutes >= s.onset; slow && !t.diskSlow[node] && !faulty {
		t.benignSlowDisks++
	}
	t.diskSlow[node] = slow
}

// unplannedOnset is for how many minutes a warning may precede a failure that the load
// alone has caused.
const unplannedOnset = 6 * 60

// fail ends the run with a failure on a node, and determines which warnings count as correct.
func (t *Trace) fail(kind predict.Kind, node int) {
	s := t.scenario
	t.failure = &failure{kind: kind, onset: t.minutes - unplannedOnset}
	if kind == s.kind && t.minutes > s.onset {
		t.failure.onset = s.onset
	}
	// Both ends see a link, any leader sees a group, and logs grow on all replicas.
	shared := kind == predict.SlowLink || kind == predict.RetentionLoss || kind == predict.DiskFull && s.logsGrow
	for n := range nodes {
		t.failure.affected[n] = n == node || shared
	}
}

// baselineMeter computes the metrics on which conventional alerts set fixed thresholds.
// Round-trip times and crashes come from the scenario, as if from a perfect external probe.
type baselineMeter struct {
	process               *predict.Predictor // identifies the process of the counters
	commits, commitMicros int64              // the disk's cumulative counters in the previous minute
	errors                int64              // likewise
	errorsAt, crashesAt   []int              // the minutes of recent error bursts and crashes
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
		predict.SlowLink: max(m.rttMicros[(node+1)%nodes], m.rttMicros[(node+2)%nodes]),
	}
	if m.crash[node] {
		b.crashesAt = append(b.crashesAt, now)
	}
	if o.predictor != nil {
		// The counters restart with each process.
		if b.process != o.predictor {
			b.process, b.commits, b.commitMicros, b.errors = o.predictor, 0, 0, 0
		}
		if n := o.disk.Commits.Count - b.commits; n > 0 {
			scores[predict.SlowDisk] = (o.disk.Commits.SumMicros - b.commitMicros) / n
		}
		errors := o.disk.IOErrors + o.disk.CorruptionErrors
		if errors > b.errors && (len(b.errorsAt) == 0 || now-b.errorsAt[len(b.errorsAt)-1] >= burstMinutes) {
			b.errorsAt = append(b.errorsAt, now)
		}
		b.commits, b.commitMicros, b.errors = o.disk.Commits.Count, o.disk.Commits.SumMicros, errors
		scores[predict.DiskFull] = o.usedPermille
	}
	old := func(at int) bool { return now-at >= countedMinutes }
	b.errorsAt, b.crashesAt = slices.DeleteFunc(b.errorsAt, old), slices.DeleteFunc(b.crashesAt, old)
	scores[predict.IOErrors], scores[predict.Restarts] = int64(len(b.errorsAt)), int64(len(b.crashesAt))
	return scores
}
