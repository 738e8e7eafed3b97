package evaluation

import "github.com/pawlbroker/pawl/broker/monitor/predict"

// This file compares methods of warning about a coming failure, such as a full disk. Each node's predictor (package
// predict) gives every kind of failure a score, and a Trace records the scores and raw metrics of one simulated run. A
// Tuner chooses the best thresholds on the runs of one set of seeds, the tuning seeds. A Report then evaluates them on
// a separate set, the reporting seeds.

// Method is a way to decide when to warn of a failure.
type Method uint8

// The methods.
const (
	Shipped Method = iota // the warnings that the nodes raised with their default thresholds
	Tuned                 // the predictors' scores, with thresholds from the tuning seeds
	Fixed                 // raw metrics, with thresholds from the tuning seeds

	Methods
)

func (m Method) String() string { return [Methods]string{"shipped", "tuned", "fixed"}[m] }

const gridLevels = 12

// The grid of candidate thresholds. A candidate combines a level with a hold, the minutes for which the level
// must be passed. Tuned and Fixed choose among the same number of levels and the same holds, so that neither
// has an advantage.
var (
	holdMinutes = [...]int64{1, 5, 10, 20, 30, 35, 40, 45, 60}

	// The levels for the predictors' scores: minutes until the failure, percent of the expected latency, and
	// hundredths of an incident more than usual.
	etaLevels      = [gridLevels]int64{45, 60, 75, 90, 120, 150, 180, 240, 360, 480, 720, 1440}
	percentLevels  = [gridLevels]int64{150, 175, 200, 225, 250, 275, 300, 350, 400, 500, 700, 1000}
	incidentLevels = [gridLevels]int64{100, 125, 150, 175, 200, 225, 250, 300, 350, 400, 500, 600}

	// The levels for raw metrics: thousandths of the disk in use, records of consumer lag, microseconds of
	// latency, and numbers of incidents.
	usedLevels   = [gridLevels]int64{600, 700, 750, 800, 850, 880, 900, 920, 940, 960, 980, 990}
	lagLevels    = [gridLevels]int64{500, 1e3, 2e3, 3e3, 5e3, 1e5, 1e6, 3e6, 1e7, 2e7, 3e7, 6e7}
	microsLevels = [gridLevels]int64{2e3, 3e3, 5e3, 7e3, 10e3, 14e3, 20e3, 28e3, 40e3, 56e3, 80e3, 120e3}
	countLevels  = [gridLevels]int64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12}

	// Each row is in the order of predict.Kind: DiskFull, RetentionLoss, SlowDisk, SlowLink, IOErrors and
	// Restarts.
	levels = [Methods][predict.Kinds][gridLevels]int64{
		Tuned: {etaLevels, etaLevels, percentLevels, percentLevels, incidentLevels, incidentLevels},
		Fixed: {usedLevels, lagLevels, microsLevels, microsLevels, countLevels, countLevels},
	}
)

// candidate returns the i-th threshold of the grid, which has every combination of a level and a hold.
func candidate(method Method, kind predict.Kind, i int) predict.Threshold {
	return predict.Threshold{
		Level: levels[method][kind][i/len(holdMinutes)], Hold: holdMinutes[i%len(holdMinutes)],
		Below: method == Tuned && predict.DefaultThresholds()[kind].Below,
	}
}

// Tuner searches a grid of thresholds.
type Tuner struct {
	tallies [Methods][predict.Kinds][gridLevels * len(holdMinutes)]Tally
}

// Add scores every candidate on a tuning run.
func (t *Tuner) Add(trace *Trace) {
	for method := Tuned; method < Methods; method++ {
		for kind := range predict.Kinds {
			for i := range t.tallies[method][kind] {
				t.tallies[method][kind][i].add(trace, method, kind, candidate(method, kind, i))
			}
		}
	}
}

// NewReport returns an empty report for the thresholds with the best F1 score. Ties go to
// the longer median lead time.
func (t *Tuner) NewReport() *Report {
	r := &Report{}
	r.Thresholds[Shipped] = predict.DefaultThresholds()
	for method := Tuned; method < Methods; method++ {
		for kind := range predict.Kinds {
			tallies := &t.tallies[method][kind]
			best := 0
			for i := range tallies {
				a, b := &tallies[i], &tallies[best]
				if a.f1() > b.f1() || a.f1() == b.f1() && a.Lead(50) > b.Lead(50) {
					best = i
				}
			}
			r.Thresholds[method][kind] = candidate(method, kind, best)
		}
	}
	return r
}

// Report has the outcomes on the reporting seeds.
type Report struct {
	Thresholds  [Methods]predict.Thresholds
	Tallies     [Methods][predict.Kinds]Tally
	NodeMinutes int64
	// BenignSlowDisks counts the disk-slow alerts about temporary, harmless slowdowns.
	BenignSlowDisks int64
}

// Add scores a reporting run.
func (r *Report) Add(trace *Trace) {
	r.NodeMinutes += numNodes * int64(trace.minutes)
	r.BenignSlowDisks += trace.benignSlowDisks
	for method := range Methods {
		for kind, threshold := range r.Thresholds[method] {
			// The nodes have applied their thresholds already, so the trace has 1 during a warning and otherwise 0.
			if method == Shipped {
				threshold = predict.Threshold{Level: 1, Hold: 1}
			}
			r.Tallies[method][kind].add(trace, method, predict.Kind(kind), threshold)
		}
	}
}
