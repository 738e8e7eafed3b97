// Command plot draws the end-to-end latency percentiles of benchmark result files, or with -throughput
// the ratios to Kafka's throughput.
// It is a module of its own, so that pawl does not depend on a chart library.
//
//	plot -o latency.svg results.jsonl...
package main

import (
	"errors"
	"flag"
	"fmt"
	"image/color"
	"math"
	"os"
	"path/filepath"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
)

const panelWidth, panelHeight = 13 * vg.Centimeter, 10 * vg.Centimeter

// styles use the Okabe-Ito colours, which remain distinct for colour-blind readers.
var styles = []struct {
	system results.System
	label  string
	color  color.Color
}{
	{results.Pawl, "pawl", color.RGBA{0, 114, 178, 255}},
	{results.Kafka, "Kafka", color.RGBA{213, 94, 0, 255}},
	{results.Baseline, "baseline", color.Gray{150}}, // another build of pawl
}

func main() {
	out := flag.String("o", "latency.svg", "output file, .svg or .png")
	baseline := flag.Bool("baseline", false, "also draw the baseline")
	throughput := flag.Bool("throughput", false, "draw throughput instead of latency")
	published := flag.Bool("published", false, "leave out what has too few clean rounds for the manual")
	flag.Parse()
	if err := run(*out, flag.Args(), *baseline, *throughput, *published); err != nil {
		fmt.Fprintln(os.Stderr, "plot:", err)
		os.Exit(1)
	}
}

func run(out string, files []string, withBaseline, throughput, published bool) error {
	set, err := results.Load(files...)
	if err == nil && published {
		_, err = set.Publishable()
	}
	if err != nil {
		return err
	}
	plot.DefaultFont.Variant = "Sans"
	if throughput {
		return drawThroughput(set, out)
	}
	var panels []*plot.Plot
	for _, row := range set.Rows {
		p, err := newPanel(set, row, withBaseline)
		if err != nil {
			return err
		}
		if p != nil {
			panels = append(panels, p)
		}
	}
	if len(panels) == 0 {
		return errors.New("the result files have no latency rows")
	}

	shareScale(panels)
	canvas, err := draw.NewFormattedCanvas(vg.Length(len(panels))*panelWidth, panelHeight, strings.TrimPrefix(filepath.Ext(out), "."))
	if err != nil {
		return err
	}
	page := draw.New(canvas)
	page.SetColor(color.White) // for readers with a dark theme
	page.Fill(page.Rectangle.Path())
	const pad = 4 * vg.Millimeter
	tiles := draw.Tiles{Rows: 1, Cols: len(panels), PadX: 2 * pad, PadLeft: pad, PadRight: pad, PadTop: pad, PadBottom: pad}
	for i, area := range plot.Align([][]*plot.Plot{panels}, tiles, page)[0] {
		panels[i].Draw(area)
	}

	f, err := os.Create(out)
	if err != nil {
		return err
	}
	_, err = canvas.WriteTo(f)
	return errors.Join(err, f.Close())
}

// nines spreads the tail over the axis: 90 is 1, 99 is 2 and 99.9 is 3.
func nines(percentile float64) float64 { return -math.Log10(1 - percentile/100) }

// newPanel plots the latency distributions of one row, which is one workload of the benchmark. Each system gets a
// curve for each of its two durability settings, synced and unsynced. It returns nil for a row without latencies.
func newPanel(set *results.Set, row results.Row, withBaseline bool) (*plot.Plot, error) {
	p := plot.New()
	p.Title.Text = row.Name
	p.X.Label.Text = "percentile"
	p.Y.Label.Text = "end-to-end latency, ms"
	var ticks plot.ConstantTicks
	for _, percentile := range []float64{50, 90, 99, 99.9} {
		ticks = append(ticks, plot.Tick{Value: nines(percentile), Label: fmt.Sprint(percentile)})
	}
	p.X.Tick.Marker = ticks
	p.Legend.Top = true
	p.Legend.Left = true
	p.Legend.XOffs = 2 * vg.Millimeter
	p.Legend.ThumbnailWidth = 9 * vg.Millimeter
	p.Legend.Padding = vg.Millimeter / 2
	p.Legend.TextStyle.Font.Size = 9
	grid := plotter.NewGrid()
	grid.Vertical.Color = color.Gray{225}
	grid.Horizontal.Color = color.Gray{225}
	p.Add(grid)

	curves := 0
	for _, style := range styles {
		for _, synced := range []bool{true, false} {
			points := distribution(set, row, results.Contender{System: style.system, Synced: synced})
			if points == nil || (style.system == results.Baseline && !withBaseline) {
				continue
			}
			line, err := plotter.NewLine(points)
			if err != nil {
				return nil, err
			}
			line.Color = style.color
			line.Width = vg.Points(1.5)
			label := style.label + ", synced"
			if !synced {
				label = style.label + ", unsynced"
				line.Dashes = []vg.Length{vg.Points(4), vg.Points(3)}
			}
			p.Add(line)
			p.Legend.Add(label, line)
			curves++
		}
	}
	if curves == 0 {
		return nil, nil
	}
	return p, nil
}

// distribution returns nil unless every percentile was measured.
func distribution(set *results.Set, row results.Row, c results.Contender) (points plotter.XYs) {
	for _, percentile := range results.Percentiles {
		figure := set.Figure(row.Name, c, results.Percentile(percentile))
		if figure.Median <= 0 {
			return nil
		}
		points = append(points, plotter.XY{X: nines(percentile), Y: figure.Median})
	}
	return points
}

// shareScale gives all panels one logarithmic axis, with room for the legend.
func shareScale(panels []*plot.Plot) {
	low := math.Inf(1)
	high := 0.0
	for _, p := range panels {
		low = min(low, p.Y.Min)
		high = max(high, p.Y.Max)
	}
	low /= 1.2
	high *= 2
	var ticks plot.ConstantTicks
	// Put ticks at 1, 2 and 5 times each power of ten, with just enough decimals.
	for exponent := math.Floor(math.Log10(low)); math.Pow(10, exponent) <= high; exponent++ {
		for _, step := range []float64{1, 2, 5} {
			if v := step * math.Pow(10, exponent); low <= v && v <= high {
				ticks = append(ticks, plot.Tick{Value: v, Label: fmt.Sprintf("%.*f", int(max(-exponent, 0)), v)})
			}
		}
	}
	for _, p := range panels {
		p.Y.Min = low
		p.Y.Max = high
		p.Y.Scale = plot.LogScale{}
		p.Y.Tick.Marker = ticks
	}
}
