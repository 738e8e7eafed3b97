package group

import (
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Config of the groups of a node, by the names that Kafka has for it.
type Config struct {
	MinSession   time.Duration // group.min.session.timeout.ms
	MaxSession   time.Duration // group.max.session.timeout.ms
	InitialDelay time.Duration // group.initial.rebalance.delay.ms
	MaxSize      int           // group.max.size: members of a classic group

	ConsumerSession   time.Duration // group.consumer.session.timeout.ms
	ConsumerHeartbeat time.Duration // group.consumer.heartbeat.interval.ms
	ConsumerMaxSize   int           // group.consumer.max.size
	ConsumerAssignors []string      // group.consumer.assignors, the default first
	ConsumerMigration string        // group.consumer.migration.policy
	ConsumerAllowed   bool          // group.coordinator.rebalance.protocols
	MaxMetadata       int           // offset.metadata.max.bytes
	Retention         time.Duration // offsets.retention.minutes
	RetentionCheck    time.Duration // offsets.retention.check.interval.ms
	MaxRecordBytes    int           // what fits a batch of the topic, unless its max.message.bytes is higher

	// Broker has the bounds on the overrides of a group.
	Broker metadata.BrokerConfig

	// MayDescribe, if set, limits the topics that a member's regular expression matches.
	MayDescribe func(client wire.RequestContext, topic string) bool
}

// DefaultConfig is Kafka's.
func DefaultConfig() Config {
	return Config{
		MinSession: 6 * time.Second, MaxSession: 30 * time.Minute, InitialDelay: 3 * time.Second, MaxSize: 1<<31 - 1,
		ConsumerSession: 45 * time.Second, ConsumerHeartbeat: 5 * time.Second, ConsumerMaxSize: 1<<31 - 1,
		ConsumerAssignors: []string{"uniform", "range"}, ConsumerMigration: "bidirectional",
		ConsumerAllowed: true,
		MaxMetadata:     4096, Retention: 7 * 24 * time.Hour, RetentionCheck: 10 * time.Minute, MaxRecordBytes: 1 << 20,
	}
}

// consumerSession is the session timeout of a KIP-848 group.
func (s *Shard) consumerSession(group string) time.Duration {
	return s.override(group, "consumer.session.timeout.ms", s.cfg.ConsumerSession)
}

// consumerHeartbeatInterval is the heartbeat interval of a KIP-848 group.
func (s *Shard) consumerHeartbeatInterval(group string) time.Duration {
	return s.override(group, "consumer.heartbeat.interval.ms", s.cfg.ConsumerHeartbeat)
}

func (s *Shard) override(group, name string, fallback time.Duration) time.Duration {
	if millis, ok := s.image.GroupOverride(group, name, s.cfg.Broker); ok {
		return time.Duration(millis) * time.Millisecond
	}
	return fallback
}

// maxBatchBytes bounds the records of one request, which cannot be split into batches.
func (s *Shard) maxBatchBytes() int { return max(s.cfg.MaxRecordBytes, s.topicBatchBytes) }

// readTopicLimit updates topicBatchBytes if __consumer_offsets differs from that of was.
func (s *Shard) readTopicLimit(was metadata.Image) {
	t, ok := s.image.Topic(metadata.ConsumerOffsets)
	if old, _ := was.Topic(metadata.ConsumerOffsets); ok && (t != old || s.topicBatchBytes == 0) {
		s.topicBatchBytes = int(t.Config(s.cfg.Broker).MaxMessageBytes)
	}
}
