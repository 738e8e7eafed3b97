package main

import (
	"errors"
	"fmt"
	"image/color"
	"slices"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
)

var modeStyles = []struct {
	mode  results.Mode
	label string
	color color.Color
	shape draw.GlyphDrawer
}{
	{results.Synced, "both sync", color.RGBA{0, 114, 178, 255}, draw.CircleGlyph{}},
	{results.Unsynced, "neither syncs", color.RGBA{0, 158, 115, 255}, draw.BoxGlyph{}},
	{results.Defaults, "defaults: only pawl syncs", color.RGBA{213, 94, 0, 255}, draw.PyramidGlyph{}},
}

// drawThroughput plots the ratio of pawl's throughput to Kafka's, and saves the plot in the file out. Each row, which
// is one workload of the benchmark, gets a horizontal line with a point for each mode. A mode says which of the two
// brokers sync a write before they acknowledge it. A point for which Kafka was not warm is left out.
func drawThroughput(set *results.Set, out string) error {
	var names []string
	var intervals []plot.Plotter
	points := make([]plotter.XYs, len(modeStyles))
	for _, row := range slices.Backward(set.Rows) {
		measured := false
		for i, style := range modeStyles {
			ratio := set.Ratio(row.Name, style.mode, results.Kafka, row.Throughput)
			if slices.Contains(row.Modes, style.mode) && ratio.Rounds > 0 && !set.KafkaWasCompiling(row.Name, style.mode) {
				y := float64(len(names))
				points[i] = append(points[i], plotter.XY{X: ratio.Mean, Y: y})
				if ratio.Margin < 1 {
					low, high := ratio.Interval()
					interval := plotter.XYs{{X: low, Y: y}, {X: high, Y: y}}
					intervals = append(intervals, &plotter.Line{XYs: interval, LineStyle: draw.LineStyle{Color: style.color, Width: 1}})
				}
				measured = true
			}
		}
		if measured {
			names = append(names, row.Name)
		}
	}
	if len(names) == 0 {
		return errors.New("the result files compare no throughput with that of a warm Kafka")
	}

	p := plot.New()
	p.X.Label.Text = "throughput of pawl / throughput of Kafka"
	p.X.Scale = plot.LogScale{}
	var ticks plot.ConstantTicks
	for _, ratio := range []float64{0.2, 0.5, 0.75, 1, 1.5, 2, 5, 10, 20} {
		ticks = append(ticks, plot.Tick{Value: ratio, Label: fmt.Sprint(ratio)})
	}
	p.X.Tick.Marker = ticks
	p.NominalY(names...)
	grid := plotter.NewGrid()
	grid.Vertical.Color, grid.Horizontal.Color = color.Gray{225}, color.Gray{225}
	parity, err := plotter.NewLine(plotter.XYs{{X: 1, Y: -1}, {X: 1, Y: float64(len(names))}})
	if err != nil {
		return err
	}
	p.Add(grid, parity)
	p.Add(intervals...)
	for i, style := range modeStyles {
		if len(points[i]) == 0 {
			continue
		}
		scatter, err := plotter.NewScatter(points[i])
		if err != nil {
			return err
		}
		scatter.GlyphStyle = draw.GlyphStyle{Color: style.color, Shape: style.shape, Radius: vg.Points(3)}
		p.Add(scatter)
		p.Legend.Add(style.label, scatter)
	}
	p.Legend.Top = true
	p.Legend.ThumbnailWidth = 16 * vg.Millimeter // a browser's font may be wider than the one that was measured
	p.X.Min, p.X.Max = p.X.Min/1.2, p.X.Max*1.2
	return p.Save(20*vg.Centimeter, vg.Length(len(names)+4)*5*vg.Millimeter, out)
}
