package history

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

func allUsage(UsageKey) bool { return true }

func TestUsageIsAveragedAndExpires(t *testing.T) {
	s := New(nil, 0)
	const end = 2 * dayMs
	for at := int64(0); at < end; at += 5000 {
		s.AppendUsage(health.Usage{At: at, Lags: []health.GroupLag{{Group: "g", Topic: "t", Lag: at % 10_000}}})
	}
	for rangeMs, want := range map[int64]int{minuteMs: 6, hourMs: 360, 2 * hourMs: 24, 30 * dayMs: 289} {
		points := s.Usage(allUsage, end, rangeMs)[0].Points
		if len(points) != want || slices.ContainsFunc(points, func(p UsagePoint) bool { return p.Mean != 2500 }) {
			t.Errorf("%d ms have the points %v, want %d of 2500", rangeMs, points, want)
		}
	}
	// The clock steps back.
	s.AppendUsage(health.Usage{At: hourMs, Lags: []health.GroupLag{{Group: "g", Topic: "t", Lag: 7}}})
	if points := s.Usage(allUsage, hourMs, hourMs)[0].Points; !slices.Equal(points, []UsagePoint{{hourMs, 7}}) {
		t.Errorf("got %v, want only the new point", points)
	}
}

func TestUsageKeepsTheRecentSeries(t *testing.T) {
	s := New(nil, 0)
	const groups = maxUsageSeries + 50
	for i := range int64(groups) {
		s.AppendUsage(health.Usage{At: i, Lags: []health.GroupLag{{Group: "always"}, {Group: fmt.Sprintf("g%04d", i)}}})
	}
	all := s.Usage(allUsage, groups, hourMs)
	if len(all) != maxUsageSeries || all[0].Group != "always" || all[1].Group != "g0051" {
		t.Errorf("%d series, starting with %v", len(all), all[:2])
	}
}
