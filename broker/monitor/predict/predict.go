// Package predict warns of failures from the history of one node's telemetry. It is
// deterministic and uses only integers, so the simulator runs it unchanged.
//
// Time is divided into windows of equal length, which are the unit of every duration in the models. In each
// window, a detector reduces its measurements to one number, its score, or to NoScore if it has measured
// nothing. A Trigger fires, and so raises a warning, when the scores stay beyond a threshold. Scores do not
// depend on thresholds, so an evaluation can try many thresholds on one run.
//
// The files share these terms:
//
//   - A baseline is the usual latency of a disk or link at a given throughput, learned from the node's own
//     history. A percent is a latency relative to its baseline, so 100 is normal.
//   - An eta is the number of windows until a forecast failure, or Never.
//   - A rate is an amount per window, in fixed point: fixedPointOne stands for 1. It is not used for
//     forecasts during its warmup, which is its first few windows.
//   - The time constants of moving averages are in windows.
//
// docs/monitoring/prediction.md has the models.
package predict

import (
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// Config configures a Predictor.
type Config struct {
	Node metadata.NodeID
	// Window is the unit of every duration in the models. It must be positive.
	Window     time.Duration
	Thresholds Thresholds
}

// Input is what a node knows at the end of a window. The Predictor does not retain it.
type Input struct {
	Sample  *telemetry.Sample // with partitions
	Pings   []Ping
	Peers   []Summary // of the other nodes that have reported recently
	Commits []Commit  // for partitions that the node leads
}

// Ping has the cumulative round trips to a peer.
type Ping struct {
	Node             metadata.NodeID
	Count, SumMicros int64
}

// Commit is a group's committed offset.
type Commit struct {
	Group, Topic string
	Partition    int32
	Offset       int64
}

// Summary is what a node sends its peers, so that they can tell a local slowdown from a general one. Each
// value is a latency in percent of the node's baseline, or 0 if there is no recent measurement.
type Summary struct {
	Node     metadata.NodeID `json:"node"`
	Disk     int64           `json:"disk,omitempty"`      // the median of its data directories
	BestLink int64           `json:"best_link,omitempty"` // the lowest of its links
}

// Predictor runs all detectors of one node.
type Predictor struct {
	cfg         Config
	started     bool          // Observe has ended a window
	windowStart time.Duration // uptime at the start of the current window

	dirs     []directory // at least one; as in Sample.Dirs after the first Observe
	space    spaceForecaster
	lag      lagForecaster
	links    linkDetector
	ioErrors incidentDetector
	crashes  incidentDetector

	slowDiskPercent int64         // the score from which SlowDisk reports a disk
	errorCount      int64         // cumulative I/O and corruption errors at the end of the last window
	burstEnd        time.Duration // uptime from which an I/O error is a new incident
	scores          Scores
}

// New returns a Predictor without history.
func New(cfg Config) *Predictor {
	p := &Predictor{cfg: cfg, dirs: make([]directory, 1), slowDiskPercent: DefaultSlowDiskPercent}
	for kind := range p.scores {
		p.scores[kind] = NoScore
	}
	return p
}

// SetThresholds replaces the thresholds from the next window on.
func (p *Predictor) SetThresholds(t Thresholds) { p.cfg.Thresholds = t }

// SetSlowDiskPercent sets the score from which the method SlowDisk reports a disk, starting with the next window.
func (p *Predictor) SetSlowDiskPercent(percent int64) { p.slowDiskPercent = percent }

// SetDiskFull updates the disk space forecast between two windows with whether the disk is full. It reports
// whether the forecast has changed. It is for a node with one data directory; see SetFullDirs.
func (p *Predictor) SetDiskFull(full bool) (changed bool) {
	return p.dirs[0].space.setFull(full)
}

// SetFullDirs is like SetDiskFull for all data directories of a sample.
func (p *Predictor) SetFullDirs(s *telemetry.Sample) (changed bool) {
	if len(s.Dirs) <= 1 {
		return p.SetDiskFull(s.Disk.Full)
	}
	for i := range min(len(s.Dirs), len(p.dirs)) {
		if dirChanged := p.dirs[i].space.setFull(s.Dirs[i].Full); dirChanged {
			changed = true
		}
	}
	return changed
}

// Due reports whether a window has ended. It tolerates jitter in the caller's timer. A window may be up to
// 1/32 short.
func (p *Predictor) Due(uptime time.Duration) bool {
	return !p.started || uptime-p.windowStart >= p.cfg.Window-p.cfg.Window/32
}

// Observe ends the current window. It does nothing unless that is Due.
func (p *Predictor) Observe(in Input) {
	sample := in.Sample
	thresholds := &p.cfg.Thresholds
	if !p.Due(sample.Uptime) {
		return
	}
	w := window{
		nominal:    p.cfg.Window,
		elapsed:    max(sample.Uptime-p.windowStart, 1),
		wallMillis: sample.WallMillis,
		isFirst:    !p.started,
	}
	p.started = true
	p.windowStart = sample.Uptime

	// New errors are one incident, together with all that follow within errorBurstWindows windows.
	errorCount := sample.Disk.IOErrors + sample.Disk.CorruptionErrors
	if errorCount > p.errorCount && sample.Uptime >= p.burstEnd {
		p.burstEnd = sample.Uptime + errorBurstWindows*p.cfg.Window
		p.ioErrors.add()
	}
	p.errorCount = errorCount

	dirs := dirsOf(sample)
	p.matchDirs(dirs)
	p.scores[DiskFull] = p.space.observe(w, sample.Partitions, dirs, p.dirs, thresholds[DiskFull])
	p.scores[RetentionLoss] = p.lag.observe(w, sample, in.Commits, thresholds[RetentionLoss])
	// The score is that of the slowest directory that is online.
	p.scores[SlowDisk] = NoScore
	for i := range dirs {
		if dirs[i].Failure == "" {
			score := p.dirs[i].disk.observe(w, &dirs[i], in.Peers, thresholds[SlowDisk], p.slowDiskPercent)
			p.scores[SlowDisk] = max(p.scores[SlowDisk], score)
		}
	}
	p.scores[SlowLink] = p.links.observe(w, p.cfg.Node, in, thresholds[SlowLink])
	p.scores[IOErrors] = p.ioErrors.observe(thresholds[IOErrors])
	p.scores[Restarts] = p.crashes.observe(thresholds[Restarts])
}

// Crashed records that the previous process did not shut down cleanly.
func (p *Predictor) Crashed() { p.crashes.add() }

// Scores returns the scores of the last window.
func (p *Predictor) Scores() Scores { return p.scores }

// Summary returns what the node sends its peers.
func (p *Predictor) Summary() Summary {
	var percents []int64
	for i := range p.dirs {
		if percent := p.dirs[i].disk.latency.recentPercent(); percent > 0 {
			percents = append(percents, percent)
		}
	}
	return Summary{Node: p.cfg.Node, Disk: lowerMedian(percents), BestLink: p.links.bestPercent}
}

// Firing reports whether there is a warning of a kind.
func (p *Predictor) Firing(kind Kind) bool {
	firing := [Kinds]bool{
		DiskFull:      p.anyDir(func(d *directory) bool { return d.space.trigger.firing }),
		RetentionLoss: p.lag.anyFiring,
		SlowDisk:      p.anyDir(func(d *directory) bool { return d.disk.trigger.firing }),
		SlowLink:      p.links.anyLink.firing,
		IOErrors:      p.ioErrors.trigger.firing,
		Restarts:      p.crashes.trigger.firing,
	}
	return firing[kind]
}

// SlowDisk reports whether the disk has been many times slower than expected for a few windows. Unlike a warning
// of the Kind SlowDisk, which predicts a failure from a lasting slowdown, this is only a measurement. The
// slowdown may be brief, so it does not count as Degraded.
func (p *Predictor) SlowDisk() (Forecast, bool) {
	if slow := p.SlowDisks(); len(slow) > 0 {
		return slow[0], true
	}
	return Forecast{}, false
}

// SlowDisks is like SlowDisk, with a forecast for each slow data directory.
func (p *Predictor) SlowDisks() (slow []Forecast) {
	for i := range p.dirs {
		if d := &p.dirs[i]; d.disk.severeTrigger.firing {
			slow = append(slow, d.latencyForecast(p.cfg.Node, &d.disk.severeTrigger))
		}
	}
	return slow
}

// Degraded reports whether another node would be a better leader. A single slow link
// does not count, because either end may be at fault.
func (p *Predictor) Degraded() bool {
	allLinksSlow := p.Firing(SlowLink) && p.links.allLinks.firing
	return p.Firing(SlowDisk) || p.Firing(IOErrors) || p.Firing(Restarts) || allLinksSlow
}

// Forecasts returns what each detector has found, whether or not it is firing.
func (p *Predictor) Forecasts() []Forecast {
	node := p.cfg.Node
	var all []Forecast
	for i := range p.dirs {
		d := &p.dirs[i]
		for _, f := range d.space.describe(d.diskName(node), p.cfg.Window) {
			f.LogDir = d.path
			all = append(all, f)
		}
	}
	all = append(all, p.lag.describe(p.cfg.Window)...)
	for i := range p.dirs {
		all = append(all, p.dirs[i].describeLatency(node)...)
	}
	all = append(all, p.links.describe(node)...)
	all = append(all, p.ioErrors.describe(IOErrors, node, p.cfg.Window)...)
	all = append(all, p.crashes.describe(Restarts, node, p.cfg.Window)...)
	for i := range all {
		all[i].Node = node
	}
	return all
}
