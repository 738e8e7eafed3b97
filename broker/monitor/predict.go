package monitor

import (
	"cmp"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/predict"
)

// predictionReport is the predictor's part of a report.
type predictionReport struct {
	Summary   predict.Summary    `json:"summary"`
	Forecasts []predict.Forecast `json:"forecasts,omitempty"`
}

// predictions feeds the failure predictor (package predict), and turns its forecasts into problems. The
// predictor takes one input per window (pawl.predict.window.ms), which usually spans several ticks of the
// monitor. In between, the results of the last window are reused.
type predictions struct {
	predictor *predict.Predictor
	report    predictionReport // of the last window
	warnings  []health.Problem
}

// newPredictions continues from the state that the previous process has saved, if that is valid.
func newPredictions(cfg *Config, saved []byte, cleanShutdown bool) predictions {
	window := max(time.Duration(cfg.Broker.Int("pawl.predict.window.ms"))*time.Millisecond, cfg.Interval)
	p := predict.New(predict.Config{Node: cfg.Node, Window: window, Thresholds: predict.DefaultThresholds()})
	// An unclean start counts as a crash only if there was a state to restore.
	restored := p.UnmarshalBinary(saved) == nil
	if restored && !cleanShutdown {
		p.Crashed()
	}
	return predictions{predictor: p}
}

// windowEnded reports whether the current window has ended.
func (p *predictions) windowEnded(uptime time.Duration) bool { return p.predictor.Due(uptime) }

func (p *predictions) encodeState() []byte {
	state, _ := p.predictor.MarshalBinary() // without it the next process starts afresh
	return state
}

// observe gives the predictor its next input if a window has ended. It fills in the predictor's part of local, the
// node's health report, and returns a problem for each forecast that is firing. v is what the node knows at this
// tick: its measurements, its metadata image and its peers' reports.
func (p *predictions) observe(v *view, commits []groupCommits, local *report) []health.Problem {
	windowEnded := p.windowEnded(v.Uptime)
	if windowEnded {
		p.predictor.SetThresholds(thresholds(v))
		// The DiskSlow rule reports a current slowdown and is not a kind of forecast, so its threshold is set
		// separately, with the same cap.
		p.predictor.SetSlowDiskPercent(min(v.rule(health.DiskSlow).Threshold, predict.Never/2))
		p.predictor.Observe(predictorInput(v, commits))
	}
	// SetFullDirs tells the predictor at every tick which directories are full, and reports whether that
	// has changed a forecast. Rebuild the results then, and after each window.
	forecastsChanged := p.predictor.SetFullDirs(&v.Sample)
	if forecastsChanged || windowEnded {
		p.report = predictionReport{p.predictor.Summary(), p.predictor.Forecasts()}
		p.warnings = nil
		for _, f := range p.report.Forecasts {
			if f.Firing {
				p.warnings = append(p.warnings, forecastProblem(v, health.Kind(f.Kind.String()), f))
			}
		}
		for _, f := range p.predictor.SlowDisks() {
			p.warnings = append(p.warnings, forecastProblem(v, health.DiskSlow, f))
		}
	}
	local.predictionReport = p.report
	return p.warnings
}

// forecastProblem converts a forecast to a problem of the given kind.
func forecastProblem(v *view, kind health.Kind, f predict.Forecast) health.Problem {
	problem := health.Problem{
		Kind:     kind,
		Resource: health.Resource{Node: new(int32(f.Node)), Group: f.Group, Topic: f.Topic},
		LogDir:   truncateText(f.LogDir, maxPathBytes),
		Text:     cmp.Or(f.Headline, v.rule(kind).Doc),
		Cause:    f.Cause,
		NextStep: f.NextStep,
	}
	for _, e := range f.Evidence {
		problem.Evidence = append(problem.Evidence, e.Name+": "+e.Value)
	}
	if f.Kind == predict.SlowDisk || f.Kind == predict.SlowLink {
		problem.NextStep += quorumCommitAdvice(v)
	}
	// The controller may have demoted this node, that is, moved leadership off it. Mention that with every
	// kind of forecast that can lead to a demotion.
	if f.Kind != predict.DiskFull && f.Kind != predict.RetentionLoss && v.Image.Demoted() == v.Node {
		problem.Evidence = append(problem.Evidence, "leadership: the node is demoted")
	}
	return problem
}

// thresholds returns the scores at which forecasts fire, taken from the alert rules of the same names. Some scores
// are the time until a failure, and fire when they fall to the threshold. Such a score is predict.Never if no failure
// is in sight, so thresholds are capped well below that.
func thresholds(v *view) predict.Thresholds {
	t := predict.DefaultThresholds()
	for kind := range predict.Kinds {
		t[kind].Level = min(v.rule(health.Kind(kind.String())).Threshold, predict.Never/2)
	}
	return t
}

// predictorInput collects the node's sample, the round trips to its peers, their predictors' summaries, and
// the committed offsets in the partitions that it leads.
func predictorInput(v *view, commits []groupCommits) predict.Input {
	in := predict.Input{Sample: &v.Sample}
	for _, p := range v.peers.list {
		in.Pings = append(in.Pings, predict.Ping{Node: p.node, Count: p.roundTrips, SumMicros: p.roundTripMicros})
		if r := v.recentReport(p.node); r != nil {
			in.Peers = append(in.Peers, r.Summary)
		}
	}
	for _, c := range commits {
		for i, index := range c.Partitions {
			in.Commits = append(in.Commits, predict.Commit{Group: c.Group, Topic: c.Topic, Partition: index, Offset: c.Offsets[i]})
		}
	}
	return in
}

// Predictor returns the node's predictor.
func (m *Monitor) Predictor() *predict.Predictor { return m.predictions.predictor }

// Forecasts returns the forecasts of this node and of the peers that report.
func (m *Monitor) Forecasts(now clock.Instant) []predict.Forecast {
	all := slices.Clone(m.localReport.Forecasts)
	for _, p := range m.peers.withRecentReport(now) {
		all = append(all, p.report.Forecasts...)
	}
	return all
}
