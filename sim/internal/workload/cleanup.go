package workload

import (
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/sim/internal/client/producer"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage/record"
)

// minSegmentBytes is the smallest valid segment size.
const minSegmentBytes = 14

const (
	keyedPrefix = "keyed-"
	// UncleanCompactedTopic is a compacted topic of two replicas that allows unclean elections.
	UncleanCompactedTopic = keyedPrefix + "unclean"
)

// cleanupWorkload writes keyed topics that expire or are compacted.
type cleanupWorkload struct {
	set  *Set
	load keyed.Workload
}

// logCleanup is the workload for retention and compaction. It also supplies the brokers' cleaner
// settings.
func logCleanup(s *Set) hooks {
	cfg := s.Config.Cleanup
	c := &cleanupWorkload{set: s}
	c.load = c.newLoad()
	var topics []kafka.NewTopic
	for i := range int(cfg.Topics) {
		t := keyed.Topic{Name: fmt.Sprint(keyedPrefix, i), Policy: s.cleanupPolicy(i)}
		topics = append(topics, s.addKeyedTopic(&c.load, t, topicNeeds{}, s.Kernel.Stream(t.Name)))
	}
	if cfg.Topics > 0 && cfg.Unclean > 0 && s.Config.Replication > 1 {
		t := keyed.Topic{Name: UncleanCompactedTopic, Policy: "compact", UncleanElections: true}
		topic := s.addKeyedTopic(&c.load, t, topicNeeds{policy: true}, s.Kernel.Stream(t.Name))
		topic.Replication = 2
		topics = append(topics, topic)
		s.LossyTopics[t.Name] = true // it may lose committed records
		s.Check.AllowUncleanElection(t.Partition())
		s.Check.AllowSingleCopy(t.Partition())
	}
	return hooks{settings: c.brokerConfigs(), topics: topics, start: c.start, repair: c.repair, verify: c.verify, count: c.addCounts}
}

func (c *cleanupWorkload) repair() {
	electLossyReplicas(c.set, UncleanCompactedTopic, func(index int32, node metadata.NodeID) {
		p := history.Partition{Topic: UncleanCompactedTopic, Index: index}
		c.set.Probe.Send(producer.UncleanElection(p, node), func(kmsg.Response, error) {}) // the next repair retries
	})
}

// newLoad returns a keyed workload without topics. Its Timeout goes into the TimeoutMillis of requests. The clients
// wait twice as long for a response.
func (c *cleanupWorkload) newLoad() keyed.Workload {
	s := c.set
	generator := s.boundary()
	generator.Cleaned = true // no null keys or far-future timestamps, which would hold up cleanup
	return keyed.Workload{
		Kernel: s.Kernel, Watcher: s.Check, OnTimestampLookup: c.checkLookup, OnSkippedOffsets: c.checkSkipped, WallClock: s.Clocks.Now,
		Keys: int(s.Config.Cleanup.Keys) + 1, Replication: int(s.Config.Replication), MayReassign: s.Config.Operators > 0,
		Timeout: s.requestTimeout() / 2, MayRecompress: s.Config.Compression > 0, Boundary: generator,
		MayChangeTimestampType: s.Config.Clients.TimestampSettings == 1, MixedBatches: s.Config.Clients.MixedBatches == 1,
	}
}

// brokerConfigs returns the broker settings of the run.
func (c *cleanupWorkload) brokerConfigs() []metadata.Config {
	cfg := c.set.Config.Cleanup
	settings := cluster.Settings{
		{Name: "log.retention.ms", Value: "-1"}, // scenarios move the clocks by days
	}
	// add sets a value, raised to the least that the broker accepts. Zero leaves the default in place.
	settings.Add("log.retention.check.interval.ms", cfg.CheckMillis, 1)
	settings.Add("log.cleaner.backoff.ms", cfg.CheckMillis, 1)
	settings.Add("log.cleaner.delete.retention.ms", cfg.CheckMillis, 1) // for __consumer_offsets
	settings.Add("log.cleaner.dedupe.buffer.size", cfg.DedupeBytes, 1)
	settings.Add("log.cleaner.io.buffer.size", cfg.BufferBytes, 1)
	settings.Add("log.cleaner.io.max.bytes.per.second", cfg.BytesPerSecond, 1)
	settings.Add("offsets.topic.segment.bytes", cfg.OffsetsSegmentBytes, minSegmentBytes)
	if cfg.ProducerExpiryMillis > 0 {
		settings.Add("producer.id.expiration.ms", cfg.ProducerExpiryMillis, 1000)
		settings.Add("producer.id.expiration.check.interval.ms", cfg.CheckMillis, 1)
	} else {
		// Producer state must never expire, even when the clocks are moved.
		settings.Add("producer.id.expiration.ms", math.MaxInt32, 1)
	}
	return settings
}

// start starts the clients. Each has its own connections, so that no other client's
// waiting fetch delays it.
func (c *cleanupWorkload) start() {
	if len(c.load.Topics) == 0 {
		return
	}
	pause := c.set.pause(50 * time.Millisecond)
	s := c.set
	connect := func(i int) *kafka.Cluster { return s.connect(i%len(s.Shared), keyedConnections+i, 2*c.load.Timeout) }
	const plain, idempotent = false, true
	s.background = append(s.background,
		c.load.StartProducer(connect(0), s.schedule.ForClient("keyed-producer"), pause, plain),
		c.load.StartProducer(connect(1), s.schedule.ForClient("keyed-idempotent"), pause, idempotent),
		c.load.StartConsumer(connect(2), s.schedule.ForClient("keyed-consumer"), 2*pause))
	if maxPause := time.Duration(s.Config.Cleanup.AlterMillis) * time.Millisecond; maxPause > 0 {
		s.background = append(s.background, c.load.StartAdmin(connect(3), s.schedule.ForClient("keyed-admin"), maxPause))
	}
}

// checkLookup checks the result of a client's timestamp lookup against the model, the checker's own copy of the
// log. known is the offset below which clients had seen records before the lookup.
func (c *cleanupWorkload) checkLookup(p history.Partition, target record.Timestamp, known record.Offset, f cleanup.LookupResult) {
	failure := c.set.Check.Model(p).VerifyLookup(target, known, f)
	if failure != nil && !c.set.Exempt.Excuses(exempt.Partition(p), exempt.ClockDrift, exempt.CorruptResponse) {
		c.reportFailure(p, failure)
	}
}

// checkSkipped checks that the offsets [from, to), which a consumer was not served, may have been removed.
func (c *cleanupWorkload) checkSkipped(p history.Partition, from, to record.Offset) {
	c.reportFailure(p, c.set.Check.Model(p).VerifySkipped(from, to))
}

func (c *cleanupWorkload) reportFailure(p history.Partition, f *cleanup.Failure) {
	if f != nil {
		c.set.Check.Violate(f.Check, "%s; %s as served", f.Text, p)
	}
}

// addCounts adds what retention and compaction have removed to the counts of a run.
func (c *cleanupWorkload) addCounts(counts map[string]int64) {
	for t := range c.set.Check.Newest().Topics() {
		prefix := "cleanup: "
		if t.Name == metadata.ConsumerOffsets {
			prefix = "cleanup of offsets: "
		}
		for i := range t.Partitions {
			if m := c.set.Check.Model(history.Partition{Topic: t.Name, Index: i}); m != nil {
				counts[prefix+"superseded record removed"] += m.Superseded
				counts[prefix+"tombstone purged"] += m.Purged
				counts["cleanup: offset expired"] += m.Expired
			}
		}
	}
}
