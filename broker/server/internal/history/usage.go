package history

// This file keeps the series of single topics and groups, in memory.

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// maxUsageSeries bounds the memory, at about 16 KiB for each series. It exceeds the 800 series of one
// health.Usage, so that those never evict each other.
const maxUsageSeries = 1000

// usageTiers are the resolutions of a usage series, finest first.
var usageTiers = [...]struct{ stepMs, retentionMs int64 }{{10_000, hourMs}, {5 * minuteMs, dayMs}}

// UsageKey identifies a series of a topic, or of a group in a topic.
type UsageKey struct {
	Name  string `json:"name"` // bytes_in, bytes_out, records_in, or LagSeries
	Topic string `json:"topic"`
	Group string `json:"group"` // empty unless the name is LagSeries
}

// LagSeries is the name of the series of a group.
const LagSeries = "consumer_lag"

// UsageSeries is one series of the whole cluster. Steps without data have no point.
type UsageSeries struct {
	UsageKey
	StepMs int64        `json:"stepMs"`
	Points []UsagePoint `json:"points"`
}

// UsagePoint is the mean of the step that begins at At.
type UsagePoint struct {
	At   int64 `json:"at"`
	Mean int64 `json:"mean"`
}

type usageStore struct {
	mu     sync.Mutex
	series map[UsageKey]*usageLine
}

// usageLine is one series at every resolution.
type usageLine struct {
	updatedAt int64
	tiers     [len(usageTiers)]struct {
		points     []UsagePoint // oldest first
		sum, count int64        // of the last point's measurements
	}
}

func (l *usageLine) add(at, value int64) {
	l.updatedAt = at
	for i, spec := range usageTiers {
		t := &l.tiers[i]
		start := roundDown(at, spec.stepMs)
		if n := len(t.points); n == 0 || t.points[n-1].At != start {
			// A new step begins. Drop the expired points, and any that lie in the future because the clock has stepped back.
			t.points = slices.DeleteFunc(t.points, func(p UsagePoint) bool { return p.At < start-spec.retentionMs || p.At >= start })
			t.points = append(t.points, UsagePoint{At: start})
			t.sum, t.count = 0, 0
		}
		t.sum += value
		t.count++
		t.points[len(t.points)-1].Mean = (t.sum + t.count - 1) / t.count // rounded up
	}
}

// AppendUsage stores a measurement. Beyond maxUsageSeries it drops the series that were updated least recently.
func (s *Store) AppendUsage(u health.Usage) {
	store := &s.usage
	store.mu.Lock()
	defer store.mu.Unlock()
	if store.series == nil {
		store.series = map[UsageKey]*usageLine{}
	}
	add := func(key UsageKey, value int64) {
		if store.series[key] == nil {
			store.series[key] = &usageLine{}
		}
		store.series[key].add(u.At, value)
	}
	for _, t := range u.Topics {
		add(UsageKey{Name: "bytes_in", Topic: t.Topic}, t.BytesIn)
		add(UsageKey{Name: "bytes_out", Topic: t.Topic}, t.BytesOut)
		add(UsageKey{Name: "records_in", Topic: t.Topic}, t.RecordsIn)
	}
	for _, l := range u.Lags {
		add(UsageKey{Name: LagSeries, Topic: l.Topic, Group: l.Group}, l.Lag)
	}
	if excess := len(store.series) - maxUsageSeries; excess > 0 {
		byAge := func(a, b UsageKey) int {
			return cmp.Or(cmp.Compare(store.series[a].updatedAt, store.series[b].updatedAt), compareKeys(a, b))
		}
		for _, key := range slices.SortedFunc(maps.Keys(store.series), byAge)[:excess] {
			delete(store.series, key)
		}
	}
}

func compareKeys(a, b UsageKey) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Name, b.Name))
}

// Usage returns the matching series that have data in the rangeMs before now, sorted by topic, group and name.
func (s *Store) Usage(match func(UsageKey) bool, now, rangeMs int64) []UsageSeries {
	tier := 0
	if rangeMs > usageTiers[0].retentionMs {
		tier = 1
	}
	stepMs := usageTiers[tier].stepMs
	store := &s.usage
	store.mu.Lock()
	defer store.mu.Unlock()
	found := []UsageSeries{}
	for _, key := range slices.SortedFunc(maps.Keys(store.series), compareKeys) {
		if !match(key) {
			continue
		}
		points := slices.Clone(store.series[key].tiers[tier].points)
		points = slices.DeleteFunc(points, func(p UsagePoint) bool { return p.At+stepMs <= now-rangeMs })
		if len(points) > 0 {
			found = append(found, UsageSeries{key, stepMs, points})
		}
	}
	return found
}
