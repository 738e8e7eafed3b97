package backup

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/kclient"
)

// cleanupSettings are the settings in Topic.Inherited.
var cleanupSettings = []string{"cleanup.policy", "retention.bytes", "retention.ms"}

// brokerDefaults returns the broker settings from which a topic setting takes its default, if it has an effect.
func brokerDefaults(name string) []metadata.Synonym {
	for _, d := range metadata.TopicConfigs() {
		if d.Name == name && !d.Inert {
			return d.Inherits
		}
	}
	return nil
}

// validationSettings make a topic reject records that do not match their schemas. Its older records need not match, so
// a restore turns them on only after it has appended the records.
var validationSettings = []string{"confluent.key.schema.validation", "confluent.value.schema.validation"}

// IsPortable reports whether a setting makes sense in another cluster.
func IsPortable(name string) bool {
	local := []string{metadata.RestoreIDConfig, metadata.RestorePendingConfig, metadata.LastBackupConfig, metadata.BackupHistoryConfig, health.SilencesSetting}
	return !slices.Contains(local, name) && !strings.Contains(name, ".replication.throttled.")
}

func (s Settings) portable() Settings {
	s = maps.Clone(s)
	maps.DeleteFunc(s, func(name string, _ Text) bool { return !IsPortable(name) })
	return s
}

func (s Settings) only(names []string) Settings {
	s = maps.Clone(s)
	maps.DeleteFunc(s, func(name string, _ Text) bool { return !slices.Contains(names, name) })
	return s
}

func (s Settings) names() []string { return slices.Sorted(maps.Keys(s)) }

// resourceSettings is the configuration of a topic, a group or all brokers.
type resourceSettings struct {
	own       Settings // set for the resource itself
	inherited Settings // those that a topic takes from the brokers
}

func (r resourceSettings) value(name string) string {
	if v, ok := r.own[name]; ok {
		return strings.TrimSpace(string(v))
	}
	return strings.TrimSpace(string(r.inherited[name]))
}

func (r resourceSettings) hasPolicy(policy string) bool {
	return strings.Contains(r.value("cleanup.policy"), policy)
}

func (r resourceSettings) restorePending() bool {
	return strings.EqualFold(r.value(metadata.RestorePendingConfig), "true")
}

// ownSources gives, for each type of resource, the source that DescribeConfigs reports for a setting that is not
// inherited.
var ownSources = map[kmsg.ConfigResourceType]metadata.ConfigSource{
	kmsg.ConfigResourceTypeTopic:       metadata.FromTopic,
	kmsg.ConfigResourceTypeGroupConfig: metadata.FromGroup,
	kmsg.ConfigResourceTypeBroker:      metadata.FromEveryBroker,
}

// describeSettings returns the settings of resources, by name. It omits secrets, which brokers do not return.
func (c *client) describeSettings(kind kmsg.ConfigResourceType, names []string) (map[string]resourceSettings, error) {
	const synonyms = false
	resources, err := c.admin().DescribeConfigs(kind, names, synonyms)
	all := map[string]resourceSettings{}
	for _, r := range resources {
		s := resourceSettings{Settings{}, Settings{}}
		for _, config := range r.Configs {
			switch {
			case config.Value == nil:
			case metadata.ConfigSource(config.Source) == ownSources[kind]:
				s.own[config.Name] = Text(*config.Value)
			case brokerDefaults(config.Name) != nil:
				s.inherited[config.Name] = Text(*config.Value)
			}
		}
		all[r.ResourceName] = s
	}
	return all, err
}

func (c *client) describeTopicSettings(topics []*kclient.Topic) (map[string]resourceSettings, error) {
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return c.describeSettings(kmsg.ConfigResourceTypeTopic, names)
}

// settingChange sets a setting, or deletes it if Value is nil.
type settingChange = kmsg.IncrementalAlterConfigsRequestResourceConfig

func setSetting(name, value string) settingChange {
	return settingChange{Name: name, Op: kmsg.IncrementalAlterConfigOpSet, Value: &value}
}
