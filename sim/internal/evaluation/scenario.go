// Package evaluation measures how well package predict warns of failures, compared with conventional alerts
// on fixed thresholds. Each node has a predictor, which gives every kind of failure a score and warns when
// that passes a threshold. An evaluation has three stages:
//
//   - NewScenario draws days of load, hardware and harmless incidents from a seed, with at most one fault
//     that grows into a failure.
//   - A backend, RunModel or RunCluster, plays the Scenario and records each node's scores in a Trace.
//   - A Tally applies a threshold to the Trace, and counts predicted failures and false alarms.
//
// There are three ways to warn (Method): the predictors with their default thresholds (Shipped), the
// predictors with tuned thresholds (Tuned), and thresholds on raw metrics (Fixed). A Tuner chooses the
// thresholds of the last two on one set of seeds, the tuning seeds. A Report compares all three on another
// set, the reporting seeds.
//
// Scenario time is in minutes, and a predictor computes its scores once per minute.
package evaluation

import (
	"math/bits"
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/predict"
	"github.com/pawlbroker/pawl/sim/internal/fault"
	"github.com/pawlbroker/pawl/sim/kernel"
)

const (
	// Day is the number of minutes in a day, and the least length of a scenario.
	Day = 24 * 60

	nodes      = 3
	partitions = 3
	// segmentsPerLog is the number of segments within the retention at the mean load.
	segmentsPerLog = 16
	// noFault is the kind of a scenario without a fault.
	noFault = predict.Kinds
)

// Scenario is the hardware, load, benign events and fault of one run. Every node has a replica of every
// partition. The backends run at different scales, so amounts of data are relative: 1000 is what the
// producer writes in a minute of mean load.
type Scenario struct {
	seed    uint64
	minutes []minute

	retention int64        // in minutes of mean load
	bySize    bool         // retention.bytes rather than retention.ms
	capacity  [nodes]int64 // the size of each node's disk
	headroom  [nodes]int64 // capacity that the logs never need

	// The fault: its kind, the node that it hits, and the minute in which it begins.
	kind     predict.Kind
	victim   int
	onset    int
	logsGrow bool // a DiskFull fault makes the logs grow, so it fills every node's disk
	// failsAt is the minute at which the fault reaches its full strength and counts as a failure. It is 0
	// without a fault. It is also 0 for DiskFull and RetentionLoss, which fail when the backend observes a
	// full disk or the deletion of unread records.
	failsAt int
}

// minute is the state of the environment for one minute.
type minute struct {
	load int64 // in thousandths of the mean
	// consumerPercent is the share of the load that the group reads. At 100 it also catches up.
	consumerPercent  int64
	retentionRemoved bool
	// rttMicros[i] is for the link between the two nodes other than i.
	rttMicros [nodes]int64
	// commitMicros is each disk's commit latency, and otherFiles the amount of unrelated data on it.
	commitMicros, otherFiles  [nodes]int64
	readError, crash, restart [nodes]bool
}

// linkBetween returns the index of a link in minute.rttMicros, which is that of the third node. The three
// node indexes add up to 3.
func linkBetween(a, b int) int { return nodes - a - b }

// NewScenario draws a scenario. Consecutive seeds cycle through the six kinds of fault and
// none. shape, if not empty, is the load of each minute in thousandths of its mean.
func NewScenario(seed uint64, days int, shape []int64) *Scenario {
	s := &Scenario{seed: seed, minutes: make([]minute, days*Day), kind: predict.Kind(seed % uint64(noFault+1))}
	s.drawLoad(kernel.Stream(seed, "load"), shape)
	s.drawCapacity(kernel.Stream(seed, "capacity"))
	s.drawLatency(kernel.Stream(seed, "latency"))
	s.drawSlowdowns(kernel.Stream(seed, "slowdowns"))
	s.drawIncidents(kernel.Stream(seed, "incidents"))
	s.drawFault(kernel.Stream(seed, "fault"))
	return s
}

func between(rng *rand.Rand, lo, hi int64) int64 { return lo + rng.Int64N(hi-lo+1) }

// logUniform draws from [lo, hi] so that each doubling is equally likely.
func logUniform(rng *rand.Rand, lo, hi int64) int64 {
	for {
		from := lo << rng.IntN(bits.Len64(uint64(hi/lo)))
		if v := from + rng.Int64N(from); v <= hi {
			return v
		}
	}
}

// drawLoad uses the shape from a random point on, or else a daily cycle with noise and surges.
func (s *Scenario) drawLoad(rng *rand.Rand, shape []int64) {
	phase, amplitude := rng.IntN(max(len(shape), Day)), between(rng, 100, 700)
	for i := range s.minutes {
		m := &s.minutes[i]
		if m.consumerPercent = 100; len(shape) > 0 {
			m.load = shape[(phase+i)%len(shape)]
			continue
		}
		t := int64((phase + i) % Day)
		// A triangle wave from 1000-amplitude to 1000+amplitude, with 20 % noise.
		m.load = (1000 - amplitude + 4*amplitude*min(t, Day-t)/Day) * between(rng, 80, 120) / 100
	}
	if len(shape) == 0 {
		s.episodes(rng, episode{every: 2 * Day, shortest: 10, longest: 90, least: 200, most: 400}, func(m *minute, percent int64) {
			m.load = m.load * percent / 100
		})
	}
}

// drawCapacity draws the retention, and sizes each disk so that the logs peak at 50 to 92 % of it.
func (s *Scenario) drawCapacity(rng *rand.Rand) {
	s.retention, s.bySize = logUniform(rng, 240, int64(len(s.minutes)/4)), rng.IntN(3) == 0
	// A log holds the retention plus up to one segment. With retention by time, its peak is the greatest sum
	// of the load over that span. With retention by size, the load does not matter.
	span := int(s.retention + s.retention/segmentsPerLog)
	peak, sum := 1000*int64(span), int64(0)
	for i := range s.minutes {
		if sum += s.minutes[i].load; i >= span {
			sum -= s.minutes[i-span].load
		}
		if !s.bySize {
			peak = max(peak, sum)
		}
	}
	for n := range nodes {
		s.capacity[n] = peak * 100 / between(rng, 50, 92)
		s.headroom[n] = s.capacity[n] - peak
	}
}

// drawLatency draws hardware whose latency rises with the load and wanders over time.
func (s *Scenario) drawLatency(rng *rand.Rand) {
	disk, rtt := logUniform(rng, 300, 8000), logUniform(rng, 200, 5000)
	diskLoadPercent, linkLoadPercent := between(rng, 10, 70), between(rng, 0, 30)
	// device draws the latency of one disk or link for every minute. loadPercent is the share of the latency
	// that is proportional to the load.
	device := func(micros, loadPercent int64, set func(*minute, int64)) {
		if micros = micros * between(rng, 75, 130) / 100; rng.IntN(10) == 0 {
			micros *= 3 // an older model, or another zone
		}
		wander := int64(0) // thousandths
		for i := range s.minutes {
			m := &s.minutes[i]
			// wander is a bounded random walk that decays towards zero. The latency is the base value scaled
			// by the load, by wander and by 25 % noise. One minute in 50 has a spike.
			wander = min(max(wander-wander/30+between(rng, -60, 60), -500), 1000)
			v := micros * (1000 + (m.load-1000)*loadPercent/100) / 1000 * (1000 + wander) / 1000 * between(rng, 75, 125) / 100
			if rng.IntN(50) == 0 {
				v *= logUniform(rng, 2, 20)
			}
			set(m, v)
		}
	}
	for n := range nodes {
		device(disk, diskLoadPercent, func(m *minute, v int64) { m.commitMicros[n] = v })
		device(rtt, linkLoadPercent, func(m *minute, v int64) { m.rttMicros[n] = v })
	}
}

// drawFault draws the victim, the onset and the growth of the scenario's fault, and applies it to every
// minute from the onset on. ramp is the number of minutes until the fault has its full strength.
func (s *Scenario) drawFault(rng *rand.Rand) {
	length := int64(len(s.minutes))
	s.victim, s.onset = rng.IntN(nodes), int(between(rng, length/3, length/2))
	v, ramp := s.victim, logUniform(rng, 120, min(length/3, 2*Day))
	// curve is the shape of a slowdown over time, and factor its final strength. variant chooses between
	// two forms of a fault. For SlowLink, it slows both of the victim's links instead of one. A DiskFull
	// fault has three forms: the load grows (loadGrows), or else retention is removed (variant), or else
	// unrelated files fill the disk.
	curve, factor, variant := fault.Curve(rng.IntN(int(fault.Curves))), logUniform(rng, 10, 50), rng.IntN(2) == 0
	// incidents is the expected number of read errors or crashes during the ramp. consumerPercent is what a
	// slow group still reads; a third of the time it stops altogether.
	incidents, consumerPercent := between(rng, 8, 24), max(between(rng, -25, 50), 0)
	loadGrows := !s.bySize && rng.IntN(2) == 0
	s.logsGrow = s.kind == predict.DiskFull && (loadGrows || variant)
	if s.kind != predict.DiskFull && s.kind != predict.RetentionLoss && s.kind != noFault {
		s.failsAt = s.onset + int(ramp)
	}
	for t := range length - int64(s.onset) {
		m := &s.minutes[s.onset+int(t)]
		slowdown := 1000 + (factor-1)*curve.Severity(1000*t/ramp, rng) // in thousandths
		incident := rng.Int64N(ramp*ramp) < 2*incidents*t              // a linearly rising rate
		switch s.kind {
		case predict.DiskFull:
			switch {
			case loadGrows:
				m.load += m.load * min(t, 4*ramp) / ramp
			case variant:
				m.retentionRemoved = true
			default:
				m.otherFiles[v] += s.headroom[v] * t / ramp
			}
		case predict.RetentionLoss:
			m.consumerPercent = min(m.consumerPercent, consumerPercent)
		case predict.SlowDisk:
			m.commitMicros[v] = m.commitMicros[v] * slowdown / 1000
		case predict.SlowLink:
			for link := range nodes {
				if link == (v+1)%nodes || variant && link != v {
					m.rttMicros[link] = m.rttMicros[link] * slowdown / 1000
				}
			}
		case predict.IOErrors:
			m.readError[v] = m.readError[v] || incident
		case predict.Restarts:
			m.crash[v] = m.crash[v] || incident
		}
	}
}

// consume returns the group's next offset. end is the log end offset, produced the number of records of this
// minute, and mean that of a mean minute. A slow group reads its share of the new records. A healthy one
// also catches up by a mean minute's records, and its commit trails the log end by 5 s, a twelfth of a
// minute.
func (m *minute) consume(committed, end, produced, mean int64) int64 {
	if m.consumerPercent < 100 {
		return min(committed+produced*m.consumerPercent/100, end)
	}
	return max(committed, min(committed+produced+mean, end-produced/12))
}
