package metadata

// The settings of tiered topics (KIP-405), and the rules between them.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const tieredConfig = "remote.storage.enable"

// sameAsTotalRetention, as local.retention.ms or local.retention.bytes, stands for retention.ms or retention.bytes.
const sameAsTotalRetention = -2

// tieringBrokerConfigs are the broker settings of tiered topics, apart from those of the object store.
var tieringBrokerConfigs = []*ConfigDef{
	{Name: "follower.fetch.last.tiered.offset.enable", Type: BooleanConfig, Default: "false",
		Doc: "Whether the empty followers of this leader skip the uploaded records of topics with a local retention, if it finds their objects. " +
			"A move is then faster, but leaves the objects as the only copy. Otherwise they copy its whole local log."},
	{Name: "log.local.retention.bytes", Type: LongConfig, Default: "-2", Check: atLeast(-2), Doc: "Default of the topic setting local.retention.bytes."},
	{Name: "log.local.retention.ms", Type: LongConfig, Default: "-2", Check: atLeast(-2), Doc: "Default of the topic setting local.retention.ms."},
	{Name: "log.remote.copy.lag.bytes", Type: LongConfig, Default: "-1", Check: atLeast(-1), Doc: "Default of the topic setting remote.copy.lag.bytes."},
	{Name: "log.remote.copy.lag.ms", Type: LongConfig, Default: "0", Check: atLeast(-1), Doc: "Default of the topic setting remote.copy.lag.ms."},
	{Name: "pawl.remote.cache.bytes", Type: LongConfig, Default: "268435456", Check: between(1, 1<<40),
		Doc: "Memory for records that were read from the object store, in bytes. The cache always has room for one chunk."},
	{Name: "pawl.remote.chunk.bytes", Type: IntConfig, Default: "4194304", Check: between(1, 64<<20),
		Doc: "Size of the ranges in which new objects will be read and verified, in bytes."},
	{Name: "pawl.remote.manifest.objects", Type: IntConfig, Default: "32", Check: between(2, 64),
		Doc: "Number of a partition's oldest objects that are moved from the cluster metadata to one manifest in the object store."},
	{Name: "pawl.remote.object.bytes", Type: IntConfig, Default: "33554432", Check: between(1, 1<<30),
		Doc: "Most bytes of record batches in one object. Larger segments are split. An upload holds its object in memory."},
	{Name: "pawl.remote.prefetch.bytes", Type: LongConfig, Default: "16777216", Check: between(0, 1<<30),
		Doc: "How far the object store is read ahead of a consumer, in bytes."},
	{Name: "pawl.remote.sweep.interval.ms", Type: LongConfig, Default: "21600000", Check: between(10, 1<<40),
		Doc: "Interval between searches for objects that interrupted uploads and deletions have left behind, in milliseconds."},
	{Name: "remote.list.offsets.request.timeout.ms", Type: LongConfig, Default: "30000", Check: atLeast(1),
		Doc: "How long a ListOffsets request without a timeout of its own waits for the object store, in milliseconds."},
	{Name: "remote.log.index.file.cache.total.size.bytes", Type: LongConfig, Default: "33554432", Check: atLeast(1),
		Doc: "Memory for the indexes and manifests of objects, in bytes."},
	{Name: "remote.log.manager.copy.max.bytes.per.second", Type: LongConfig, Default: maxLong, Check: atLeast(1),
		Doc: "Highest rate at which a broker uploads records."},
	{Name: "remote.log.manager.fetch.max.bytes.per.second", Type: LongConfig, Default: maxLong, Check: atLeast(1),
		Doc: "Highest rate at which a broker reads records from the object store. Cached records do not count."},
	{Name: "remote.log.manager.task.interval.ms", Type: LongConfig, Default: "30000", Check: atLeast(1), ReadOnly: true,
		Doc: "Interval at which idle tiered partitions are checked for uploads and retention, in milliseconds."},
}

// Tiering holds the settings of a tiered topic. It is zero for other topics.
type Tiering struct {
	Enabled      bool
	CopyDisabled bool
	// LocalRetentionMillis and LocalRetentionBytes are -1 for no limit, and -2 for that of the whole log.
	LocalRetentionMillis, LocalRetentionBytes int64
	// CopyLagMillis and CopyLagBytes delay the upload of a sealed segment until it is that old, or is followed by that
	// many bytes. -1 stands for the local retention.
	CopyLagMillis, CopyLagBytes int64
}

// LocalRetention returns how long and up to what size a tiered topic keeps uploaded records on disk; -1 means no limit.
func (c *TopicConfig) LocalRetention() (millis, bytes int64) {
	millis, bytes = c.Tiering.LocalRetentionMillis, c.Tiering.LocalRetentionBytes
	if millis == sameAsTotalRetention || c.Tiering.CopyDisabled {
		millis = c.RetentionMillis
	}
	if bytes == sameAsTotalRetention || c.Tiering.CopyDisabled {
		bytes = c.RetentionBytes
	}
	return millis, bytes
}

// LimitsLocalRetention reports whether a tiered topic keeps less on disk than in total.
func (c *TopicConfig) LimitsLocalRetention() bool {
	millis, bytes := c.LocalRetention()
	return millis != c.RetentionMillis || bytes != c.RetentionBytes
}

// Tiered reports whether the topic has remote.storage.enable=true.
func (t *Topic) Tiered() bool { return isTrue(t.Configs, tieredConfig) }

// DisablesTiering reports whether the record leaves a topic without remote.storage.enable=true.
func (r *ConfigureTopic) DisablesTiering() bool {
	return r.Name == tieredConfig && (r.Unset || !isTrue([]Config{{Name: r.Name, Value: r.Value}}, tieredConfig))
}

// isTrue reports whether a boolean setting without a broker default is set to true.
func isTrue(configs []Config, name string) bool {
	value, _ := findValue(configs, name)
	return strings.EqualFold(strings.TrimSpace(value), "true")
}

func tieringOf(configs []Config, b BrokerConfig) Tiering {
	if !isTrue(configs, tieredConfig) {
		return Tiering{}
	}
	return Tiering{
		Enabled:              true,
		CopyDisabled:         isTrue(configs, "remote.log.copy.disable"),
		LocalRetentionMillis: topicConfigInt(configs, b, "local.retention.ms"),
		LocalRetentionBytes:  topicConfigInt(configs, b, "local.retention.bytes"),
		CopyLagMillis:        topicConfigInt(configs, b, "remote.copy.lag.ms"),
		CopyLagBytes:         topicConfigInt(configs, b, "remote.copy.lag.bytes"),
	}
}

// CheckTiering returns an ErrInvalidConfig unless the tiering settings of a topic may change from before to after.
// Both are sorted by name and valid by themselves. b is the configuration of the active controller.
func CheckTiering(topic string, before, after []Config, b BrokerConfig) error {
	wasTiered, tiered := isTrue(before, tieredConfig), isTrue(after, tieredConfig)
	switch {
	case wasTiered && !tiered && !isTrue(after, "remote.log.delete.on.disable"):
		return fmt.Errorf("%w: disabling %s deletes the uploaded records; "+
			"confirm it with remote.log.delete.on.disable=true, or keep them with remote.log.copy.disable=true",
			ErrInvalidConfig, tieredConfig)
	case !tiered:
		return nil
	case !wasTiered && !b.RemoteStorageEnabled():
		return fmt.Errorf("%w: %s needs an object store; set remote.log.storage.system.enable=true and pawl.remote.url on every node",
			ErrInvalidConfig, tieredConfig)
	case IsInternal(topic) || slices.Contains(splitList(topicConfigText(after, b, "cleanup.policy")), "compact"):
		return fmt.Errorf("%w: a topic with %s cannot have compact in its cleanup.policy", ErrInvalidConfig, tieredConfig)
	}
	// A dynamic default can change without regard to the topics that inherit it. It must not leave one in a state that no
	// request can change or restore, so the static defaults suffice, as in Kafka.
	check := func(b BrokerConfig) error {
		return cmp.Or(checkLocalLimits(after, b, "ms"), checkLocalLimits(after, b, "bytes"))
	}
	if check(BrokerConfig{static: b.static}) == nil {
		return nil
	}
	return check(b)
}

// checkLocalLimits checks that copy lag <= local retention <= total retention. unit, "ms" or "bytes", is the suffix of
// the settings' names.
func checkLocalLimits(configs []Config, b BrokerConfig, unit string) error {
	total := max(topicConfigInt(configs, b, "retention."+unit), -1)
	local := topicConfigInt(configs, b, "local.retention."+unit)
	lag := topicConfigInt(configs, b, "remote.copy.lag."+unit)
	if local == sameAsTotalRetention {
		local = total
	}
	switch {
	case total >= 0 && (local == -1 || local > total):
		return fmt.Errorf("%w: local.retention.%s is %d, which exceeds retention.%[2]s of %[4]d", ErrInvalidConfig, unit, local, total)
	case local != total && isTrue(configs, "remote.log.copy.disable"):
		return fmt.Errorf("%w: with remote.log.copy.disable, local.retention.%s must be -2 or equal retention.%[2]s", ErrInvalidConfig, unit)
	case local >= 0 && lag > local:
		return fmt.Errorf("%w: remote.copy.lag.%s is %d, which exceeds the local retention of %d", ErrInvalidConfig, unit, lag, local)
	}
	return nil
}
