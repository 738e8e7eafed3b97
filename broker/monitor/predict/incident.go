package predict

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
)

const (
	// recentTimeConstant is the time constant with which incidentDetector.recent decays. It is in windows, the
	// intervals at which the predictor takes its input.
	recentTimeConstant = 720
	// errorBurstWindows is the number of windows within which I/O errors, such as the retries of
	// one bad sector, are one incident.
	errorBurstWindows = 5
	// oneIncident is the fixed-point value of one incident. It is larger than fixedPointOne,
	// so that a slow decay is not rounded away.
	oneIncident = 1 << 30
)

// incidentDetector finds rare events (incidents), such as I/O errors or crashes, that have become more
// frequent. It keeps a recent and a long-term count. Each incident adds to both, and both decay
// exponentially, the recent one faster. The score is by how much the recent count exceeds what the long-term
// one explains.
type incidentDetector struct {
	// Counts that decay with the time constants recentTimeConstant and baselineTimeConstant.
	recent, longTerm int64
	trigger          Trigger // fires, and so raises the warning, if the scores stay beyond the threshold
}

func (d *incidentDetector) add() {
	d.recent = min(d.recent+oneIncident, maxValue)
	d.longTerm = min(d.longTerm+oneIncident, maxValue)
}

// expectedRecent returns the value that recent would have at the long-term rate of incidents.
//
// At a steady rate, each count settles at that rate times its time constant. The rate is therefore
// longTerm-recent divided by the difference of the two constants. Using the difference also leaves out a
// current burst, which has raised both counts alike.
func (d *incidentDetector) expectedRecent() int64 {
	return mulDiv(max(d.longTerm-d.recent, 0), recentTimeConstant, baselineTimeConstant-recentTimeConstant)
}

// observe returns the window's score: the recent incidents beyond twice the usual number, in hundredths. It
// passes the score to the trigger, and decays the counts by one window.
func (d *incidentDetector) observe(t Threshold) int64 {
	score := mulDiv(max(d.recent-2*d.expectedRecent(), 0), 100, oneIncident)
	d.recent -= d.recent / recentTimeConstant
	d.longTerm -= d.longTerm / baselineTimeConstant
	d.trigger.Observe(score, t)
	return score
}

// describe returns the forecast for IOErrors or Restarts. There is none once the recent count has decayed
// below half an incident, unless the trigger still fires.
func (d *incidentDetector) describe(kind Kind, node metadata.NodeID, window time.Duration) []Forecast {
	if d.recent < oneIncident/2 && !d.trigger.firing {
		return nil
	}
	incidents := "read errors or corruption"
	nextStep := fmt.Sprintf("check the kernel log and SMART data; before replacing the disk, run `pawl cluster drain %d`", node)
	if kind == Restarts {
		incidents = "unclean shutdowns"
		nextStep = "check the node's log and the kernel log for failed writes, out-of-memory kills and power loss"
	}
	frequency := "occasional"
	perPeriod := " per " + formatWindows(recentTimeConstant, window)
	if d.trigger.firing {
		frequency = "increasingly frequent"
	}
	return []Forecast{{
		Kind: kind, Firing: d.trigger.firing, ETAMillis: -1, // no time of failure is forecast
		Cause: fmt.Sprintf("node %d has %s %s", node, frequency, incidents), NextStep: nextStep,
		Evidence: []Evidence{
			{"recent incidents", formatHundredths(mulDiv(d.recent, 100, oneIncident)) + perPeriod},
			{"usual", formatHundredths(mulDiv(d.expectedRecent(), 100, oneIncident)) + perPeriod},
		},
	}}
}
