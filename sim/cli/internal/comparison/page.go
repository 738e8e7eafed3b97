package comparison

import (
	_ "embed"
	"html/template"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
)

//go:embed page.html
var pageText string

// plot shows one metric, with a row for each variant, that is, each combination of settings that is compared. Positions
// are percentages of the axis.
type plot struct {
	Metric
	Ticks []tick
	Rows  []plotRow
}

type tick struct {
	At    float64
	Label string
}

// plotRow has the positions of a variant's mean, of its 95% confidence interval [Low, High], and of each seed's value.
type plotRow struct {
	Label, Text     string
	Mean, Low, High float64
	Samples         []float64
}

// WriteHTML writes the result as a page that needs no other file and no script.
func (r *Result) WriteHTML(w io.Writer) error {
	page, err := template.New("page").Parse(pageText)
	if err != nil {
		return err
	}
	var plots []plot
	for _, m := range r.Metrics {
		plots = append(plots, r.plot(m))
	}
	cells := r.cells()
	return page.Execute(w, map[string]any{
		"Result": r, "Legend": r.legend(), "Heading": cells[0], "Rows": cells[1:], "Plots": plots, "Failures": r.distinctFailures(),
		"Keys": strings.Join(r.Keys, " / "),
	})
}

func (r *Result) plot(m Metric) plot {
	largest := 0.0
	for _, v := range r.Variants {
		if e := v.Estimates[m.Name]; e != nil {
			largest = max(largest, e.High, slices.Max(e.Samples))
		}
	}
	step := tickStep(largest)
	steps := max(1, math.Ceil(largest/step))
	position := func(x float64) float64 { return math.Round(1e4*x/(steps*step)) / 100 }

	p := plot{Metric: m}
	for i := range int(steps) + 1 {
		x := float64(i) * step
		p.Ticks = append(p.Ticks, tick{position(x), strconv.FormatFloat(x, 'f', -1, 32)})
	}
	for _, v := range r.Variants {
		e := v.Estimates[m.Name]
		if e == nil {
			continue
		}
		row := plotRow{Label: strings.Join(v.Values, " / "), Text: e.String(), Mean: position(e.Mean), Low: position(e.Low), High: position(e.High)}
		for _, x := range e.Samples {
			row.Samples = append(row.Samples, position(x))
		}
		p.Rows = append(p.Rows, row)
	}
	return p
}

// tickStep returns a round distance between ticks, so that at most five steps reach largest.
func tickStep(largest float64) float64 {
	if largest == 0 {
		return 1
	}
	magnitude := math.Pow(10, math.Floor(math.Log10(largest/5)))
	for _, factor := range []float64{1, 2, 5} {
		if 5*factor*magnitude >= largest {
			return factor * magnitude
		}
	}
	return 10 * magnitude
}
