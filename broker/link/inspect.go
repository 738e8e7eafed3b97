package link

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	probeWorkers = 8
	maxProbeTime = 30 * time.Second
	// maxThrottledProbeTime is shorter, since a low rate would otherwise delay every change of the link by that much.
	maxThrottledProbeTime = 5 * time.Second
)

// clientVisibleSettings are the broker settings on which applications commonly rely.
var clientVisibleSettings = []string{
	"auto.create.topics.enable", "default.replication.factor", "group.consumer.session.timeout.ms", "group.max.session.timeout.ms",
	"group.min.session.timeout.ms", "group.share.delivery.count.limit", "group.share.record.lock.duration.ms", "log.cleanup.policy",
	"message.max.bytes", "min.insync.replicas", "num.partitions", "offset.metadata.max.bytes", "offsets.retention.minutes",
	"transaction.max.timeout.ms", "transactional.id.expiration.ms",
}

// pluginSettings name Java classes that change what a broker accepts.
var pluginSettings = []string{"alter.config.policy.class.name", "client.quota.callback.class", "create.topic.policy.class.name"}

// preflight is the part of a syncer that only a dry run uses.
type preflight struct{ *syncRound }

// inspect ends a dry run with the checks that other rounds leave out.
func (s *preflight) inspect() error {
	if s.source.topics[metadata.TransactionState] != nil {
		s.note("transactions", "only committed records are copied: producers must finish their transactions on the source, and restart here")
	}
	return cmp.Or(s.inspectBrokers(), s.inspectRecords())
}

const missingRead = "missing permission Read: grant it on the source, or use --exclude-topic"

func (s *preflight) inspectBrokers() error {
	source, err := brokerSettings(s.source.Admin, slices.Concat(clientVisibleSettings, pluginSettings))
	if isRejected(err) {
		s.note("brokers", "their settings are not compared: %v", err)
		return nil
	}
	local, localErr := brokerSettings(s.dest, clientVisibleSettings)
	for _, name := range sortedKeys(source) {
		if value, known := local[name]; known && value != source[name] {
			s.note("brokers", "%s is %s on the source, and %s here", name, source[name], value)
		} else if slices.Contains(pluginSettings, name) && source[name] != "" {
			s.note("brokers", "pawl has no plugins such as %s=%s", name, source[name])
		}
	}
	return cmp.Or(err, localErr)
}

// inspectRecords fetches the oldest batch of each partition, for as long as time and the rate allow. That finds a missing
// permission and an old message format.
func (s *preflight) inspectRecords() error {
	var routes []kclient.Route
	for _, t := range s.plan.Topics {
		for i := range int32(t.Partitions) {
			routes = append(routes, s.source.topics[t.Name].Route(i))
		}
	}
	slices.SortStableFunc(routes, func(a, b kclient.Route) int { return cmp.Compare(a.Partition, b.Partition) }) // every topic early
	starts, _ := s.source.ListOffsets(routes, kclient.OffsetQuery{Timestamp: kclient.Earliest})                  // each result has its error
	began, workers, limit := s.env.Now(), probeWorkers, maxProbeTime
	if s.spec.BytesPerSecond > 0 {
		workers, limit = 1, maxThrottledProbeTime
	}
	var throttle logcopy.Throttle
	return kclient.ForEach(s.env, len(routes), workers, func(i int) error {
		wait := throttle.Add(s.env.Now(), 0, s.spec.BytesPerSecond) // with several workers it has no rate, and so no state
		if s.env.Now().Add(wait).Sub(began) > limit || wait > 0 && s.env.Sleep(wait) != nil {
			s.note("topics", "not every partition's message format was checked within %v", limit)
			return nil
		}
		size, err := s.probe(routes[i], starts[i])
		throttle.Add(s.env.Now(), int64(size), s.spec.BytesPerSecond)
		switch subject := "topic " + routes[i].Topic; {
		case isDenied(err):
			s.block(subject, missingRead)
		case errors.Is(err, record.ErrMagic):
			s.block(subject, "has records in an old message format, from before Kafka 0.11: delete them on the source, or use --exclude-topic")
		case err != nil:
			s.note(subject, "its records were not checked: %v", err)
		}
		return nil
	})
}

func (s *preflight) probe(r kclient.Route, start kclient.ListedOffset) (bytes int, _ error) {
	if start.Err != nil {
		return 0, start.Err
	}
	fetched, err := s.source.Fetch(r, start.Offset, kclient.FetchOptions{MaxBytes: 1})
	if err != nil {
		return 0, err
	}
	for _, failure := range logcopy.Batches(fetched) {
		err = failure
	}
	return len(fetched.RecordBatches), err
}
