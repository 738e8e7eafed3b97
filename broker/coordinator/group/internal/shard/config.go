package shard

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
	Retention         time.Duration // offsets.retention.minutes; negative if empty groups keep their offsets
	MaxAbandoned      int           // pawl.offsets.max.abandoned.groups
	RetentionCheck    time.Duration // offsets.retention.check.interval.ms
	MaxRecordBytes    int           // the batch size limit, unless the topic's max.message.bytes is higher

	// Broker bounds the settings that a group may override.
	Broker metadata.BrokerConfig
	// AssignmentInterval returns the current value of group.consumer.assignment.interval.ms or one of its siblings, which
	// are dynamic. If it is nil, they are 0.
	AssignmentInterval func(setting string) time.Duration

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
