package backup

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// validationSettings make a topic reject records that do not match their schemas. Its older records need not match, so
// a restore turns them on only after it has appended the records.
var validationSettings = []string{"confluent.key.schema.validation", "confluent.value.schema.validation"}

func (s Settings) portable() Settings {
	s = maps.Clone(s)
	maps.DeleteFunc(s, func(name string, _ Text) bool { return !clustermeta.IsPortable(name) })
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

// describeSettings returns the settings of resources, by name. It omits secrets, which brokers do not return.
func (c *client) describeSettings(kind kmsg.ConfigResourceType, names []string) (map[string]resourceSettings, error) {
	const synonyms = false
	resources, err := c.admin().DescribeConfigs(kind, names, synonyms)
	all := map[string]resourceSettings{}
	for _, r := range resources {
		own, inherited := clustermeta.SplitSettings[Text](r)
		all[r.ResourceName] = resourceSettings{own, inherited}
	}
	return all, err
}

// nodeSettings returns the effective settings of c.node, including its static ones.
func (c *client) nodeSettings() (map[string]string, error) {
	const synonyms = false
	resources, err := c.admin().DescribeConfigs(kmsg.ConfigResourceTypeBroker, []string{fmt.Sprint(c.node)}, synonyms)
	settings := map[string]string{}
	for _, r := range resources {
		for _, config := range r.Configs {
			settings[config.Name] = orEmpty(config.Value)
		}
	}
	return settings, err
}

func (c *client) describeTopicSettings(topics []*kclient.Topic) (map[string]resourceSettings, error) {
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return c.describeSettings(kmsg.ConfigResourceTypeTopic, names)
}

// inheritFromLeaders replaces the inherited settings of topics by those of their leaders, since a node may have defaults
// of its own. Of different retention limits it takes the one that keeps the most.
func (c *client) inheritFromLeaders(topics []*kclient.Topic, settings map[string]resourceSettings) error {
	led := map[int32][]string{}
	for _, t := range topics {
		for _, node := range slices.Compact(slices.Sorted(slices.Values(t.Leaders))) {
			if node >= 0 {
				led[node] = append(led[node], t.Name)
			}
		}
	}
	replaced := map[string]bool{}
	for _, node := range slices.Sorted(maps.Keys(led)) {
		const synonyms = false
		resources, err := kclient.Admin{Client: c.Client, Node: node}.DescribeConfigs(kmsg.ConfigResourceTypeTopic, led[node], synonyms)
		if err != nil {
			return err
		}
		for _, r := range resources {
			_, onLeader := clustermeta.SplitSettings[Text](r)
			inherited := settings[r.ResourceName].inherited
			for _, name := range inherited.names() {
				isLimit := name == "retention.ms" || name == "retention.bytes"
				if value, ok := onLeader[name]; ok && (!replaced[r.ResourceName] || isLimit && keepsMore(value, inherited[name])) {
					inherited[name] = value
				}
			}
			replaced[r.ResourceName] = true
		}
	}
	return nil
}

func keepsMore(limit, other Text) bool {
	a, _ := strconv.ParseInt(string(limit), 10, 64)
	b, _ := strconv.ParseInt(string(other), 10, 64)
	return uint64(a) > uint64(b) // -1 is the highest
}

// settingChange sets a setting, or deletes it if Value is nil.
type settingChange = kmsg.IncrementalAlterConfigsRequestResourceConfig

func setSetting(name, value string) settingChange {
	return settingChange{Name: name, Op: kmsg.IncrementalAlterConfigOpSet, Value: &value}
}
