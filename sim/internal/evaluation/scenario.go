// Package evaluation measures how well package predict warns of failures, compared with conventional alerts
// on fixed thresholds. Each node has a predictor, which gives every kind of failure a score and warns when
// that passes a threshold. An evaluation has three stages:
//
//   - NewScenario draws days of load, hardware and harmless incidents from a seed, with at most one fault
//     that grows into a failure.
//   - A backend, RunModel or RunCluster, plays the Scenario and records each node's scores in a Trace.
//   - A Tally applies a threshold to the Trace, and counts predicted failures and false alarms.
//
// The six kinds of failure (predict.Kind) are a full disk, retention that deletes unread records, a slow
// disk, a slow link, rising I/O errors and rising restarts. A predict.Threshold has a Level and a Hold:
// roughly, a warning fires when the score has been beyond Level for Hold minutes.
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

	"github.com/pawlbroker/pawl/broker/monitor/predict"
	"github.com/pawlbroker/pawl/sim/internal/fault"
	"github.com/pawlbroker/pawl/sim/kernel"
)

const (
	// Day is the number of minutes in a day, and the least length of a scenario.
	Day = 24 * 60

	numNodes      = 3
	numPartitions = 3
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

	retentionMinutes int64           // in minutes of mean load
	retentionBySize  bool            // retention.bytes rather than retention.ms
	capacity         [numNodes]int64 // the size of each node's disk
	headroom         [numNodes]int64 // capacity that the logs never need

	// The fault: its kind, the node that it hits, and the minute in which it begins.
	faultKind  predict.Kind
	faultyNode int
	onset      int
	logsGrow   bool // a DiskFull fault makes the logs grow, so it fills every node's disk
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
	rttMicros [numNodes]int64
	// commitMicros is each disk's commit latency, and otherFiles the amount of unrelated data on it.
	commitMicros, otherFiles  [numNodes]int64
	readError, crash, restart [numNodes]bool
}

// linkBetween returns the index of a link in minute.rttMicros, which is that of the third node. The three
// node indexes add up to 3.
func linkBetween(a, b int) int { return numNodes - a - b }

// NewScenario draws a scenario. Consecutive seeds cycle through the six kinds of fault and
// none. shape, if not empty, is the load of each minute in thousandths of its mean.
func NewScenario(seed uint64, days int, shape []int64) *Scenario {
	s := &Scenario{seed: seed, minutes: make([]minute, days*Day), faultKind: predict.Kind(seed % uint64(noFault+1))}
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
	phase := rng.IntN(max(len(shape), Day))
	amplitude := between(rng, 100, 700)
	for i := range s.minutes {
		m := &s.minutes[i]
		m.consumerPercent = 100
		if len(shape) > 0 {
			m.load = shape[(phase+i)%len(shape)]
			continue
		}
		t := int64((phase + i) % Day)
		// A triangle wave from 1000-amplitude to 1000+amplitude, with 20 % noise.
		wave := 1000 - amplitude + 4*amplitude*min(t, Day-t)/Day
		m.load = wave * between(rng, 80, 120) / 100
	}
	if len(shape) == 0 {
		surge := episode{meanGapMinutes: 2 * Day, minMinutes: 10, maxMinutes: 90, minPercent: 200, maxPercent: 400}
		s.drawEpisodes(rng, surge, func(m *minute, percent int64) { m.load = m.load * percent / 100 })
	}
}

// drawCapacity draws the retention, and sizes each disk so that the logs peak at 50 to 92 % of it.
func (s *Scenario) drawCapacity(rng *rand.Rand) {
	s.retentionMinutes = logUniform(rng, 240, int64(len(s.minutes)/4))
	s.retentionBySize = rng.IntN(3) == 0
	// A log holds the retention plus up to one segment. With retention by time, its peak is the greatest sum
	// of the load over that span. With retention by size, the load does not matter.
	span := int(s.retentionMinutes + s.retentionMinutes/segmentsPerLog)
	peak := 1000 * int64(span)
	var sum int64 // of the load in the last span minutes
	for i := range s.minutes {
		sum += s.minutes[i].load
		if i >= span {
			sum -= s.minutes[i-span].load
		}
		if !s.retentionBySize {
			peak = max(peak, sum)
		}
	}
	for n := range numNodes {
		s.capacity[n] = peak * 100 / between(rng, 50, 92)
		s.headroom[n] = s.capacity[n] - peak
	}
}

// drawLatency draws hardware whose latency rises with the load and wanders over time.
func (s *Scenario) drawLatency(rng *rand.Rand) {
	diskMicros := logUniform(rng, 300, 8000)
	linkMicros := logUniform(rng, 200, 5000)
	diskLoadPercent := between(rng, 10, 70)
	linkLoadPercent := between(rng, 0, 30)
	// drawDevice draws the latency of one disk or link for every minute. loadPercent is the share of the latency
	// that is proportional to the load.
	drawDevice := func(micros, loadPercent int64, set func(*minute, int64)) {
		micros = micros * between(rng, 75, 130) / 100
		if rng.IntN(10) == 0 {
			micros *= 3 // an older model, or another zone
		}
		wander := int64(0) // thousandths
		for i := range s.minutes {
			m := &s.minutes[i]
			// wander is a bounded random walk that decays towards zero.
			wander = wander - wander/30 + between(rng, -60, 60)
			wander = min(max(wander, -500), 1000)

			latency := micros * (1000 + (m.load-1000)*loadPercent/100) / 1000
			latency = latency * (1000 + wander) / 1000
			latency = latency * between(rng, 75, 125) / 100 // noise
			if rng.IntN(50) == 0 {                          // a spike
				latency *= logUniform(rng, 2, 20)
			}
			set(m, latency)
		}
	}
	for n := range numNodes {
		drawDevice(diskMicros, diskLoadPercent, func(m *minute, latency int64) { m.commitMicros[n] = latency })
		drawDevice(linkMicros, linkLoadPercent, func(m *minute, latency int64) { m.rttMicros[n] = latency })
	}
}

// drawFault draws the node, the onset and the growth of the scenario's fault, and applies it to every
// minute from the onset on.
func (s *Scenario) drawFault(rng *rand.Rand) {
	length := int64(len(s.minutes))
	node := rng.IntN(numNodes)
	s.faultyNode = node
	s.onset = int(between(rng, length/3, length/2))
	ramp := logUniform(rng, 120, min(length/3, 2*Day))    // minutes until the fault has its full strength
	curve := fault.Curve(rng.IntN(int(fault.CurveCount))) // the shape of a slowdown over time
	factor := logUniform(rng, 10, 50)                     // the final strength of a slowdown
	// A DiskFull fault has three forms: the load grows, or else retention is removed, or else unrelated files fill
	// the disk. A SlowLink fault slows one or both of the node's links.
	removesRetention := rng.IntN(2) == 0
	slowsBothLinks := removesRetention // one draw serves both kinds of fault
	incidents := between(rng, 8, 24)   // the expected number of read errors or crashes during the ramp
	// A slow group still reads this share. A third of the time it stops altogether.
	consumerPercent := max(between(rng, -25, 50), 0)
	loadGrows := !s.retentionBySize && rng.IntN(2) == 0

	s.logsGrow = s.faultKind == predict.DiskFull && (loadGrows || removesRetention)
	if s.faultKind != predict.DiskFull && s.faultKind != predict.RetentionLoss && s.faultKind != noFault {
		s.failsAt = s.onset + int(ramp)
	}
	for elapsed := range length - int64(s.onset) {
		m := &s.minutes[s.onset+int(elapsed)]
		slowdown := 1000 + (factor-1)*curve.Severity(1000*elapsed/ramp, rng) // in thousandths
		incident := rng.Int64N(ramp*ramp) < 2*incidents*elapsed              // a linearly rising rate
		switch s.faultKind {
		case predict.DiskFull:
			switch {
			case loadGrows:
				m.load += m.load * min(elapsed, 4*ramp) / ramp
			case removesRetention:
				m.retentionRemoved = true
			default:
				m.otherFiles[node] += s.headroom[node] * elapsed / ramp
			}
		case predict.RetentionLoss:
			m.consumerPercent = min(m.consumerPercent, consumerPercent)
		case predict.SlowDisk:
			m.commitMicros[node] = m.commitMicros[node] * slowdown / 1000
		case predict.SlowLink:
			for link := range numNodes {
				if link == (node+1)%numNodes || slowsBothLinks && link != node {
					m.rttMicros[link] = m.rttMicros[link] * slowdown / 1000
				}
			}
		case predict.IOErrors:
			m.readError[node] = m.readError[node] || incident
		case predict.Restarts:
			m.crash[node] = m.crash[node] || incident
		}
	}
}

// nextGroupOffset returns the group's next offset. end is the log end offset, produced the number of records of this
// minute, and mean that of a mean minute. A slow group reads its share of the new records. A healthy one
// also catches up by a mean minute's records, and its commit trails the log end by 5 s, a twelfth of a
// minute.
func (m *minute) nextGroupOffset(committed, end, produced, mean int64) int64 {
	if m.consumerPercent < 100 {
		return min(committed+produced*m.consumerPercent/100, end)
	}
	return max(committed, min(committed+produced+mean, end-produced/12))
}
