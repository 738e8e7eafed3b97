package comparison

import (
	"maps"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/extspec"
)

// reportedMetrics returns the metrics that extensions have reported in any of the runs, ordered by name.
func reportedMetrics(runs ...*sim.Measurements) (all []Metric) {
	byTitle := map[string]extspec.Metric{}
	for _, run := range runs {
		maps.Copy(byTitle, reported(run))
	}
	for _, title := range slices.Sorted(maps.Keys(byTitle)) {
		all = append(all, Metric{
			Name: "extension." + title, Title: title, Unit: byTitle[title].Unit, Description: byTitle[title].Description,
			of: func(run *sim.Measurements) float64 {
				if m, ok := reported(run)[title]; ok {
					return m.Value
				}
				return math.NaN()
			},
		})
	}
	return all
}

// reported returns a run's metrics by title. That is the name, or EXTENSION.NAME if several extensions have reported the name.
func reported(run *sim.Measurements) map[string]extspec.Metric {
	byTitle := map[string]extspec.Metric{}
	for _, m := range run.Reported {
		title := m.Name
		if slices.ContainsFunc(run.Reported, func(other extspec.Metric) bool { return other.Name == m.Name && other.Extension != m.Extension }) {
			title = m.Extension + "." + m.Name
		}
		byTitle[title] = m
	}
	return byTitle
}
