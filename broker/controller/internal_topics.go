package controller

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// groupTopicMaxBatchBytes is the lowest max.message.bytes that __consumer_offsets, __share_group_state and
// __pawl_schemas are created with. Their coordinators write all records of one operation as one batch.
const groupTopicMaxBatchBytes = 16 << 20

// internalTopicSpec returns the settings of an internal topic. The replication factor
// is limited to the number of nodes.
func internalTopicSpec(name string, cfg metadata.BrokerConfig, nodeCount int) topicSpec {
	spec := topicSpec{name: name}
	setConfig := func(name, value string) {
		spec.configs = append(spec.configs, metadata.Config{Name: name, Value: value})
	}
	setSize := func(partitionsKey, replicasKey string) {
		spec.partitions = int32(cfg.Int(partitionsKey))
		spec.replicationFactor = int16(min(cfg.Int(replicasKey), int64(max(nodeCount, 1))))
	}
	setConfig("cleanup.policy", "compact")
	setConfig("compression.type", "producer")
	switch name {
	case metadata.ConsumerOffsets:
		setSize("offsets.topic.num.partitions", "offsets.topic.replication.factor")
		setConfig("segment.bytes", cfg.Text("offsets.topic.segment.bytes"))
		setConfig("max.message.bytes", strconv.FormatInt(max(groupTopicMaxBatchBytes, cfg.Int("message.max.bytes")), 10))
	case metadata.TransactionState:
		setSize("transaction.state.log.num.partitions", "transaction.state.log.replication.factor")
		setConfig("segment.bytes", cfg.Text("transaction.state.log.segment.bytes"))
		setConfig("min.insync.replicas", cfg.Text("transaction.state.log.min.isr"))
		setConfig("unclean.leader.election.enable", "false")
	case metadata.ShareGroupState:
		setSize("share.coordinator.state.topic.num.partitions", "share.coordinator.state.topic.replication.factor")
		setConfig("segment.bytes", cfg.Text("share.coordinator.state.topic.segment.bytes"))
		setConfig("min.insync.replicas", cfg.Text("share.coordinator.state.topic.min.isr"))
		setConfig("max.message.bytes", strconv.Itoa(groupTopicMaxBatchBytes))
		setConfig("unclean.leader.election.enable", "false")
	case metadata.Schemas:
		setSize("offsets.topic.num.partitions", "offsets.topic.replication.factor")
		spec.partitions = 1
		setConfig("segment.bytes", cfg.Text("offsets.topic.segment.bytes"))
		setConfig("min.insync.replicas", cfg.Text("transaction.state.log.min.isr"))
		setConfig("max.message.bytes", strconv.Itoa(groupTopicMaxBatchBytes))
		setConfig("unclean.leader.election.enable", "false")
	}
	return spec
}

// withInternalDefaults fills in what a request to create an internal topic leaves
// unspecified.
func (d *draft) withInternalDefaults(spec topicSpec) topicSpec {
	if !metadata.IsInternal(spec.name) {
		return spec
	}
	defaults := internalTopicSpec(spec.name, d.brokerConfig(), d.image.PlacementNodes(d.cfg.MinNodes))
	if len(spec.assignments) == 0 && spec.partitions == -1 {
		spec.partitions = defaults.partitions
	}
	if len(spec.assignments) == 0 && spec.replicationFactor == -1 {
		spec.replicationFactor = defaults.replicationFactor
	}
	for _, c := range defaults.configs {
		if !slices.ContainsFunc(spec.configs, func(given metadata.Config) bool { return given.Name == c.Name }) {
			spec.configs = append(spec.configs, c)
		}
	}
	return spec
}

// checkCleanupPolicy rejects a change that leaves an internal topic with a policy
// other than compact. An unchanged policy passes, so that the other settings of a
// topic created without one can still be altered.
func checkCleanupPolicy(topic string, before, after []metadata.Config) error {
	if !metadata.IsInternal(topic) {
		return nil
	}
	policy := func(configs []metadata.Config) (string, bool) {
		if i, ok := slices.BinarySearchFunc(configs, "cleanup.policy", compareConfigName); ok {
			return configs[i].Value, true
		}
		return "", false
	}
	oldPolicy, wasSet := policy(before)
	newPolicy, isSet := policy(after)
	unchanged := oldPolicy == newPolicy && wasSet == isSet
	if unchanged || slices.Equal(listValues(newPolicy), []string{"compact"}) {
		return nil
	}
	return fmt.Errorf("%w: cleanup.policy of %s must be compact, or coordinator state would be deleted", metadata.ErrInvalidConfig, topic)
}

// checkSchemaValidation rejects schema validation on an internal topic, whose records only brokers write.
func checkSchemaValidation(topic string, configs []metadata.Config, b metadata.BrokerConfig) error {
	if !metadata.IsInternal(topic) {
		return nil
	}
	if c := metadata.TypedTopicConfig(configs, b); c.ValidateKeySchema || c.ValidateValueSchema {
		return fmt.Errorf("%w: the internal topic %s cannot have schema validation", metadata.ErrInvalidConfig, topic)
	}
	return nil
}
