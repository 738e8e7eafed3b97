package predict

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// diskDetector finds a disk that is slower than it used to be at the same throughput, while the disks of the other
// nodes (the peers) are not.
//
// It gives a score to each window, the time between two observations. The score compares the window's latency with
// the baseline, which is the latency that the disk's history predicts. A Trigger fires once enough windows have had a
// score at or above its level.
//
// Source: Lu et al., "Perseus", FAST 2023.
type diskDetector struct {
	latency       latencyTracker
	appendedBytes int64   // cumulative bytes appended, at the end of the last window
	peersPercent  int64   // the peers' median latency in percent of their baselines, or 0
	trigger       Trigger // fires on a lasting slowdown, and raises the warning that predicts a failure
	// severeTrigger fires on a large slowdown after only severeHoldWindows windows. Predictor.SlowDisk reports that
	// as a measurement rather than a prediction, since the slowdown may be brief.
	severeTrigger Trigger
}

const (
	// DefaultSlowDiskPercent is the default score from which Predictor.SlowDisk reports a disk. It is below 1000 so
	// that noise does not hide a tenfold slowdown.
	DefaultSlowDiskPercent = 800
	// severeHoldWindows is the number of slow windows after which severeTrigger fires. With the partial
	// window in which the slowdown begins, that takes up to five windows.
	severeHoldWindows = 4
)

// observe updates both triggers and returns the window's score: the latency of the disk's synced writes (Commits)
// in percent of its baseline, divided by the slowdown that the peers share. It returns NoScore if the window gave
// no measurement. t is the threshold of trigger, and severeLevel the level of severeTrigger.
func (d *diskDetector) observe(w window, disk *telemetry.Dir, peers []Summary, t Threshold, severeLevel int64) int64 {
	score := int64(NoScore)
	load := w.perSecond(disk.AppendBytes - d.appendedBytes)
	d.appendedBytes = disk.AppendBytes
	if d.latency.observe(w, disk.Commits.Count, disk.Commits.SumMicros, load) {
		percents := make([]int64, 0, 8)
		for _, peer := range peers {
			if peer.Disk > 0 { // the peer's latency in percent of its own baseline, or 0 if unknown
				percents = append(percents, peer.Disk)
			}
		}
		d.peersPercent = lowerMedian(percents)
		score = relativeToPeers(d.latency.percent, d.peersPercent)
	}
	d.trigger.Observe(score, t)
	d.severeTrigger.Observe(score, Threshold{Level: severeLevel, Hold: severeHoldWindows})
	return score
}

// describeLatency returns the disk's forecast, or none if it has neither a measurement nor a warning.
func (d *directory) describeLatency(node metadata.NodeID) []Forecast {
	if d.disk.latency.percent == 0 && !d.disk.trigger.firing {
		return nil
	}
	return []Forecast{d.latencyForecast(node, &d.disk.trigger)}
}

// latencyForecast describes the disk's latency for the operator. t is either of the detector's triggers.
func (d *directory) latencyForecast(node metadata.NodeID, t *Trigger) Forecast {
	latency := &d.disk.latency
	f := Forecast{
		Kind:      SlowDisk,
		Node:      node,
		LogDir:    d.path,
		Firing:    t.firing,
		ETAMillis: -1,
		Cause:     d.diskName(node) + " " + latency.describeSlowdown(),
		NextStep: fmt.Sprintf("check the device, its I/O limits and other processes that use it; "+
			"before replacing it, run `pawl cluster drain %d`", node),
		Evidence: latency.evidence(d.disk.peersPercent),
	}
	// The trigger still fires, but the latest window was normal.
	if t.recovering && latency.percent <= abnormalPercent {
		f.markRecovered("a disk was slow", d.diskName(node)+" has recovered from a slowdown")
	}
	return f
}
