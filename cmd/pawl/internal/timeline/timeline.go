// Package timeline draws intervals on a common time axis, as a static HTML page without scripts or external
// resources. All text is escaped. Each span is one element, so callers keep a page to some thousands.
package timeline

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"os"
	"time"
)

// Page is one HTML file.
type Page struct {
	Title    string
	Sections []Section
}

// Section is a heading, followed by preformatted text and a chart, both optional.
type Section struct {
	Heading string
	Text    string
	Rows    []Row
	// From and To are the range of the chart. If To is 0, the chart covers all spans.
	From, To time.Duration
}

// Row is the spans of one actor. Later spans are drawn over earlier ones.
type Row struct {
	Name  string
	Spans []Span
}

// Span is an interval, or an instant if End is not after Start.
type Span struct {
	Start, End time.Duration
	Label      string // shown inside the span as far as it fits
	Detail     string // shown when the pointer is over the span
	Color      Color
}

// Color is the color of a span. The default is blue.
type Color string

// The other colors.
const (
	Gray  Color = "gray"
	Green Color = "green"
	Amber Color = "amber"
	Red   Color = "red"
	Black Color = "black"
)

//go:embed page.html
var pageTemplate string

// WriteFile writes the page to path.
func (p Page) WriteFile(path string) error {
	var html bytes.Buffer
	t := template.Must(template.New("").Funcs(template.FuncMap{"axis": newAxis}).Parse(pageTemplate))
	if err := t.Execute(&html, p); err != nil {
		return err
	}
	return os.WriteFile(path, html.Bytes(), 0o666)
}

// axis is a range of time that is not empty. Its exported methods serve the template.
type axis struct{ start, end time.Duration }

func newAxis(section Section) axis {
	if section.To > section.From {
		return axis{section.From, section.To}
	}
	a, empty := axis{end: 1}, true
	for _, row := range section.Rows {
		for _, s := range row.Spans {
			if empty {
				a, empty = axis{s.Start, s.Start + 1}, false
			}
			a = axis{min(a.start, s.Start), max(a.end, s.Start, s.End)}
		}
	}
	return a
}

// Left returns the position of t in percent.
func (a axis) Left(t time.Duration) string {
	return fmt.Sprintf("%.3f", 100*float64(t-a.start)/float64(a.end-a.start))
}

// Clip returns the parts of spans that are on the axis.
func (a axis) Clip(spans []Span) (clipped []Span) {
	for _, s := range spans {
		if s.Start <= a.end && max(s.Start, s.End) >= a.start {
			s.Start, s.End = max(s.Start, a.start), min(s.End, a.end)
			clipped = append(clipped, s)
		}
	}
	return clipped
}

// Width returns the length of s in percent.
func (a axis) Width(s Span) string { return a.Left(a.start + max(s.End-s.Start, 0)) }

// Ticks returns up to ten round times.
func (a axis) Ticks() (ticks []time.Duration) {
	step := time.Duration(1)
	for i := 0; (a.end-a.start)/step >= 10; i++ {
		step = step * []time.Duration{4, 5, 4}[i%3] / 2 // 1, 2, 5, 10, 20, ...
	}
	for t := (a.start + step - 1).Truncate(step); t <= a.end; t += step {
		ticks = append(ticks, t)
	}
	return ticks
}
