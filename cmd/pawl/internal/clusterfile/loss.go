package clusterfile

import (
	"cmp"
	"maps"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// layers are the sources of a topic's settings that a plan can change.
type layers struct{ topic, cluster settings }

// unknown stands for a default that the caller may not read.
const unknown = "(the broker's default)"

// effective returns the value of a topic setting on a broker, which is nil if its settings are unknown.
func (l layers) effective(broker map[string]configEntry, name string) string {
	def := definition(metadata.TopicConfigs(), name)
	if own, ok := l.topic[name]; ok {
		return canonical(def.Type, own.value)
	}
	for _, inherited := range def.Inherits {
		if broker == nil {
			return unknown
		}
		bySource := map[kmsg.ConfigSource]*string{}
		for _, s := range broker[inherited.Name].ConfigSynonyms {
			if s.Name == inherited.Name {
				bySource[s.Source] = s.Value
			}
		}
		var clusterWide *string
		if s, ok := l.cluster[inherited.Name]; ok {
			clusterWide = &s.value
		}
		found := cmp.Or(bySource[kmsg.ConfigSourceDynamicBrokerConfig], clusterWide,
			bySource[kmsg.ConfigSourceStaticBrokerConfig], bySource[kmsg.ConfigSourceDefaultConfig])
		if found == nil {
			continue
		}
		value := canonical(def.Type, *found)
		if n, _ := strconv.ParseInt(value, 10, 64); n > 0 && inherited.Scale != 0 {
			return strconv.FormatInt(n*inherited.Scale, 10)
		}
		return value
	}
	return def.Default
}

// loss returns why a topic may delete records after a change that it kept before, on any broker, or "".
func (s *snapshot) loss(before, after layers) string {
	if maps.Equal(before.topic, after.topic) && maps.Equal(before.cluster, after.cluster) {
		return ""
	}
	if len(s.brokers) == 0 {
		return lossOn(nil, before, after)
	}
	for _, broker := range s.brokers {
		if reason := lossOn(broker, before, after); reason != "" {
			return reason
		}
	}
	return ""
}

func lossOn(broker map[string]configEntry, before, after layers) string {
	var reasons []string
	check := func(name string, loses func(from, to string) bool) {
		if from, to := before.effective(broker, name), after.effective(broker, name); from != to && loses(from, to) {
			reasons = append(reasons, name+" "+from+" -> "+to)
		}
	}
	policy := after.effective(broker, "cleanup.policy")
	deletes := policy == unknown || strings.Contains(policy, "delete")
	compacts := policy == unknown || strings.Contains(policy, "compact")
	check("cleanup.policy", func(from, _ string) bool {
		return deletes && !strings.Contains(from, "delete") || compacts && !strings.Contains(from, "compact")
	})
	if deletes {
		check("retention.ms", isLowered)
		check("retention.bytes", isLowered)
	}
	if compacts {
		check("delete.retention.ms", isLowered)
		check("min.compaction.lag.ms", isLowered)
		check("max.compaction.lag.ms", isLowered)
	}
	check("remote.storage.enable", func(from, _ string) bool { return from == "true" })
	check("unclean.leader.election.enable", func(from, to string) bool { return from != "true" && to != "false" })
	return strings.Join(reasons, ", ")
}

// isLowered compares two limits, of which a negative one means none. It assumes the worst of an unknown one.
func isLowered(from, to string) bool {
	before, fromErr := strconv.ParseInt(from, 10, 64)
	after, toErr := strconv.ParseInt(to, 10, 64)
	return toErr != nil || after >= 0 && (fromErr != nil || before < 0 || after < before)
}
