package controller

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// groupTopicMaxBatchBytes is the lowest max.message.bytes that __consumer_offsets is
// created with. The coordinator writes all records of one group operation as one batch.
const groupTopicMaxBatchBytes = 16 << 20

// internalTopic returns the settings of an internal topic. The replication factor
// is limited to the number of nodes.
func internalTopic(name string, cfg metadata.BrokerConfig, nodes int) topicSpec {
	w := topicSpec{name: name}
	set := func(name, value string) { w.configs = append(w.configs, metadata.Config{Name: name, Value: value}) }
	size := func(partitionsKey, replicasKey string) {
		w.partitions, w.replicas = int32(cfg.Int(partitionsKey)), int16(min(cfg.Int(replicasKey), int64(max(nodes, 1))))
	}
	set("cleanup.policy", "compact")
	set("compression.type", "producer")
	switch name {
	case metadata.ConsumerOffsets:
		size("offsets.topic.num.partitions", "offsets.topic.replication.factor")
		set("segment.bytes", cfg.Text("offsets.topic.segment.bytes"))
		set("max.message.bytes", strconv.FormatInt(max(groupTopicMaxBatchBytes, cfg.Int("message.max.bytes")), 10))
	case metadata.TransactionState:
		size("transaction.state.log.num.partitions", "transaction.state.log.replication.factor")
		set("segment.bytes", cfg.Text("transaction.state.log.segment.bytes"))
		set("min.insync.replicas", cfg.Text("transaction.state.log.min.isr"))
		set("unclean.leader.election.enable", "false")
	}
	return w
}

// withInternalDefaults fills in what a request to create an internal topic leaves
// unspecified.
func (d *draft) withInternalDefaults(w topicSpec) topicSpec {
	if !metadata.IsInternal(w.name) {
		return w
	}
	defaults := internalTopic(w.name, d.broker(), d.image.PlacementNodes(d.cfg.MinNodes))
	if len(w.assignments) == 0 && w.partitions == -1 {
		w.partitions = defaults.partitions
	}
	if len(w.assignments) == 0 && w.replicas == -1 {
		w.replicas = defaults.replicas
	}
	for _, c := range defaults.configs {
		if !slices.ContainsFunc(w.configs, func(given metadata.Config) bool { return given.Name == c.Name }) {
			w.configs = append(w.configs, c)
		}
	}
	return w
}

// checkCleanupPolicy rejects a change that leaves an internal topic with a policy
// other than compact. An unchanged policy passes, so that the other settings of a
// topic created without one can still be altered.
func checkCleanupPolicy(topic string, before, after []metadata.Config) error {
	if !metadata.IsInternal(topic) {
		return nil
	}
	policy := func(configs []metadata.Config) (string, bool) {
		if i, ok := slices.BinarySearchFunc(configs, "cleanup.policy", byName); ok {
			return configs[i].Value, true
		}
		return "", false
	}
	was, wasSet := policy(before)
	is, isSet := policy(after)
	if was == is && wasSet == isSet || slices.Equal(listValues(is), []string{"compact"}) {
		return nil
	}
	return fmt.Errorf("%w: cleanup.policy of %s must be compact, or coordinator state would be deleted", metadata.ErrInvalidConfig, topic)
}
