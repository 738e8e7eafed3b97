package metrics

import "github.com/pawlbroker/pawl/broker/metadata"

// limit admits a number of items and counts the rest. Items come in name order, so
// successive scrapes have the same series.
type limit struct{ left, omitted int64 }

func (l *limit) admit() bool {
	if l.left == 0 {
		l.omitted++
		return false
	}
	l.left--
	return true
}

// limits bounds the number of per-topic, per-partition and per-group series in one scrape.
type limits struct {
	localTopics, clusterTopics, partitions, groups, offsets limit
}

func newLimits(c metadata.BrokerConfig) *limits {
	return &limits{
		localTopics:   limit{left: c.Int("pawl.metrics.max.topics")},
		clusterTopics: limit{left: c.Int("pawl.metrics.max.topics")},
		partitions:    limit{left: c.Int("pawl.metrics.max.partitions")},
		groups:        limit{left: c.Int("pawl.metrics.max.groups")},
		offsets:       limit{left: c.Int("pawl.metrics.max.offsets")},
	}
}

func (l *limits) write(w *writer) {
	w.gauge("pawl_metrics_omitted", "Items without series of their own because of pawl.metrics.max.<kind>.")
	w.int(label("kind", "groups"), l.groups.omitted)
	w.int(label("kind", "offsets"), l.offsets.omitted)
	w.int(label("kind", "partitions"), l.partitions.omitted)
	w.int(label("kind", "topics"), max(l.localTopics.omitted, l.clusterTopics.omitted))
}
