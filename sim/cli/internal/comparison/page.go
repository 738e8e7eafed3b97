package comparison

import (
	"cmp"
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
	// With a setting on the horizontal axis, Columns labels that axis, and Series groups the rows by the other settings.
	Columns []tick
	Series  []series
}

type series struct {
	Label  string
	Colour int
	Points []point
}

// point is a row at its setting's position. Previous is the point on its left, if any.
type point struct {
	plotRow
	At       float64
	Previous *point
}

// colours is the number of colours for series in page.html.
const colours = 6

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

// WriteHTML writes the result as a page that needs no other file and no script. axis is empty, or one of Keys for the
// horizontal axis of the plots.
func (r *Result) WriteHTML(w io.Writer, axis string) error {
	page, err := template.New("page").Funcs(template.FuncMap{"fromTop": func(at float64) float64 { return 100 - at }}).Parse(pageText)
	if err != nil {
		return err
	}
	var plots []plot
	for _, m := range r.Metrics {
		plots = append(plots, r.plot(m, slices.Index(r.Keys, axis)))
	}
	cells := r.cells()
	return page.Execute(w, map[string]any{
		"Result": r, "Legend": r.legend(), "Heading": cells[0], "Rows": cells[1:], "Plots": plots, "Failures": r.distinctFailures(),
		"Keys": strings.Join(r.Keys, " / "), "Axis": axis,
	})
}

// plot draws a metric. axis is the index of the key for the horizontal axis, or -1.
func (r *Result) plot(m Metric, axis int) plot {
	largest := 0.0
	for _, v := range r.Variants {
		if e := v.Estimates[m.Name]; e != nil {
			largest = max(largest, e.High, slices.Max(e.Samples))
		}
	}
	p := plot{Metric: m}
	var position func(float64) float64
	p.Ticks, position = scale(largest)
	var columns map[string]float64
	if axis >= 0 {
		p.Columns, columns = r.settingScale(axis)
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
		if axis >= 0 {
			p.addPoint(r.seriesLabel(v, axis), point{plotRow: row, At: columns[v.Values[axis]]})
		}
	}
	for _, s := range p.Series {
		slices.SortFunc(s.Points, func(a, b point) int { return cmp.Compare(a.At, b.At) })
		for i := 1; i < len(s.Points); i++ {
			s.Points[i].Previous = &s.Points[i-1]
		}
	}
	return p
}

func (p *plot) addPoint(label string, at point) {
	i := slices.IndexFunc(p.Series, func(s series) bool { return s.Label == label })
	if i < 0 {
		i = len(p.Series)
		p.Series = append(p.Series, series{Label: label, Colour: i % colours})
	}
	p.Series[i].Points = append(p.Series[i].Points, at)
}

// seriesLabel names a variant's values, except that of the key at axis.
func (r *Result) seriesLabel(v *Variant, axis int) string {
	var words []string
	for i, value := range v.Values {
		if i != axis {
			words = append(words, r.Keys[i]+"="+value)
		}
	}
	return strings.Join(words, " ")
}

// settingScale returns the ticks of an axis for a key, and the positions of its values. Numbers from 0 up are drawn to
// scale, and other values at equal distances.
func (r *Result) settingScale(axis int) (ticks []tick, positions map[string]float64) {
	var values []string
	var numbers []float64
	for _, v := range r.Variants {
		if value := v.Values[axis]; !slices.Contains(values, value) {
			values = append(values, value)
			if n, err := strconv.ParseUint(value, 10, 64); err == nil {
				numbers = append(numbers, float64(n))
			}
		}
	}
	positions = map[string]float64{}
	if len(numbers) < len(values) {
		for i, value := range values {
			positions[value] = 100 * (float64(i) + 0.5) / float64(len(values))
			ticks = append(ticks, tick{positions[value], value})
		}
		return ticks, positions
	}
	ticks, position := scale(slices.Max(numbers))
	for i, value := range values {
		positions[value] = position(numbers[i])
	}
	return ticks, positions
}

// scale returns the ticks of an axis from 0 to at least largest, and a function that gives a value's position on it.
func scale(largest float64) (ticks []tick, position func(float64) float64) {
	step := tickStep(largest)
	steps := max(1, math.Ceil(largest/step))
	position = func(x float64) float64 { return math.Round(1e4*x/(steps*step)) / 100 }
	for i := range int(steps) + 1 {
		x := float64(i) * step
		ticks = append(ticks, tick{position(x), strconv.FormatFloat(x, 'f', -1, 32)})
	}
	return ticks, position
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
