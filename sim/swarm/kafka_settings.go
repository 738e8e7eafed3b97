package swarm

import (
	"fmt"
	"slices"
	"strings"
)

// This file lets --set accept Kafka's setting names, by translating them to the simulator's own. They are applied to a
// Config that was drawn at random from the seed or, in a measured run, to a fixed baseline. A measured run has a fixed
// load instead of the usual workloads, and the load_* settings configure it.

// kafkaSetting is a broker, topic or client setting under Kafka's name, and its translation to the settings
// of Config.
type kafkaSetting struct {
	name string
	// setting is the name of the simulator's setting that receives a numeric value unchanged. It is empty if only
	// the listed values are valid.
	setting string
	// zeroIsDefault says that setting uses 0 for the broker's default, so it cannot express the value 0.
	zeroIsDefault bool
	// values lists the values that are not passed to setting as they are.
	values []kafkaValue
	// workload, if not empty, is the workload without which the setting has no effect.
	workload string
}

// kafkaValue is the translation of one value.
type kafkaValue struct {
	value string
	// words are the simulator's name=value settings that the value stands for.
	words string
	// loadWords, if not empty, are used instead of words in a measured run. kafkaSetting.workload is then not
	// required.
	loadWords string
	// undo, if not nil, resets a drawn setting that would contradict this value.
	undo func(*Config)
}

var kafkaSettings = []kafkaSetting{
	// Topics. The setting lax adds the lossy topic, which may lose records: 1 is UncleanByConfig, and 3 is Unsynced.
	{name: "num.partitions", setting: "partitions"},
	{name: "replication.factor", setting: "replication"},
	{name: "default.replication.factor", setting: "replication"},
	{name: "min.insync.replicas", setting: "min_isr"},
	{name: "unclean.leader.election.enable", workload: "lossy", values: []kafkaValue{
		{value: "true", words: "lax=1", loadWords: "load_unclean=1"},
		{value: "false", words: "keyed_unclean=0", loadWords: "load_unclean=0", undo: replaceLossy(UncleanByConfig)},
	}},
	{name: "pawl.flush", workload: "lossy", values: []kafkaValue{
		{value: "os", words: "lax=3", loadWords: "load_unsynced=1"},
		{value: "fsync", loadWords: "load_unsynced=0", undo: replaceLossy(Unsynced)},
	}},
	{name: "pawl.commit", values: enumerate("commit", "isr", "quorum", "per-topic", "switching")},
	{name: "flush.ms", setting: "flush_ms", zeroIsDefault: true},
	{name: "flush.messages", setting: "flush_messages", zeroIsDefault: true},
	{name: "segment.bytes", setting: "segment_bytes"},
	{name: "log.segment.bytes", setting: "segment_bytes"},
	{name: "compression.type", values: enumerate("compression", compressionTypes...)},
	{name: "cleanup.policy", workload: "cleanup", values: enumerate("keyed_policy", "delete", "compact", "compact,delete")},

	// Brokers.
	{name: "replica.lag.time.max.ms", setting: "lag_ms"},
	{name: "broker.session.timeout.ms", setting: "session_ms"},
	{name: "broker.heartbeat.interval.ms", setting: "heartbeat_ms", zeroIsDefault: true},
	{name: "controller.quorum.election.timeout.ms", setting: "election_ms", zeroIsDefault: true},
	{name: "leader.imbalance.check.interval.seconds", setting: "rebalance_s"},
	{name: "log.index.interval.bytes", setting: "index_interval_bytes"},
	{name: "log.segment.delete.delay.ms", setting: "free_ms"},
	{name: "log.cleaner.dedupe.buffer.size", setting: "dedupe_bytes", zeroIsDefault: true, workload: "cleanup"},
	{name: "log.cleaner.io.buffer.size", setting: "cleaner_buffer_bytes", zeroIsDefault: true, workload: "cleanup"},
	{name: "log.cleaner.io.max.bytes.per.second", setting: "cleaner_bytes_per_s", zeroIsDefault: true, workload: "cleanup"},
	{name: "producer.id.expiration.ms", setting: "producer_expiry_ms", zeroIsDefault: true, workload: "cleanup"},
	{name: "offsets.retention.check.interval.ms", setting: "expiry_ms"},
	{name: "offsets.topic.segment.bytes", setting: "offsets_segment_bytes", zeroIsDefault: true},
	{name: "group.initial.rebalance.delay.ms", setting: "member_delay_ms", workload: "groups"},
	{name: "transactional.id.expiration.ms", setting: "txn_expiry_ms", zeroIsDefault: true, workload: "transactions"},
	{name: "replica.alter.log.dirs.io.max.bytes.per.second", setting: "disk_move_rate", zeroIsDefault: true, workload: "disk-moves"},
	{name: "allow.everyone.if.no.acl.found", workload: "access", values: enumerate("allow_if_no_acl", "false", "true")},
	{name: "pawl.lease.ms", setting: "lease_ms", values: []kafkaValue{{value: "0", words: "lease_ms=-1"}}},
	{name: "pawl.session.min.timeout.ms", setting: "min_session_ms", zeroIsDefault: true},
	{name: "pawl.recovery.wait.ms", setting: "recovery_wait_ms", zeroIsDefault: true},
	{name: "pawl.disk.reserve.bytes", setting: "reserve_bytes"},
	{name: "pawl.segment.reuse.ms", setting: "reuse_ms"},
	{name: "pawl.scrub.bytes.per.second", setting: "scrub_rate"},

	// Producers and consumers.
	{name: "acks", values: []kafkaValue{
		{value: "all", words: "acks=-1"},
		{value: "-1", words: "acks=-1"},
		{value: "1", words: "acks=1"},
		{value: "0", words: "acks=0"},
	}},
	{name: "enable.idempotence", workload: "appendlog", values: []kafkaValue{
		{value: "true", words: "producers=0 idempotent=3", loadWords: "load_idempotent=1"},
		{value: "false", words: "producers=3 idempotent=0", loadWords: "load_idempotent=0"},
	}},
	{name: "request.timeout.ms", setting: "patience_ms"},
	{name: "delivery.timeout.ms", setting: "load_delivery_ms", zeroIsDefault: true},
	{name: "transaction.timeout.ms", setting: "txn_timeout_ms", zeroIsDefault: true, workload: "transactions"},
	{name: "max.partition.fetch.bytes", setting: "read_bytes"},
	{name: "fetch.max.wait.ms", setting: "fetch_wait_ms", zeroIsDefault: true},
	{name: "group.protocol", workload: "groups", values: enumerate("member_kind", "classic", "consumer")},
	{name: "partition.assignment.strategy", workload: "groups", values: enumerate("load_cooperative", "range", "cooperative-sticky")},
	{name: "session.timeout.ms", setting: "member_session_ms", workload: "groups"},
	{name: "max.poll.interval.ms", setting: "member_rebalance_ms", workload: "groups"},
}

// enumerate translates the first value to setting=0, the second to setting=1, and so on.
func enumerate(setting string, values ...string) (out []kafkaValue) {
	for i, value := range values {
		out = append(out, kafkaValue{value: value, words: fmt.Sprintf("%s=%d", setting, i)})
	}
	return out
}

// replaceLossy returns a function that changes Config.Lossy, which says why the lossy topic may lose records, if it
// equals cause. A single node then has no lossy topic. A cluster keeps it, with the unclean elections that an
// operator requests.
func replaceLossy(cause Loss) func(*Config) {
	return func(c *Config) {
		switch {
		case c.LossyTopic() != cause:
		case c.Nodes == 1:
			c.Lossy = 0
		default:
			c.Lossy = int64(UncleanByOperator)
		}
	}
}

func findKafkaSetting(name string) *kafkaSetting {
	if i := slices.Index(kafkaSettingNames(), name); i >= 0 {
		found := kafkaSettings[i]
		return &found
	}
	return nil
}

func kafkaSettingNames() (names []string) {
	for _, k := range kafkaSettings {
		names = append(names, k.name)
	}
	return names
}

// translate returns the name=value words that a value stands for in c, and the workload that it needs, if any.
// It also resets the drawn settings of c that would contradict the value.
func (k *kafkaSetting) translate(c *Config, value string) (words, workload string, err error) {
	var valid []string
	for _, v := range k.values {
		switch {
		case v.value != value:
			valid = append(valid, v.value)
		case c.Measured() && v.loadWords != "":
			return v.loadWords, "", nil
		case v.undo != nil:
			v.undo(c)
			return v.words, "", nil
		default:
			return v.words, k.workload, nil
		}
	}
	switch {
	case k.setting == "":
		return "", "", fmt.Errorf("%w: %s=%s: want one of %s", ErrConfig, k.name, value, strings.Join(valid, " | "))
	case k.zeroIsDefault && value == "0":
		return "", "", fmt.Errorf("%w: %s=0 cannot be simulated; the smallest value is 1", ErrConfig, k.name)
	}
	return k.setting + "=" + value, k.workload, nil
}
