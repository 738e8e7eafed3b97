package console

import (
	"cmp"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/server/internal/history"
)

// This file has the endpoints for the charts of one topic or group.

// maxLagLines is the number of groups in the lag chart of a topic, and of topics in that of a group.
const maxLagLines = 8

// listTopicSeries returns the traffic of a topic, and the lag of each group in it.
func listTopicSeries(r *request) (any, error) {
	t, err := r.authorizedTopic(opDescribe)
	if err != nil {
		return nil, err
	}
	return usageSeries(r, func(key history.UsageKey) bool {
		return key.Topic == t.Name && (key.Name != history.LagSeries || r.mayDescribe(groupResource, key.Group))
	}), nil
}

// listGroupSeries returns the lag of a group in each of its topics.
func listGroupSeries(r *request) (any, error) {
	id, err := r.authorizedGroupID()
	if err != nil {
		return nil, err
	}
	return usageSeries(r, func(key history.UsageKey) bool {
		return key.Name == history.LagSeries && key.Group == id && r.mayDescribe(topicResource, key.Topic)
	}), nil
}

// usageSeries returns the matching series. Of the lags it keeps those with the highest peaks.
func usageSeries(r *request, match func(history.UsageKey) bool) []history.UsageSeries {
	if r.node.ClusterHealth().At == 0 {
		r.warn("nothing has been measured: this node is starting, or pawl.monitor.interval.ms is 0")
	}
	rangeMillis := r.query.intParam("rangeMs", time.Hour.Milliseconds(), 1, (24 * time.Hour).Milliseconds())
	all := r.node.History().Usage(match, time.Now().UnixMilli(), rangeMillis)
	lags := slices.DeleteFunc(slices.Clone(all), func(s history.UsageSeries) bool { return s.Name != history.LagSeries })
	if len(lags) <= maxLagLines {
		return all
	}
	r.warn("only the %d highest of %d lags are shown", maxLagLines, len(lags))
	slices.SortStableFunc(lags, func(a, b history.UsageSeries) int { return cmp.Compare(peakOf(b), peakOf(a)) })
	omitted := map[history.UsageKey]bool{}
	for _, s := range lags[maxLagLines:] {
		omitted[s.UsageKey] = true
	}
	return slices.DeleteFunc(all, func(s history.UsageSeries) bool { return omitted[s.UsageKey] })
}

func peakOf(s history.UsageSeries) (peak int64) {
	for _, p := range s.Points {
		peak = max(peak, p.Mean)
	}
	return peak
}
