package group

import (
	"math"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Config configures the group coordinator. The comments name Kafka's settings.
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
	MaxRecordBytes    int           // the batch size limit, unless the topic's max.message.bytes is higher

	// Broker bounds the settings that a group may override.
	Broker metadata.BrokerConfig

	// MayDescribe, if set, limits the topics that a member's regular expression matches.
	MayDescribe func(client wire.RequestContext, topic string) bool
	// MayCreate, if set, limits the internal topics that a member of a streams group may have created.
	MayCreate func(client wire.RequestContext, topic string) bool
}

// DefaultConfig returns Kafka's defaults.
func DefaultConfig() Config {
	return Config{
		MinSession:        6 * time.Second,
		MaxSession:        30 * time.Minute,
		InitialDelay:      3 * time.Second,
		MaxSize:           math.MaxInt32,
		ConsumerSession:   45 * time.Second,
		ConsumerHeartbeat: 5 * time.Second,
		ConsumerMaxSize:   math.MaxInt32,
		ConsumerAssignors: []string{"uniform", "range"},
		ConsumerMigration: "bidirectional",
		ConsumerAllowed:   true,
		MaxMetadata:       4096,
		Retention:         7 * 24 * time.Hour,
		RetentionCheck:    10 * time.Minute,
		MaxRecordBytes:    1 << 20,
	}
}

// consumerSessionTimeout is the session timeout of a KIP-848 group.
func (s *Shard) consumerSessionTimeout(group string) time.Duration {
	return s.durationOverride(group, "consumer.session.timeout.ms", s.cfg.ConsumerSession)
}

// consumerHeartbeatInterval is the heartbeat interval of a KIP-848 group.
func (s *Shard) consumerHeartbeatInterval(group string) time.Duration {
	return s.durationOverride(group, "consumer.heartbeat.interval.ms", s.cfg.ConsumerHeartbeat)
}

// durationOverride returns a group's own value of a setting in milliseconds, or fallback.
func (s *Shard) durationOverride(group, name string, fallback time.Duration) time.Duration {
	if millis, ok := s.image.GroupOverride(group, name, s.cfg.Broker); ok {
		return time.Duration(millis) * time.Millisecond
	}
	return fallback
}

// maxBatchBytes bounds the records of one request, which cannot be split into batches.
func (s *Shard) maxBatchBytes() int { return max(s.cfg.MaxRecordBytes, s.topicBatchBytes) }

// readTopicLimit sets topicBatchBytes to the max.message.bytes of __consumer_offsets, if it is not set
// yet or the topic differs from that in oldImage.
func (s *Shard) readTopicLimit(oldImage metadata.Image) {
	t, ok := s.image.Topic(metadata.ConsumerOffsets)
	old, _ := oldImage.Topic(metadata.ConsumerOffsets)
	if ok && (t != old || s.topicBatchBytes == 0) {
		s.topicBatchBytes = int(t.Config(s.cfg.Broker).MaxMessageBytes)
	}
}
