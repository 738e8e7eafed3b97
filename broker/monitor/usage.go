package monitor

// This file measures the traffic of single topics, and adds up the nodes' traffic and lag for the console's charts. On
// each tick of its monitor, a node measures itself and sends a report to the other nodes.

import (
	"cmp"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// maxUsageEntries bounds each list of a health.Usage.
const maxUsageEntries = 200

// trafficMeter turns the traffic counters of topics into rates.
type trafficMeter struct {
	uptime            time.Duration // of the last tick
	bytesIn, bytesOut int64         // of all topics
	topics            map[string]telemetry.Traffic
}

// changed reports whether any topic has had traffic since the last tick.
func (m *trafficMeter) changed(s *telemetry.Sample) bool {
	return s.Traffic.BytesIn != m.bytesIn || s.Traffic.BytesOut != m.bytesOut
}

// measure returns the rates of the topics that have had traffic since the last tick. If there are any, s.Topics
// must be filled in.
func (m *trafficMeter) measure(s *telemetry.Sample) (rates []health.TopicTraffic) {
	millis := max((s.Uptime - m.uptime).Milliseconds(), 1)
	m.uptime = s.Uptime
	if !m.changed(s) {
		return nil
	}
	// Rates are rounded up, so that a single record shows. A counter falls when its topic is created again.
	rate := func(now, before int64) int64 { return (max(now-before, 0)*1000 + millis - 1) / millis }
	topics := make(map[string]telemetry.Traffic, len(s.Topics))
	for _, t := range s.Topics {
		now, before := t.Traffic, m.topics[t.Name]
		topics[t.Name] = now
		r := health.TopicTraffic{
			Topic:     t.Name,
			BytesIn:   rate(now.BytesIn, before.BytesIn),
			BytesOut:  rate(now.BytesOut, before.BytesOut),
			RecordsIn: rate(now.RecordsIn, before.RecordsIn),
		}
		if r.BytesIn+r.BytesOut > 0 {
			rates = append(rates, r)
		}
	}
	m.bytesIn, m.bytesOut, m.topics = s.Traffic.BytesIn, s.Traffic.BytesOut, topics
	return rates
}

// busiest sorts topics by traffic and returns the first maxUsageEntries.
func busiest(topics []health.TopicTraffic) []health.TopicTraffic {
	slices.SortStableFunc(topics, func(a, b health.TopicTraffic) int { return cmp.Compare(b.BytesIn+b.BytesOut, a.BytesIn+a.BytesOut) })
	return topics[:min(len(topics), maxUsageEntries)]
}

// mostBehind sorts lags in descending order and returns the first maxUsageEntries.
func mostBehind(lags []health.GroupLag) []health.GroupLag {
	slices.SortStableFunc(lags, func(a, b health.GroupLag) int { return cmp.Compare(b.Lag, a.Lag) })
	return lags[:min(len(lags), maxUsageEntries)]
}

// clusterUsage adds up the usage in the recent reports of all nodes.
func (m *Monitor) clusterUsage(v *view) health.Usage {
	topics, lags := slices.Clone(m.localReport.Usage.Topics), slices.Clone(m.localReport.Usage.Lags)
	for _, p := range m.peers.withRecentReport(v.now) {
		topics = append(topics, p.report.Usage.Topics...)
		lags = append(lags, p.report.Usage.Lags...)
	}
	// Reports omit idle topics. Add entries without traffic, so that those topics are listed if there is room.
	// sumTraffic merges the duplicates.
	added := 0
	for t := range v.Image.Topics() {
		if added == maxUsageEntries {
			break
		}
		topics = append(topics, health.TopicTraffic{Topic: t.Name})
		added++
	}
	return health.Usage{At: v.WallMillis, Topics: busiest(sumTraffic(topics)), Lags: mostBehind(sumLags(lags))}
}

// sumTraffic merges the entries of each topic.
func sumTraffic(parts []health.TopicTraffic) (sums []health.TopicTraffic) {
	slices.SortStableFunc(parts, func(a, b health.TopicTraffic) int { return cmp.Compare(a.Topic, b.Topic) })
	for i, part := range parts {
		if i == 0 || parts[i-1].Topic != part.Topic {
			sums = append(sums, health.TopicTraffic{Topic: part.Topic})
		}
		sum := &sums[len(sums)-1]
		sum.BytesIn += part.BytesIn
		sum.BytesOut += part.BytesOut
		sum.RecordsIn += part.RecordsIn
	}
	return sums
}

// sumLags merges the entries of each group and topic.
func sumLags(parts []health.GroupLag) (sums []health.GroupLag) {
	compare := func(a, b health.GroupLag) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
	}
	slices.SortStableFunc(parts, compare)
	for i, part := range parts {
		if i == 0 || compare(parts[i-1], part) != 0 {
			sums = append(sums, health.GroupLag{Group: part.Group, Topic: part.Topic})
		}
		sums[len(sums)-1].Lag += part.Lag
	}
	return sums
}
