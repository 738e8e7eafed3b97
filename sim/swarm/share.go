package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Share configures the workload of share groups. A zero field turns its feature off, or leaves the broker's
// default in place.
type Share struct {
	// Consumers is the number of share consumers. Every third one belongs to a second group. Without consumers
	// the other fields have no effect.
	Consumers int64
	// LockMillis is group.share.record.lock.duration.ms, and DeliveryLimit group.share.delivery.count.limit.
	LockMillis, DeliveryLimit int64
	// MaxLocks is group.share.partition.max.record.locks.
	MaxLocks int64
	// LingerMillis is share.coordinator.append.linger.ms.
	LingerMillis int64
	// DeadLetters gives the first group a dead-letter topic (1), which an operator also deletes and disables for
	// a while (2). Other groups have their default topics, or discard records.
	DeadLetters int64
	// MisbehavePercent is the share of a consumer's turns in which it crashes, abandons its records, loses a
	// connection or sends an invalid request.
	MisbehavePercent int64
	// OperateMillis is the longest pause between two operations on the groups' offsets, settings and topics.
	OperateMillis int64
}

func (s *Share) fields() []field {
	return []field{
		{"share_consumers", &s.Consumers, 0, 100},
		{"share_lock_ms", &s.LockMillis, 0, 30_000},
		{"share_delivery_limit", &s.DeliveryLimit, 0, 10},
		{"share_max_locks", &s.MaxLocks, 0, 2000},
		{"share_linger_ms", &s.LingerMillis, 0, 100},
		{"share_dead_letters", &s.DeadLetters, 0, 2},
		{"share_misbehave_percent", &s.MisbehavePercent, 0, 100},
		{"share_operate_ms", &s.OperateMillis, 0, 1 << 30},
	}
}

func (c *Config) drawShare(seed uint64) {
	rng := kernel.Stream(seed, "swarm share groups")
	c.Share = Share{
		Consumers:        pick(rng, 2, 3, 3),
		LockMillis:       pick(rng, 200, 600, 2000),
		DeliveryLimit:    pick(rng, 2, 3, 5),
		MaxLocks:         pick(rng, 0, 6, 30, 100),
		LingerMillis:     pick(rng, 0, 0, 10),
		DeadLetters:      pick(rng, 0, 1, 2, 2),
		MisbehavePercent: pick(rng, 0, 5, 20),
		OperateMillis:    pick(rng, 0, 300, 1000),
	}
	// Share groups make a run about half as costly again, so one run in six has them.
	if rng.IntN(6) > 0 {
		c.Share.Consumers = 0
	}
}
