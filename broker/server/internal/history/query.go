package history

// This file answers queries for series and events.
//
// The series are stored at three resolutions, called tiers. A tier divides time into steps of a fixed length,
// and has one row for each node and step. A row has the mean and the maximum of every series, in one column
// each. Rows and events are stored in streams, which are sequences of files called segments.
//
// A query for series reads one tier, and merges its rows into the steps of the result, which may be longer
// than the tier's.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// ErrInvalidQuery is returned for an unknown series or an invalid range or limit.
var ErrInvalidQuery = errors.New("invalid history query")

const (
	defaultLimit = 360
	maxPoints    = 2000
	maxEvents    = 10_000
)

// Query selects series of all nodes in [From, To), in milliseconds since 1970.
type Query struct {
	Names     []string // of health.SeriesNames; empty for all
	From, To  int64
	MaxPoints int // per series; 0 means 360, and the limit is 2,000
}

// Series is one series of one node. Steps without data have no point.
type Series struct {
	Name   string  `json:"name"`
	Node   int32   `json:"node"`
	StepMs int64   `json:"stepMs"`
	Points []Point `json:"points"`
}

// Point summarizes the step that begins at At.
type Point struct {
	At   int64 `json:"at"`
	Mean int64 `json:"mean"`
	Max  int64 `json:"max"`
}

// EventQuery selects the newest events in [From, To).
type EventQuery struct {
	From, To int64
	Limit    int                      // 0 means 360, and the limit is 10,000
	Match    func(*health.Event) bool // nil matches all
}

func checkRange(from, to int64, limit int) error {
	if from < 0 || to <= from || limit < 0 {
		return fmt.Errorf("%w: from %d to %d with limit %d", ErrInvalidQuery, from, to, limit)
	}
	return nil
}

// columnsOf returns the positions in a row of the named series, or of all series if none is named.
func columnsOf(selected []string) (columns []int, err error) {
	names := health.SeriesNames()
	for _, name := range selected {
		if !slices.Contains(names[:], name) {
			return nil, fmt.Errorf("%w: unknown series %.64q", ErrInvalidQuery, name)
		}
	}
	for i, name := range names {
		if len(selected) == 0 || slices.Contains(selected, name) {
			columns = append(columns, i)
		}
	}
	return columns, nil
}

// Series returns the selected series that have data, sorted by column and node. Their steps are long enough
// for the range to fit in q.MaxPoints.
func (s *Store) Series(q Query) ([]Series, error) {
	columns, err := columnsOf(q.Names)
	if err = cmp.Or(err, checkRange(q.From, q.To, q.MaxPoints)); err != nil {
		return nil, err
	}
	limit := min(cmp.Or(q.MaxPoints, defaultLimit), maxPoints)
	// Divide the range by the limit, rounding up, to get the shortest step that the result may have.
	step := min((q.To-q.From-1)/int64(limit)+1, 365*dayMs)

	s.mu.Lock()
	if err := s.load(); !s.loaded {
		s.mu.Unlock()
		return nil, err
	}
	t := s.tierFor(q.From, step)
	// The data is in the tier's files, except for the current step, whose rows are still in memory.
	segments := t.overlapping(q.From, q.To)
	currentRows := t.currentRows()
	s.mu.Unlock()

	// Round the step up to a multiple of the tier's, so that every stored row falls into exactly one step.
	step = roundDown(step+t.stepMs-1, t.stepMs)
	merger := rowMerger{columns: columns, stepMs: step, steps: map[int32]map[int64][]aggregate{}}
	inRange := func(r row) bool { return r.at+t.stepMs > q.From && r.at < q.To }
	for _, seg := range segments {
		for _, record := range s.readSegment(&t.stream, seg) {
			if r, ok := decodeRow(record); ok && inRange(r) {
				merger.add(r)
			}
		}
	}
	for _, r := range currentRows {
		if inRange(r) {
			merger.add(r)
		}
	}
	return toSeries(merger.steps, columns, step, limit), nil
}

// rowMerger merges the selected columns of rows into the steps of a result.
type rowMerger struct {
	columns []int
	stepMs  int64
	steps   map[int32]map[int64][]aggregate // by node, time and position in columns
}

func (m *rowMerger) add(r row) {
	if m.steps[r.node] == nil {
		m.steps[r.node] = map[int64][]aggregate{}
	}
	byTime := m.steps[r.node]
	at := roundDown(r.at, m.stepMs)
	if byTime[at] == nil {
		byTime[at] = make([]aggregate, len(m.columns))
	}
	for i, column := range m.columns {
		byTime[at][i].add(r.mean[column], r.max[column])
	}
}

// toSeries turns merged steps into one Series for each column and node, with at most limit points. steps is
// indexed by node, time and position in columns.
func toSeries(steps map[int32]map[int64][]aggregate, columns []int, stepMs int64, limit int) []Series {
	result := []Series{}
	for i, column := range columns {
		for _, node := range slices.Sorted(maps.Keys(steps)) {
			var points []Point
			for _, at := range slices.Sorted(maps.Keys(steps[node])) {
				if a := steps[node][at][i]; a.count > 0 {
					points = append(points, Point{at, a.sum / a.count, a.max})
				}
			}
			if len(points) == 0 {
				continue
			}
			// A range that is not aligned to the steps may touch one more than the limit. Drop the oldest.
			points = points[max(len(points)-limit, 0):]
			result = append(result, Series{Name: health.SeriesNames()[column], Node: node, StepMs: stepMs, Points: points})
		}
	}
	return result
}

// tierFor returns the coarsest tier whose step is at most stepMs, or else the finest. If that tier has
// already deleted the data at from, it returns a coarser one.
func (s *Store) tierFor(from, stepMs int64) *tier {
	for i := range len(s.tiers) - 1 {
		t := &s.tiers[i]
		// Segments are numbered from 0, so a higher first number means that older ones have been deleted.
		trimmed := len(t.segments) > 0 && t.segments[0].seq > 0
		if s.tiers[i+1].stepMs > stepMs && (!trimmed || t.oldestRowTime() <= from) {
			return t
		}
	}
	return &s.tiers[len(s.tiers)-1]
}

// oldestRowTime returns the time of the first row of a tier that has segments. If the first segment is empty or
// unreadable, it returns the end of that segment's time span.
func (t *tier) oldestRowTime() int64 {
	if records, _ := t.readSegment(t.segments[0]); len(records) > 0 {
		r, _ := decodeRow(records[0])
		return r.at
	}
	return t.segments[0].start + t.spanMs
}

// readSegment returns the records of one segment. Queries take the lock for one file at a time, so that they do
// not hold up Append. A segment that has been deleted in the meantime has no records.
func (s *Store) readSegment(st *stream, seg segment) [][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	records, _ := st.readSegment(seg)
	return records
}

// Events returns the matching events, newest first.
func (s *Store) Events(q EventQuery) ([]health.Event, error) {
	if err := checkRange(q.From, q.To, q.Limit); err != nil {
		return nil, err
	}
	q.Limit = min(cmp.Or(q.Limit, defaultLimit), maxEvents)
	s.mu.Lock()
	if err := s.load(); !s.loaded {
		s.mu.Unlock()
		return nil, err
	}
	// Events are in two streams: the frequent ones about partitions and groups (activity), and those about
	// nodes, the controller and alerts (major). Take the newest of each, and merge them.
	activity := s.activity.overlapping(q.From, q.To)
	major := s.events.overlapping(q.From, q.To)
	s.mu.Unlock()
	events := append(s.newestEvents(&s.activity, activity, q), s.newestEvents(&s.events, major, q)...)
	slices.SortStableFunc(events, func(a, b health.Event) int { return cmp.Compare(b.At, a.At) })
	return events[:min(len(events), q.Limit)], nil
}

// newestEvents returns up to q.Limit matching events from segments of st, the last written first. It skips
// records that it cannot decode.
func (s *Store) newestEvents(st *stream, segments []segment, q EventQuery) []health.Event {
	events := []health.Event{}
	for _, seg := range slices.Backward(segments) {
		for _, record := range slices.Backward(s.readSegment(st, seg)) {
			var e health.Event
			if err := json.Unmarshal(record, &e); err != nil {
				continue
			}
			inRange := q.From <= e.At && e.At < q.To
			if !inRange || (q.Match != nil && !q.Match(&e)) {
				continue
			}
			events = append(events, e)
			if len(events) == q.Limit {
				return events
			}
		}
	}
	return events
}
