package change

import (
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
)

// Run is what one run has shown.
type Run struct {
	Features  []string
	Workloads []string
	Counts    []byte // for each point, the bit length of the number of times that it was reached
}

// Features describes a run by the text of its configuration: each name=value word, and each name alone.
func Features(config string) (features []string) {
	for word := range strings.FieldsSeq(config) {
		name, _, _ := strings.Cut(word, "=")
		features = append(features, name, word)
	}
	return features
}

// maxFeatures limits an aim, so that seeds with all of its features are easy to find and differ in everything else.
const maxFeatures = 3

// Aim draws a point that some run has reached, preferring rare ones. It returns the features that best predict
// reaching it, the most important first, and the workloads that it seems to need. Leaving out the others makes a run
// several times cheaper.
func (c *Change) Aim(runs []Run, rng *rand.Rand) (features, workloads []string) {
	target, total := -1, 0.0
	for point, n := range c.reachingRuns(runs) {
		if n > 0 {
			total += 1 / float64(n)
			if rng.Float64()*total < 1/float64(n) {
				target = point
			}
		}
	}
	if target < 0 {
		return nil, nil
	}
	workloads = neededWorkloads(runs, target, rng)
	for len(features) < maxFeatures {
		best := bestFeature(runs, target, rng)
		if best == "" {
			break
		}
		features = append(features, best)
		runs = slices.DeleteFunc(slices.Clone(runs), func(r Run) bool { return !slices.Contains(r.Features, best) })
	}
	return features, workloads
}

// neededWorkloads draws from the workloads of a run that reached a point. The chance of each is its share of all such
// runs. One more run without it is assumed, so that even a workload that they all had is sometimes left out.
func neededWorkloads(runs []Run, point int, rng *rand.Rand) []string {
	runs = slices.DeleteFunc(slices.Clone(runs), func(r Run) bool { return r.Counts[point] == 0 })
	return slices.DeleteFunc(slices.Clone(runs[rng.IntN(len(runs))].Workloads), func(name string) bool {
		i := rng.IntN(len(runs) + 1)
		isMain := name == "appendlog" || name == "tail"
		return !isMain && (i == len(runs) || !slices.Contains(runs[i].Workloads, name))
	})
}

// bestFeature returns the feature that keeps many of a point's counts and most raises their mean per run, or "" if none
// raises it. A rate per CPU time would prefer runs without peers or faults, which execute a bug without harm. It ignores
// a random half of the features, so that an early coincidence does not decide every aim.
func bestFeature(runs []Run, point int, rng *rand.Rand) (best string) {
	var overallMean, bestGain float64
	counts, runsWith := map[string]float64{}, map[string]float64{}
	for _, r := range runs {
		overallMean += float64(r.Counts[point]) / float64(len(runs))
		for _, f := range r.Features {
			counts[f] += float64(r.Counts[point])
			runsWith[f]++
		}
	}
	for _, f := range slices.Sorted(maps.Keys(counts)) {
		mean := counts[f] / (runsWith[f] + 1) // one more run, which misses, discounts luck
		if gain := counts[f] * math.Log(mean/overallMean); gain > bestGain && rng.IntN(2) == 0 {
			best, bestGain = f, gain
		}
	}
	return best
}

// reachingRuns returns the number of runs that reached each point.
func (c *Change) reachingRuns(runs []Run) []int {
	reaching := make([]int, len(c.Points))
	for _, r := range runs {
		for point, count := range r.Counts {
			reaching[point] += int(min(count, 1))
		}
	}
	return reaching
}

// WriteGaps lists the parts of the change that the runs have not tested, and returns how many points they reached.
func (c *Change) WriteGaps(w io.Writer, runs []Run) (reached int) {
	for _, text := range c.Unmeasured {
		fmt.Fprintln(w, text)
	}
	unreached := "" // the position of the latest such statement, whose conditions need no mention
	for i, n := range c.reachingRuns(runs) {
		switch p := c.Points[i]; {
		case n > 0:
			reached++
		case p.Position == unreached:
		case p.Condition == "":
			unreached = p.Position
			fmt.Fprintf(w, "%s: not reached\n", p.Position)
		default:
			fmt.Fprintf(w, "%s: never %t: %s\n", p.Position, p.Outcome, p.Condition)
		}
	}
	return reached
}
