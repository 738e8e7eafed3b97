package metrics

import "github.com/pawlbroker/pawl/broker/metadata"

// seriesLimit admits a number of items and counts the rest. Items come in name order, so
// successive scrapes have the same series.
type seriesLimit struct{ remaining, omitted int64 }

func (l *seriesLimit) tryAdmit() bool {
	if l.remaining == 0 {
		l.omitted++
		return false
	}
	l.remaining--
	return true
}

// seriesLimits bounds the number of per-topic, per-partition and per-group series in one scrape.
type seriesLimits struct {
	localTopics, clusterTopics, partitions, groups, offsets seriesLimit
}

func newLimits(c metadata.BrokerConfig) *seriesLimits {
	return &seriesLimits{
		localTopics:   seriesLimit{remaining: c.Int("pawl.metrics.max.topics")},
		clusterTopics: seriesLimit{remaining: c.Int("pawl.metrics.max.topics")},
		partitions:    seriesLimit{remaining: c.Int("pawl.metrics.max.partitions")},
		groups:        seriesLimit{remaining: c.Int("pawl.metrics.max.groups")},
		offsets:       seriesLimit{remaining: c.Int("pawl.metrics.max.offsets")},
	}
}

func (l *seriesLimits) write(w *writer) {
	w.gauge("pawl_metrics_omitted", "Items without series of their own because of pawl.metrics.max.<kind>.")
	w.writeInt(label("kind", "groups"), l.groups.omitted)
	w.writeInt(label("kind", "offsets"), l.offsets.omitted)
	w.writeInt(label("kind", "partitions"), l.partitions.omitted)
	w.writeInt(label("kind", "topics"), max(l.localTopics.omitted, l.clusterTopics.omitted))
}
