package clusterfile

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
)

// layers are the sources of a topic's settings that a plan can change.
type layers struct{ topic, cluster settings }

// effective returns the value of a topic setting on a broker, which is nil if its settings are unknown.
func (l layers) effective(broker map[string]configEntry, name string) string {
	def := definition(metadata.TopicConfigs(), name)
	if own, ok := l.topic[name]; ok {
		return canonical(def.Type, own.value)
	}
	for _, inherited := range def.Inherits {
		if broker == nil {
			return impact.Unknown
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

// effects returns what a change of a topic's settings does on any broker.
func (s *snapshot) effects(topic string, before, after layers, trash impact.Trash) (effects []impact.Effect) {
	if maps.Equal(before.topic, after.topic) && maps.Equal(before.cluster, after.cluster) {
		return nil
	}
	brokers := s.brokers
	if len(brokers) == 0 {
		brokers = append(brokers, nil)
	}
	for _, broker := range brokers {
		on := func(l layers) impact.Settings { return func(name string) string { return l.effective(broker, name) } }
		for _, e := range impact.Configure(topic, on(before), on(after), trash) {
			if !slices.Contains(effects, e) {
				effects = append(effects, e)
			}
		}
	}
	return effects
}

// loss returns why a topic may delete records after a change that it kept before, on any broker, or "".
func (s *snapshot) loss(before, after layers) string {
	var reasons []string
	for _, e := range s.effects("", before, after, impact.NoTrash) {
		if e.Setting != "" && e.Kind == impact.Unreadable || e.Setting == "unclean.leader.election.enable" {
			reasons = append(reasons, e.Setting+" "+e.From+" -> "+e.To)
		}
	}
	return strings.Join(reasons, ", ")
}
