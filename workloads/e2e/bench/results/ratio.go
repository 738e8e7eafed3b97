package results

import (
	"fmt"
	"math"
)

// A Ratio compares two contenders round by round, which cancels slow changes in the machine's speed.
type Ratio struct {
	Mean float64 // geometric
	// Margin is the half width of the 95% confidence interval, as a fraction of Mean. It is infinite with fewer than
	// two rounds.
	Margin float64
	Rounds int // 0 if no round measured both, or a round failed
}

// studentT holds the 97.5th percentiles of Student's distribution, from one degree of freedom. The last one errs on
// the safe side for more.
var studentT = []float64{12.71, 4.30, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23, 2.20, 2.18, 2.16, 2.14, 2.13, 2.12, 2.11, 2.10, 2.09}

// Compare returns the ratio of a metric in the cells a to that in the cells b.
func Compare(a, b []Cell, m Metric) Ratio {
	var logs []float64
	sum := 0.0
	for _, x := range a {
		for _, y := range b {
			if x.Error != "" || y.Error != "" {
				return Ratio{Margin: math.Inf(1)}
			}
			isCleanPair := x.Round == y.Round && !x.Disturbed && !y.Disturbed
			if isCleanPair && x.Sample[m] > 0 && y.Sample[m] > 0 {
				logs = append(logs, math.Log(x.Sample[m]/y.Sample[m]))
				sum += logs[len(logs)-1]
			}
		}
	}
	n := float64(len(logs))
	r := Ratio{Mean: math.Exp(sum / n), Margin: math.Inf(1), Rounds: len(logs)}
	if r.Rounds > 1 {
		squares := 0.0
		for _, l := range logs {
			squares += (l - sum/n) * (l - sum/n)
		}
		r.Margin = math.Sinh(studentT[min(r.Rounds-1, len(studentT))-1] * math.Sqrt(squares/(n-1)/n))
	}
	return r
}

// Ratio compares pawl with another system.
func (s *Set) Ratio(row string, mode Mode, other System, m Metric) Ratio {
	return Compare(s.series[seriesKey{row, mode.Contender(Pawl)}], s.series[seriesKey{row, mode.Contender(other)}], m)
}

// Interval returns the bounds of the 95% confidence interval.
func (r Ratio) Interval() (low, high float64) {
	factor := math.Exp(math.Asinh(r.Margin))
	return r.Mean / factor, r.Mean * factor
}

// isClear reports whether the interval excludes 1.
func (r Ratio) isClear() bool {
	low, high := r.Interval()
	return low > 1 || high < 1
}

func (r Ratio) String() string {
	switch {
	case r.Rounds == 0:
		return ""
	case r.Rounds == 1:
		return fmt.Sprintf("%.2f in one round", r.Mean)
	case !r.isClear():
		low, high := r.Interval()
		return fmt.Sprintf("no clear difference (%.2f to %.2f)", low, high)
	}
	return fmt.Sprintf("%.2f ±%.0f%%", r.Mean, 100*r.Margin)
}
