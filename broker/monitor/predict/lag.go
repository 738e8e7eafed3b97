package predict

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

const (
	// maxPositions bounds the committed offsets that a node tracks.
	maxPositions = 20_000
	// maxGroupForecasts bounds the groups that a node describes.
	maxGroupForecasts = 50
)

// lagForecaster forecasts when a consumer group's lag exceeds what retention keeps. A round is one call of observe, and
// a window, the unit of time, is the interval between two rounds. An eta is the number of windows until a loss, or
// Never.
//
// Each round updates the rates at which every group consumes and its partitions grow (track), and projects them to an
// eta for each partition (timeToLoss). A group's lowest eta goes to its Trigger, which debounces the warning: it counts
// up in windows whose eta is too low and down in the others, fires at Threshold.Hold, and resolves at zero.
type lagForecaster struct {
	positions map[positionKey]*position
	groups    map[string]*groupRisk // those with a forecast loss or an active trigger
	round     int64
	anyFiring bool // the trigger of any group fires
}

type positionKey struct {
	group string
	log   logKey
}

// position is the progress of a group in one partition.
type position struct {
	committed, end     int64 // the committed offset and the high watermark
	consumed, produced rate  // in records per window; each has a fast and a slow moving average
	lastSeenRound      int64 // 0 until track has first filled in the position
}

// groupRisk describes the partition in which a group loses records first. logStart and position are copies
// from the round in which the loss was last forecast.
type groupRisk struct {
	trigger       Trigger
	forecastRound int64 // in which a loss was last forecast
	eta           int64
	topic         string
	partition     int32
	logStart      int64
	position      position
}

// lostOffsets is how many offsets were deleted before the group committed them. A single one may be a
// transaction marker, and does not count.
func (pos *position) lostOffsets(logStart int64) int64 {
	if n := logStart - pos.committed; n > 1 {
		return n
	}
	return 0
}

// observe takes the committed offsets of a window, updates the trigger of each group, and returns the windows
// until the first loss, or Never. s.Partitions must be sorted by topic and index.
func (f *lagForecaster) observe(w window, s *telemetry.Sample, commits []Commit, threshold Threshold) int64 {
	f.round++
	if f.positions == nil {
		f.positions = map[positionKey]*position{}
		f.groups = map[string]*groupRisk{}
	}
	for _, commit := range commits {
		i, found := slices.BinarySearchFunc(s.Partitions, commit, func(p telemetry.Partition, commit Commit) int {
			return cmp.Or(cmp.Compare(p.Topic, commit.Topic), cmp.Compare(p.Index, commit.Partition))
		})
		if found && commit.Offset >= 0 {
			f.track(w, commit, &s.Partitions[i])
		}
	}
	// Drop the positions that have not been seen for warmupWindows rounds.
	maps.DeleteFunc(f.positions, func(_ positionKey, p *position) bool { return f.round-p.lastSeenRound > warmupWindows })

	soonest := int64(Never)
	f.anyFiring = false
	for name, risk := range f.groups { //pawl:unordered groups are independent, and min and or commute
		if risk.forecastRound != f.round { // track has forecast no loss in this round
			risk.eta = Never
		}
		// A trigger fires once its count of bad windows reaches Hold. A loss that has happened needs no such
		// confirmation, so the count is set to that value.
		if risk.eta == 0 && risk.position.lostOffsets(risk.logStart) > 0 {
			risk.trigger.count = threshold.Hold
		}
		if firing := risk.trigger.Observe(risk.eta, threshold); firing {
			f.anyFiring = true
		}
		soonest = min(soonest, risk.eta)
		if risk.eta == Never && risk.trigger.count == 0 {
			delete(f.groups, name)
		}
	}
	return soonest
}

// track updates a group's rates in one partition, and records the partition as the group's risk if it is
// the first to lose records.
func (f *lagForecaster) track(w window, commit Commit, p *telemetry.Partition) {
	// Only the leader forecasts, and only for a partition that has a retention limit.
	hasRetentionLimit := p.RetentionMillis >= 0 || p.RetentionBytes >= 0
	if !p.Leader || !hasRetentionLimit {
		return
	}
	key := positionKey{commit.Group, logKeyOf(p)}
	pos := f.positions[key]
	if pos == nil {
		// Tracking begins when the group first lags, if there is room.
		if len(f.positions) == maxPositions || commit.Offset >= p.HighWatermark {
			return
		}
		pos = &position{}
		f.positions[key] = pos
	} else if pos.lastSeenRound == f.round-1 && commit.Offset >= pos.committed && p.HighWatermark >= pos.end {
		// The position is from the previous round and no offset has moved back, so the differences are rates.
		pos.consumed.observe(w.perWindow(min(commit.Offset, p.HighWatermark) - pos.committed))
		pos.produced.observe(w.perWindow(p.HighWatermark - pos.end))
	}
	stalled := pos.lastSeenRound > 0 && commit.Offset == pos.committed
	pos.committed = min(commit.Offset, p.HighWatermark)
	pos.end = p.HighWatermark
	pos.lastSeenRound = f.round

	eta := pos.timeToLoss(w, wholeLog(p)) // includes the records in tiered storage
	// Unread records are gone and the group has not advanced. That is a loss, even before the rates are
	// known.
	if stalled && pos.lostOffsets(p.LogStart) > 0 {
		eta = 0
	}
	if eta != Never {
		f.recordRisk(commit.Group, p, pos, eta)
	}
}

// recordRisk makes a partition the group's risk if it is the group's worst of this round so far.
func (f *lagForecaster) recordRisk(group string, p *telemetry.Partition, pos *position, eta int64) {
	risk := f.groups[group]
	if risk == nil {
		risk = &groupRisk{}
		f.groups[group] = risk
	}
	isFirstOfRound := risk.forecastRound != f.round
	isLargerCurrentLoss := eta == 0 && pos.lostOffsets(p.LogStart) > risk.position.lostOffsets(risk.logStart)
	if isFirstOfRound || eta < risk.eta || isLargerCurrentLoss {
		*risk = groupRisk{
			trigger:       risk.trigger,
			forecastRound: f.round,
			eta:           eta,
			topic:         p.Topic,
			partition:     p.Index,
			logStart:      p.LogStart,
			position:      *pos,
		}
	}
}

// timeToLoss returns the windows until an unread record becomes eligible for deletion, or Never. It projects
// the lag and the number of retained records, and finds when the lag is the larger.
func (pos *position) timeToLoss(w window, p *telemetry.Partition) int64 {
	lag, retained := pos.end-pos.committed, pos.end-p.LogStart
	// A lag of one may be a transaction marker.
	if lag <= 1 || retained <= 0 || pos.consumed.count < warmupWindows {
		return Never
	}
	// A group that has lost nothing and reads its lag within a window is keeping up, however short the
	// retention.
	consumedPerWindow := pos.consumed.fast / fixedPointOne
	if lag <= min(consumedPerWindow, retained) {
		return Never
	}
	if lag > retained { // the committed offset is below the log start offset
		return 0
	}
	model := newLogModel(w, p, retained, pos.produced.slow)
	if p.RetentionBytes >= 0 && p.SizeBytes > 0 {
		// Convert retention.bytes to records, at their mean size in the log.
		model.maxSize = mulDiv(p.RetentionBytes, retained, p.SizeBytes)
	}
	// The lag grows as it does now (the fast averages), but no faster than the log usually does (model.rate).
	growth := min(pos.produced.fast-pos.consumed.fast, model.rate)
	return firstWindowWhere(func(t int64) bool { return lag+mulDiv(growth, t, fixedPointOne) > model.sizeAt(t) })
}

// describe returns the forecasts of the groups with the earliest losses.
func (f *lagForecaster) describe(window time.Duration) (forecasts []Forecast) {
	names := slices.Sorted(maps.Keys(f.groups))
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(f.groups[a].eta, f.groups[b].eta) })
	for _, name := range names[:min(len(names), maxGroupForecasts)] {
		forecasts = append(forecasts, f.groups[name].describe(name, window))
	}
	return forecasts
}

// describe returns the forecast for the group with the given name.
func (risk *groupRisk) describe(name string, window time.Duration) Forecast {
	pos := &risk.position
	partition := fmt.Sprintf("%s-%d", risk.topic, risk.partition)
	subject := fmt.Sprintf("group %q ", name)
	forecast := Forecast{
		Kind: RetentionLoss, Group: name, Topic: risk.topic, Firing: risk.trigger.firing, ETAMillis: etaMillis(risk.eta, window),
		Cause:    subject + fmt.Sprintf("will lose unread records of %s to retention in about %s", partition, formatWindows(risk.eta, window)),
		NextStep: "restart or add consumers, raise the topic's retention, or delete the group if it is unused",
		Evidence: []Evidence{
			{"lag", fmt.Sprintf("%d records", pos.end-pos.committed)},
			{"retained", fmt.Sprintf("%d records", pos.end-risk.logStart)},
			{"produced", formatHundredths(perSecond(mulDiv(pos.produced.fast, 100, 1), window)) + " records/s"},
			{"consumed", formatHundredths(perSecond(mulDiv(pos.consumed.fast, 100, 1), window)) + " records/s"},
		},
	}
	// Reword the forecast if the loss is not in the future: it is happening (eta 0), or the risk has
	// passed while the trigger is still counting down.
	lost := pos.lostOffsets(risk.logStart)
	switch {
	case risk.eta == 0 && lost > 0:
		forecast.Headline = "a group has lost unread records"
		forecast.Cause = subject + fmt.Sprintf("has lost %d unread records of %s: offsets %d to %d were deleted",
			lost, partition, pos.committed, risk.logStart-1)
	case risk.eta == 0:
		forecast.Cause = subject + "has unread records beyond the retention limit of " + partition
	case risk.eta == Never && lost > 0:
		forecast.markRecovered("a group has lost unread records",
			subject+"recently lost unread records of "+partition+", and is losing no more")
	case risk.eta == Never:
		forecast.markRecovered("a group was close to losing unread records", subject+"is no longer close to the retention limit of "+partition)
	case risk.trigger.recovering:
		forecast.markRecovered("a group was close to losing unread records", forecast.Cause)
	}
	return forecast
}
