package predict

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
)

const (
	// recentMemory is the time constant of the recent count, in windows.
	recentMemory = 720
	// errorBurst is the number of windows within which I/O errors, such as the retries of
	// one bad sector, are one incident.
	errorBurst = 5
	// incident is the fixed-point value of one incident. It is larger than the package's usual scale, unit,
	// so that a slow decay is not rounded away.
	incident = 1 << 30
)

// incidentDetector finds rare events (incidents), such as I/O errors or crashes, that have become more
// frequent. It keeps a recent and a long-term count. Each incident adds to both, and both decay
// exponentially, the recent one faster. The score is by how much the recent count exceeds what the long-term
// one explains.
type incidentDetector struct {
	// Counts that decay with the time constants recentMemory and baselineMemory.
	recent, longTerm int64
	trigger          Trigger
}

func (d *incidentDetector) add() {
	d.recent, d.longTerm = min(d.recent+incident, maxValue), min(d.longTerm+incident, maxValue)
}

// usual returns the value that recent would have at the long-term rate of incidents.
//
// At a steady rate, each count settles at that rate times its time constant. The rate is therefore
// longTerm-recent divided by the difference of the two constants. Using the difference also leaves out a
// current burst, which has raised both counts alike.
func (d *incidentDetector) usual() int64 {
	return mulDiv(max(d.longTerm-d.recent, 0), recentMemory, baselineMemory-recentMemory)
}

// observe returns the window's score: the recent incidents beyond twice the usual number, in hundredths. It
// passes the score to the trigger, and decays the counts by one window.
func (d *incidentDetector) observe(t Threshold) int64 {
	score := mulDiv(max(d.recent-2*d.usual(), 0), 100, incident)
	d.recent -= d.recent / recentMemory
	d.longTerm -= d.longTerm / baselineMemory
	d.trigger.Observe(score, t)
	return score
}

// describe returns the forecast for IOErrors or Restarts. There is none once the recent count has decayed
// below half an incident, unless the trigger still fires.
func (d *incidentDetector) describe(kind Kind, node metadata.NodeID, window time.Duration) []Forecast {
	if d.recent < incident/2 && !d.trigger.firing {
		return nil
	}
	what, next := "read errors or corruption", fmt.Sprintf("check the kernel log and SMART data; before replacing the disk, run `pawl cluster drain %d`", node)
	if kind == Restarts {
		what, next = "unclean shutdowns", "check the node's log and the kernel log for failed writes, out-of-memory kills and power loss"
	}
	frequency, per := "occasional", " per "+formatWindows(recentMemory, window)
	if d.trigger.firing {
		frequency = "increasingly frequent"
	}
	return []Forecast{{
		Kind: kind, Firing: d.trigger.firing, ETAMillis: -1,
		Cause: fmt.Sprintf("node %d has %s %s", node, frequency, what), NextStep: next,
		Evidence: []Evidence{
			{"recent incidents", formatHundredths(mulDiv(d.recent, 100, incident)) + per},
			{"usual", formatHundredths(mulDiv(d.usual(), 100, incident)) + per},
		},
	}}
}
