//go:build soak

package soak

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// result holds the measurements of one round.
type result struct {
	writtenBytes                  int64 // since the first round
	duration, restart, restartCPU time.Duration
	peak                          usage
}

// columns are the figures of a round. A figure with a maxGrowth must stay flat.
// Elapsed times depend on the machine's other load, so they are only reported.
var columns = []struct {
	name      string
	maxGrowth float64
	value     func(result) float64
}{
	{"written MiB", 0, func(r result) float64 { return float64(r.writtenBytes) / mib }},
	{"round s", 0, func(r result) float64 { return r.duration.Seconds() }},
	{"disk MiB", 1.25, func(r result) float64 { return float64(r.peak.diskBytes) / mib }},
	{"descriptors", 1.25, func(r result) float64 { return float64(r.peak.descriptors) }},
	{"RSS MiB", 1.5, func(r result) float64 { return float64(r.peak.residentBytes) / mib }},
	{"restart s", 0, func(r result) float64 { return r.restart.Seconds() }},
	{"restart CPU s", 2, func(r result) float64 { return r.restartCPU.Seconds() }},
}

func header() string {
	line := "round"
	for _, c := range columns {
		line += fmt.Sprintf("%15s", c.name)
	}
	return line
}

func (r result) row(round int) string {
	line := fmt.Sprintf("%5d", round)
	for _, c := range columns {
		line += fmt.Sprintf("%15.2f", c.value(r))
	}
	return line
}

// checkFlat compares the median of the last third of the rounds with that of the
// first third. The first round, which starts with empty disks, does not count.
func checkFlat(t *testing.T, results []result) {
	third := len(results) / 3
	for _, c := range columns[1:] {
		early, late := median(results[1:1+third], c.value), median(results[len(results)-third:], c.value)
		t.Logf("%-13s early %7.2f, late %7.2f", c.name, early, late)
		if c.maxGrowth > 0 && late > early*c.maxGrowth {
			t.Errorf("%s grew by more than a factor of %v", c.name, c.maxGrowth)
		}
	}
}

func median(results []result, value func(result) float64) float64 {
	var values []float64
	for _, r := range results {
		values = append(values, value(r))
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}
