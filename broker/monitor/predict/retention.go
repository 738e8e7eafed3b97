package predict

import (
	"sort"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

const (
	// horizonWindows is how far forecasts look: 30 days by default. All times in this file count windows. A window is
	// the interval between two observations of the node, by default a minute.
	horizonWindows = 30 * 24 * 60
	// Never is the score of a forecast that finds no failure within the horizon.
	Never = 1 << 40
)

// logModel projects the size of a log under retention. Sizes are either all in bytes or all in records.
type logModel struct {
	size                 int64
	rate                 int64         // growth per window, in fixed point
	oldestAge, newestAge int64         // of the log's records, in windows
	maxAge, maxSize      int64         // the retention limits; negative if unlimited
	history              *writeHistory // of all the node's logs with a time limit; may be nil
}

// newLogModel returns a model without a size limit.
func newLogModel(w window, p *telemetry.Partition, size, rate int64) logModel {
	m := logModel{size: size, rate: rate, maxAge: -1, maxSize: -1}
	if p.RetentionMillis >= 0 {
		m.maxAge = w.toWindows(p.RetentionMillis)
	}
	if p.OldestMillis > 0 && p.NewestMillis > 0 {
		m.newestAge = max(w.toWindows(w.wallMillis-p.NewestMillis), 0)
		m.oldestAge = max(w.toWindows(w.wallMillis-p.OldestMillis), m.newestAge)
	}
	return m
}

// sizeAt returns the size after t windows: the present records that will not have expired, plus the new ones,
// within the size limit.
func (m *logModel) sizeAt(t int64) int64 {
	kept := m.size
	growthWindows := t
	if m.maxAge >= 0 {
		kept -= m.sizeOlderThan(m.maxAge - t)
		growthWindows = min(t, m.maxAge) // after that, new records expire as fast as they arrive
	}
	size := kept + mulDiv(m.rate, growthWindows, fixedPointOne)
	if m.maxSize >= 0 {
		return min(size, m.maxSize)
	}
	return size
}

// sizeOlderThan estimates how much of the log exceeds an age. It assumes that the log was
// written in step with the node's others or, without their history, evenly.
func (m *logModel) sizeOlderThan(age int64) int64 {
	switch {
	case age >= m.oldestAge:
		return 0
	case age < m.newestAge:
		return m.size
	case m.history.covers(m.oldestAge):
		// Of all that the node wrote during this log's span of ages, take the share that is older than age.
		before := m.history.totalAt(m.oldestAge)
		if total := m.history.totalAt(m.newestAge) - before; total > 0 {
			older := min(max(m.history.totalAt(age)-before, 0), total)
			return mulDiv(m.size, older, total)
		}
	}
	return mulDiv(m.size, m.oldestAge-age, m.oldestAge-m.newestAge+1)
}

// firstWindowWhere returns the first number of windows from now at which a condition holds, or Never. The
// condition need not last, so the search probes at doubling distances, and bisects the first interval at
// whose end it holds.
func firstWindowWhere(holds func(t int64) bool) int64 {
	from, to := int64(0), int64(8)
	for from <= horizonWindows {
		if holds(to) {
			offset := sort.Search(int(to-from), func(i int) bool { return holds(from + int64(i)) })
			return from + int64(offset)
		}
		from = to + 1
		to = min(2*to, horizonWindows)
	}
	return Never
}
