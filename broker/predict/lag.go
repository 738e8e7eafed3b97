package predict

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/telemetry"
)

const (
	// maxPositions bounds the committed offsets that a node tracks.
	maxPositions = 20_000
	// maxGroupForecasts bounds the groups that a node describes.
	maxGroupForecasts = 50
)

// lagForecaster forecasts when a consumer group's lag exceeds what retention keeps. A round is one call of
// observe, and so one window. An eta is the number of windows until a loss, or Never.
type lagForecaster struct {
	positions map[positionKey]*position
	groups    map[string]*groupRisk // those with a forecast loss or an active trigger
	round     int64
	firing    bool // the trigger of any group fires
}

type positionKey struct {
	group string
	log   logKey
}

// position is the progress of a group in one partition.
type position struct {
	committed, end     int64 // the committed offset and the high watermark
	consumed, produced rate  // in records per window
	round              int64 // in which it was last seen
}

// groupRisk describes the partition in which a group loses records first. logStart and position are copies
// from the round in which the loss was last forecast.
type groupRisk struct {
	trigger   Trigger
	round     int64 // in which a loss was last forecast
	eta       int64
	topic     string
	partition int32
	logStart  int64
	position  position
}

// lost is how many offsets were deleted before the group committed them. A single one may be a
// transaction marker, and does not count.
func (pos *position) lost(logStart int64) int64 {
	if n := logStart - pos.committed; n > 1 {
		return n
	}
	return 0
}

// observe takes the committed offsets of a window and returns the windows until the first loss, or Never.
// s.Partitions must be sorted by topic and index.
func (f *lagForecaster) observe(w window, s *telemetry.Sample, commits []Commit, t Threshold) int64 {
	// Begin the next round. The first one allocates the maps.
	if f.round++; f.positions == nil {
		f.positions, f.groups = map[positionKey]*position{}, map[string]*groupRisk{}
	}
	for _, c := range commits {
		i, found := slices.BinarySearchFunc(s.Partitions, c, func(p telemetry.Partition, c Commit) int {
			return cmp.Or(cmp.Compare(p.Topic, c.Topic), cmp.Compare(p.Index, c.Partition))
		})
		if found && c.Offset >= 0 {
			f.track(w, c, &s.Partitions[i])
		}
	}
	// Forget the positions that have not been seen for warmup rounds.
	maps.DeleteFunc(f.positions, func(_ positionKey, p *position) bool { return f.round-p.round > warmup })

	soonest := int64(Never)
	f.firing = false
	for name, g := range f.groups { //pawl:unordered groups are independent, and min and or commute
		if g.round != f.round { // track has forecast no loss in this round
			g.eta = Never
		}
		// A loss that has happened needs no confirmation: a full count makes the trigger fire at once.
		if g.eta == 0 && g.position.lost(g.logStart) > 0 {
			g.trigger.count = t.Hold
		}
		f.firing, soonest = g.trigger.Observe(g.eta, t) || f.firing, min(soonest, g.eta)
		if g.eta == Never && g.trigger.count == 0 {
			delete(f.groups, name)
		}
	}
	return soonest
}

// track updates a group's rates in one partition, and records the partition as the group's risk if it is
// the first to lose records.
func (f *lagForecaster) track(w window, c Commit, p *telemetry.Partition) {
	// Only the leader forecasts, and only for a partition that has a retention limit.
	if !p.Leader || p.RetentionMillis < 0 && p.RetentionBytes < 0 {
		return
	}
	key := positionKey{c.Group, keyOf(p)}
	pos := f.positions[key]
	if pos == nil {
		// Tracking begins when the group first lags, if there is room.
		if len(f.positions) == maxPositions || c.Offset >= p.HighWatermark {
			return
		}
		pos = &position{}
		f.positions[key] = pos
	} else if pos.round == f.round-1 && c.Offset >= pos.committed && p.HighWatermark >= pos.end {
		// The position is from the previous round and no offset has moved back, so the differences are rates.
		pos.consumed.observe(w.perWindow(min(c.Offset, p.HighWatermark) - pos.committed))
		pos.produced.observe(w.perWindow(p.HighWatermark - pos.end))
	}
	stalled := pos.round > 0 && c.Offset == pos.committed
	pos.committed, pos.end, pos.round = min(c.Offset, p.HighWatermark), p.HighWatermark, f.round

	eta := pos.timeToLoss(w, p)
	lost := pos.lost(p.LogStart)
	// Unread records are gone and the group has not advanced. That is a loss, even before the rates are
	// known.
	if stalled && lost > 0 {
		eta = 0
	}
	if eta == Never {
		return
	}
	g := f.groups[c.Group]
	if g == nil {
		g = &groupRisk{}
		f.groups[c.Group] = g
	}
	// Keep the group's worst partition of this round: the earliest loss or, among current losses, the
	// largest.
	if g.round != f.round || eta < g.eta || eta == 0 && lost > g.position.lost(g.logStart) {
		*g = groupRisk{trigger: g.trigger, round: f.round, eta: eta, topic: p.Topic, partition: p.Index, logStart: p.LogStart, position: *pos}
	}
}

// timeToLoss returns the windows until an unread record becomes eligible for deletion, or Never. It projects
// the lag and the number of retained records, and finds when the lag is the larger.
func (pos *position) timeToLoss(w window, p *telemetry.Partition) int64 {
	lag, records := pos.end-pos.committed, pos.end-p.LogStart
	// There is no forecast for a lag of one, which may be a transaction marker, for an empty log, or before
	// the rates have warmed up. Nor is there one for a group that has lost nothing and reads its lag within a
	// window: it is keeping up, however short the retention. Rates are in fixed point, where unit is 1.
	if lag <= 1 || records <= 0 || pos.consumed.count < warmup || lag <= min(pos.consumed.fast/unit, records) {
		return Never
	}
	if lag > records { // the committed offset is below the log start offset
		return 0
	}
	m := newLogModel(w, p, records, pos.produced.slow)
	if p.RetentionBytes >= 0 && p.SizeBytes > 0 {
		// Convert retention.bytes to records, at their mean size in the log.
		m.maxSize = mulDiv(p.RetentionBytes, records, p.SizeBytes)
	}
	// The lag grows as it does now (the fast averages), but no faster than the log usually does (m.rate).
	growth := min(pos.produced.fast-pos.consumed.fast, m.rate)
	return firstWindow(func(t int64) bool { return lag+mulDiv(growth, t, unit) > m.sizeAt(t) })
}

// describe returns the forecasts of the groups with the earliest losses.
func (f *lagForecaster) describe(window time.Duration) (forecasts []Forecast) {
	names := slices.Sorted(maps.Keys(f.groups))
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(f.groups[a].eta, f.groups[b].eta) })
	for _, name := range names[:min(len(names), maxGroupForecasts)] {
		g := f.groups[name]
		pos, partition := &g.position, fmt.Sprintf("%s-%d", g.topic, g.partition)
		subject := fmt.Sprintf("group %q ", name)
		forecast := Forecast{
			Kind: RetentionLoss, Group: name, Topic: g.topic, Firing: g.trigger.firing, ETAMillis: etaMillis(g.eta, window),
			Cause:    subject + fmt.Sprintf("will lose unread records of %s to retention in about %s", partition, formatWindows(g.eta, window)),
			NextStep: "restart or add consumers, raise the topic's retention, or delete the group if it is unused",
			Evidence: []Evidence{
				{"lag", fmt.Sprintf("%d records", pos.end-pos.committed)},
				{"retained", fmt.Sprintf("%d records", pos.end-g.logStart)},
				{"produced", formatHundredths(perSecond(mulDiv(pos.produced.fast, 100, 1), window)) + " records/s"},
				{"consumed", formatHundredths(perSecond(mulDiv(pos.consumed.fast, 100, 1), window)) + " records/s"},
			},
		}
		// Reword the forecast if the loss is not in the future: it is happening (eta 0), or the risk has
		// passed while the trigger is still counting down.
		switch lost := pos.lost(g.logStart); {
		case g.eta == 0 && lost > 0:
			forecast.Headline = "a group has lost unread records"
			forecast.Cause = subject + fmt.Sprintf("has lost %d unread records of %s: offsets %d to %d were deleted", lost, partition, pos.committed, g.logStart-1)
		case g.eta == 0:
			forecast.Cause = subject + "has unread records beyond the retention limit of " + partition
		case g.eta == Never && lost > 0:
			forecast.recovered("a group has lost unread records", subject+"recently lost unread records of "+partition+", and is losing no more")
		case g.eta == Never:
			forecast.recovered("a group was close to losing unread records", subject+"is no longer close to the retention limit of "+partition)
		case g.trigger.recovering:
			forecast.recovered("a group was close to losing unread records", forecast.Cause)
		}
		forecasts = append(forecasts, forecast)
	}
	return forecasts
}
