package comparison

import (
	"math"
	"slices"
	"strconv"

	"gonum.org/v1/gonum/mathext"
)

// Interval is a mean with its 95% confidence interval, from Student's t distribution.
type Interval struct {
	Mean float64 `json:"mean"`
	Low  float64 `json:"low"`
	High float64 `json:"high"`

	halfWidth float64
}

// Estimate is a metric's mean over the seeds, for one variant: one of the combinations of settings that are being
// compared. Its interval is cut off at the values that the metric can have.
type Estimate struct {
	Interval
	// Samples has the metric's value for each of Result.Seeds.
	Samples []float64 `json:"samples"`
	// Difference is the difference from the reference variant, paired by seed. It is nil for that variant.
	Difference *Interval `json:"difference,omitempty"`
	// DifferenceWithin is set if several settings are varied. It is the difference from the variant with the first value
	// of the last setting and the same values of the others, and is nil for that variant.
	DifferenceWithin *Interval `json:"difference_within,omitempty"`

	// differs says that the interval of the difference which the table shows excludes 0.
	differs bool
}

func estimate(samples []float64, isPercentage bool) *Estimate {
	e := &Estimate{Interval: confidenceInterval(samples), Samples: samples}
	e.Low = max(e.Low, 0)
	if isPercentage && slices.Max(samples) <= 100 {
		e.High = min(e.High, 100)
	}
	return e
}

// minus returns the difference from another estimate, paired by seed. It returns nil if that is e or nil.
func (e *Estimate) minus(first *Estimate) *Interval {
	if first == e || first == nil {
		return nil
	}
	differences := make([]float64, len(e.Samples))
	for i := range differences {
		differences[i] = e.Samples[i] - first.Samples[i]
	}
	return new(confidenceInterval(differences))
}

func (i *Interval) excludesZero() bool { return i != nil && (i.Low > 0 || i.High < 0) }

// String formats the mean and half the width of its interval, with a star if it differs from the reference variant.
func (e *Estimate) String() string {
	if e == nil {
		return "-"
	}
	s := format(e.Mean)
	if e.halfWidth > 0 {
		s += " ±" + format(e.halfWidth)
	}
	if e.differs {
		s += "*"
	}
	return s
}

func confidenceInterval(samples []float64) Interval {
	n := float64(len(samples))
	var sum, squares, halfWidth float64
	for _, x := range samples {
		sum += x
	}
	mean := sum / n
	for _, x := range samples {
		squares += (x - mean) * (x - mean)
	}
	if len(samples) > 1 && squares > 1e-18 { // less is a rounding error
		halfWidth = studentT(n-1) * math.Sqrt(squares/(n-1)/n)
	}
	return Interval{Mean: mean, Low: mean - halfWidth, High: mean + halfWidth, halfWidth: halfWidth}
}

// studentT returns the 97.5th percentile of Student's t distribution. Gonum's distuv has it too, but would add its
// linear algebra to the build of every extension.
func studentT(degreesOfFreedom float64) float64 {
	x := mathext.InvRegIncBeta(degreesOfFreedom/2, 0.5, 0.05)
	return math.Sqrt(degreesOfFreedom * (1 - x) / x)
}

// format prints a value with one decimal below 100, and two below 1.
func format(x float64) string {
	decimals := 0
	switch {
	case x == 0:
	case x < 1:
		decimals = 2
	case x < 100:
		decimals = 1
	}
	return strconv.FormatFloat(x, 'f', decimals, 64)
}
