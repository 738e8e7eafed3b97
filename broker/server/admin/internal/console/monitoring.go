package console

import (
	"errors"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/predict"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/internal/history"
)

// This file has the endpoints that show the health monitor's data: current health, the history of series
// and events, and forecasts.

const (
	maxRange  = 31 * 24 * time.Hour
	maxEvents = 2000
	// maxSafeInteger bounds the integers that JavaScript represents exactly.
	maxSafeInteger = 1 << 53
)

func getHealth(r *request) (any, error) {
	status := r.node.ClusterHealth()
	if status.At == 0 { // the monitor has not produced a status yet
		r.warn("health is unknown: this node is starting, or pawl.monitor.interval.ms is 0")
	}
	return status, nil
}

// timeRange returns the range that the query selects, in Unix milliseconds. It ends at the parameter
// "to", by default just after now, and its length is the parameter "rangeMs", by default fallback.
func (q *query) timeRange(fallback time.Duration) (from, to int64) {
	to = q.intParam("to", time.Now().UnixMilli()+1, 1, maxSafeInteger)
	rangeMillis := q.intParam("rangeMs", fallback.Milliseconds(), 1, maxRange.Milliseconds())
	return max(0, to-rangeMillis), to
}

// listSeries returns the history of the series that the parameter "names" lists, for the node that the
// parameter "node" selects, or by default (-1) for all nodes.
func listSeries(r *request) (any, error) {
	q := history.Query{Names: strings.FieldsFunc(r.query.Get("names"), func(c rune) bool { return c == ',' })}
	q.From, q.To = r.query.timeRange(time.Hour)
	node := int32(r.query.intParam("node", -1, 0, math.MaxInt32))
	series, err := r.node.History().Series(q)
	if errors.Is(err, history.ErrInvalidQuery) {
		return nil, access.Errorf(http.StatusBadRequest, "%v", err)
	}
	return slices.DeleteFunc(series, func(s history.Series) bool { return node >= 0 && s.Node != node }), err
}

// listEvents omits the events of groups and topics that the caller may not describe,
// since they have details such as client ids.
func listEvents(r *request) (any, error) {
	kind := r.query.Get("kind")
	match := func(e *health.Event) bool {
		if kind != "" && e.Kind != kind {
			return false
		}
		return r.query.matchesSearch(e.Name()+" "+e.Text) && r.mayDescribeGroupAndTopic(e.Group, e.Topic)
	}
	q := history.EventQuery{Limit: maxEvents, Match: match}
	q.From, q.To = r.query.timeRange(maxRange)
	events, err := r.node.History().Events(q)
	if len(events) == maxEvents {
		r.warn("only the newest %d events are listed; narrow the search or the time range to see older ones", maxEvents)
	}
	return paginate(&r.query, events), err
}

type forecast struct {
	Kind      predict.Kind       `json:"kind"`
	Node      metadata.NodeID    `json:"node"`
	Group     string             `json:"group,omitempty"`
	Topic     string             `json:"topic,omitempty"`
	LogDir    string             `json:"logDir,omitempty"`
	Firing    bool               `json:"firing"`
	ETAMillis int64              `json:"etaMs"`
	Cause     string             `json:"cause"`
	NextStep  string             `json:"nextStep"`
	Evidence  []predict.Evidence `json:"evidence"`
}

// listForecasts lists the firing forecasts first, and the rest sorted by kind.
func listForecasts(r *request) (any, error) {
	onlyFiring := r.query.boolParam("firing")
	var firing, others []forecast
	for _, f := range r.node.Forecasts() {
		if !r.mayDescribeGroupAndTopic(f.Group, f.Topic) {
			continue
		}
		view := forecast{
			Kind:      f.Kind,
			Node:      f.Node,
			Group:     f.Group,
			Topic:     f.Topic,
			LogDir:    f.LogDir,
			Firing:    f.Firing,
			ETAMillis: f.ETAMillis,
			Cause:     f.Cause,
			NextStep:  f.NextStep,
			Evidence:  emptyIfNil(f.Evidence),
		}
		switch {
		case f.Firing:
			firing = append(firing, view)
		case !onlyFiring:
			others = append(others, view)
		}
	}
	slices.SortStableFunc(others, func(a, b forecast) int { return int(a.Kind) - int(b.Kind) })
	return paginate(&r.query, append(firing, others...)), nil
}
