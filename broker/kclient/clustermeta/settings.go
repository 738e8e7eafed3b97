package clustermeta

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/setting"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// CleanupSettings decide when a topic deletes records.
var CleanupSettings = preserved(setting.CopyPinned)

// RecordSettings decide which records a topic accepts and keeps, and in what form. A topic's copy gets their values even
// if the topic has inherited them. The other settings suit a cluster's size and disks, so they follow the new cluster.
var RecordSettings = preserved(setting.CopyInherited)

func preserved(atLeast setting.Copy) (names []string) {
	for _, d := range metadata.TopicConfigs() {
		if d.Traits.Copy >= atLeast {
			names = append(names, d.Name)
		}
	}
	return names
}

// IsPortable reports whether a setting makes sense in another cluster.
func IsPortable(name string) bool {
	if d := Definition(metadata.TopicConfigs(), name); d != nil {
		return d.Traits.Copy != setting.CopyNever
	}
	local := []string{metadata.HoldConfig, metadata.LastBackupConfig, metadata.BackupHistoryConfig, health.SilencesSetting}
	return !slices.Contains(local, name) && !strings.Contains(name, ".replication.throttled.")
}

// Definition finds a setting in a sorted table, or returns nil.
func Definition(table []*metadata.ConfigDef, name string) *metadata.ConfigDef {
	if i, ok := slices.BinarySearchFunc(table, name, func(d *metadata.ConfigDef, name string) int { return strings.Compare(d.Name, name) }); ok {
		return table[i]
	}
	return nil
}

// BrokerDefaults returns the broker settings from which a topic setting takes its default, if it has an effect.
func BrokerDefaults(name string) []metadata.Synonym {
	if d := Definition(metadata.TopicConfigs(), name); d != nil && !d.Inert {
		return d.Inherits
	}
	return nil
}

// ownSources gives, for each type of resource, the source that DescribeConfigs reports for a setting that is not
// inherited.
var ownSources = map[kmsg.ConfigResourceType]metadata.ConfigSource{
	kmsg.ConfigResourceTypeTopic:       metadata.FromTopic,
	kmsg.ConfigResourceTypeGroupConfig: metadata.FromGroup,
	kmsg.ConfigResourceTypeBroker:      metadata.FromEveryBroker,
}

// SplitSettings returns the settings that are set for a resource itself, and those that a topic takes from the brokers.
// It omits secrets, which brokers do not return.
func SplitSettings[Value ~string](r kmsg.DescribeConfigsResponseResource) (own, inherited map[string]Value) {
	own, inherited = map[string]Value{}, map[string]Value{}
	for _, config := range r.Configs {
		switch {
		case config.Value == nil:
		case metadata.ConfigSource(config.Source) == ownSources[r.ResourceType]:
			own[config.Name] = Value(*config.Value)
		case BrokerDefaults(config.Name) != nil:
			inherited[config.Name] = Value(*config.Value)
		}
	}
	return own, inherited
}
