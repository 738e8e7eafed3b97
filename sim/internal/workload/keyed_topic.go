package workload

import (
	"maps"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
)

// topicNeeds is what a workload requires of a topic with keyed records. The run decides its other settings.
type topicNeeds struct {
	policy  bool // it starts with the workload's cleanup.policy
	durable bool // it syncs what it acknowledges
}

// cleanupPolicy returns the policy of a workload's nth topic. The topics take the policies in rotation.
func (s *Set) cleanupPolicy(n int) string {
	return []string{"delete", "compact", "compact,delete"}[(int(s.Config.Cleanup.Policy)+n)%3]
}

// addKeyedTopic adds a topic to a workload, and draws the settings that the workload leaves open. New adds tiering and
// the commit mode, as for all topics.
func (s *Set) addKeyedTopic(load *keyed.Workload, t keyed.Topic, needs topicNeeds, rng *rand.Rand) kafka.NewTopic {
	topic := s.NewTopic(t.Name, 1)
	if !needs.policy && s.Config.Cleanup.SharedPolicy > 0 {
		t.Policy = s.cleanupPolicy(len(load.Topics))
	}
	if !needs.durable && s.Config.Cleanup.Unsynced > 0 && len(load.Topics) == 0 {
		t.Unsynced = true
		s.makeUnsynced(topic)
	}
	maps.Copy(topic.Configs, t.DrawConfigs(rng))
	if s.Config.Clients.TimestampSettings == 1 {
		maps.Copy(topic.Configs, keyed.DrawTimestampConfigs(s.Kernel.Stream("timestamps of "+t.Name)))
	}
	load.LimitBatchSize(topic.Configs)
	load.Topics = append(load.Topics, t)
	s.CleanupTopics[t.Name] = true // the checker then keeps a model of the topic's records
	return topic
}

// removeTimestampLimits removes the keyed topics' limits on timestamps after the load. They would reject the records of the
// final checks, which move the nodes' clocks.
func (s *Set) removeTimestampLimits() {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for _, t := range s.Topics() {
		for _, name := range keyed.TimestampLimits {
			if s.CleanupTopics[t.Name] && t.Configs[name] != "" {
				settingTarget{SettingKey{kmsg.ConfigResourceTypeTopic, name}, t.Name}.addTo(req, "")
			}
		}
	}
	if len(req.Resources) > 0 {
		s.command(req)
		s.AwaitConvergence()
	}
}
