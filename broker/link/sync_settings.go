package link

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
)

const tieringSetting = "remote.storage.enable"

// settingSync copies the settings of a topic or a group.
type settingSync struct{ *syncRound }

// settingChange sets a setting, or deletes it if Value is nil.
type settingChange = kmsg.IncrementalAlterConfigsRequestResourceConfig

func isTiering(setting string) bool {
	return strings.HasPrefix(setting, "remote.") || strings.HasPrefix(setting, "local.retention.")
}

// mirrorSettings returns the overrides that a mirror should have. Its retention is always among them, so that no change
// of this cluster's defaults deletes records that the source keeps.
func (s *topicSync) mirrorSettings(topic string, source sourceSettings) map[string]string {
	wanted := maps.Clone(source.own)
	for _, name := range clustermeta.RecordSettings {
		value, inherited := source.inherited[name]
		if inherited && (slices.Contains(clustermeta.CleanupSettings, name) || value != s.destSettings[clustermeta.BrokerDefaults(name)[0].Name]) {
			wanted[name] = value
		}
	}
	if wanted[tieringSetting] == "true" && s.spec.Settings[tieringSetting] == "" {
		s.note("topic "+topic, "is tiered on the source; its mirror keeps everything on local disks unless you use --set %s=true", tieringSetting)
	}
	maps.DeleteFunc(wanted, func(name, _ string) bool { return isTiering(name) || !clustermeta.IsPortable(name) })
	maps.Copy(wanted, s.spec.Settings)
	if strings.Contains(wanted["cleanup.policy"], "compact") && strings.EqualFold(wanted[tieringSetting], "true") {
		s.note("topic "+topic, "is compacted, so its mirror cannot be tiered")
		maps.DeleteFunc(wanted, func(name, _ string) bool { return isTiering(name) })
	}
	s.settings.dropUnsupported("topic "+topic, metadata.TopicConfigs(), wanted)
	return wanted
}

// noteCompaction reports a mirror that removes overwritten records which the source keeps.
func (s *topicSync) noteCompaction(topic string, source sourceSettings, wanted map[string]string) {
	const setting = "cleanup.policy"
	policy := wanted[setting]
	if t, exists := s.image.Topic(topic); exists && s.owns(t) && slices.Contains(t.Mirror.Local, setting) {
		if i := slices.IndexFunc(t.Configs, func(c metadata.Config) bool { return c.Name == setting }); i >= 0 {
			policy = t.Configs[i].Value
		}
	}
	if strings.Contains(policy, "compact") && !strings.Contains(cmp.Or(source.own[setting], source.inherited[setting]), "compact") {
		s.note("topic "+topic, "is compacted here, but not on the source, so it keeps only the last record of each key")
	}
}

// translateTimestampLimit replaces Kafka's single limit on timestamps by the two that Kafka 3.6 has added. Until 4.0, the
// old limit applies in place of each that is unlimited (KIP-937).
func translateTimestampLimit(r kmsg.DescribeConfigsResponseResource, own, inherited map[string]string) {
	const old, unlimited = "message.timestamp.difference.max.ms", "9223372036854775807"
	i := slices.IndexFunc(r.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool { return c.Name == old && c.Value != nil })
	if i < 0 {
		return
	}
	delete(own, old)
	for _, name := range []string{"message.timestamp.after.max.ms", "message.timestamp.before.max.ms"} {
		if own[name] == unlimited {
			own[name] = *r.Configs[i].Value
		} else if cmp.Or(inherited[name], unlimited) == unlimited && own[name] == "" {
			inherited[name] = *r.Configs[i].Value
		}
	}
}

// settingText omits the value from a note of the status, which clients may read without DescribeConfigs.
func (s *settingSync) settingText(name, value string) string {
	if s.mode == periodicSync {
		return name
	}
	return name + "=" + value
}

// dropUnsupported removes the settings that pawl rejects, and notes them.
func (s *settingSync) dropUnsupported(subject string, table []*metadata.ConfigDef, settings map[string]string) {
	for _, name := range sortedKeys(settings) {
		def, value := clustermeta.Definition(table, name), settings[name]
		if def == nil {
			s.note(subject, "%s is not copied, since pawl has no such setting", s.settingText(name, value))
			delete(settings, name)
		} else if def.Validate(value) != nil && !slices.Contains(clustermeta.CleanupSettings, name) { // no mirror without its retention
			s.note(subject, "%s is not copied, since pawl does not accept the value", s.settingText(name, value))
			delete(settings, name)
		} else if def.Inert && s.mode == dryRun {
			s.note(subject, "%s has no effect in pawl", name)
		}
	}
}

// settingChanges returns what turns a resource's overrides into the wanted ones, except where a user has set them.
func (s *settingSync) settingChanges(subject string, current []metadata.Config, wanted map[string]string, isLocal func(name string) bool) (changes []settingChange) {
	for _, c := range current {
		if _, ok := wanted[c.Name]; !ok && !isLocal(c.Name) {
			changes = append(changes, settingChange{Name: c.Name, Op: kmsg.IncrementalAlterConfigOpDelete})
		}
	}
	for _, name := range sortedKeys(wanted) {
		switch value := wanted[name]; {
		case slices.Contains(current, metadata.Config{Name: name, Value: value}):
		case isLocal(name):
			s.note(subject, "%s is not copied, since the setting was changed here", s.settingText(name, value))
		default:
			changes = append(changes, settingChange{Name: name, Op: kmsg.IncrementalAlterConfigOpSet, Value: &value})
		}
	}
	return changes
}

// alterSettings applies as many changes as the cluster accepts, and returns the first error.
func (s *settingSync) alterSettings(kind kmsg.ConfigResourceType, name string, changes []settingChange) (first error) {
	if len(changes) == 0 {
		return nil
	}
	if err := s.dest.AlterConfigs(kind, name, changes, s.mode == dryRun); !isRejected(err) || len(changes) == 1 {
		return err
	}
	for i := range changes {
		err := s.alterSettings(kind, name, changes[i:i+1])
		if kclient.Retriable(err) {
			return err
		}
		first = cmp.Or(first, err)
	}
	return first
}

// syncGroupSettings follows the settings of the listed groups, and of those that have only settings.
func (s *groupSync) syncGroupSettings(groups []*kclient.Group) error {
	// Group settings arrived in Kafka 4.0, together with this version of the API.
	if !s.source.isPawl() && s.source.MaxVersions[kmsg.ConsumerGroupHeartbeat] < 1 {
		return nil
	}
	names, err := s.source.ListResources(kmsg.ConfigResourceTypeGroupConfig)
	if err != nil && !isUnavailable(err) {
		return err
	}
	for _, g := range groups {
		if err != nil || !s.source.isPawl() && g.Type != kclient.Classic {
			names = append(names, g.ID)
		}
	}
	isCopy := func(group, name string) bool { return s.isCopy(&metadata.ConfigureGroup{Group: group, Name: name}) }
	for group := range s.image.ConfiguredGroups() {
		if slices.ContainsFunc(s.image.GroupConfigs(group), func(c metadata.Config) bool { return isCopy(group, c.Name) }) {
			names = append(names, group)
		}
	}
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(group string) bool { return !s.selectsGroup(group) })
	settings, err := s.source.settings(kmsg.ConfigResourceTypeGroupConfig, names)
	if err != nil {
		return err
	}
	for _, group := range names {
		subject, current, err := "group "+group, s.image.GroupConfigs(group), settings[group].err
		if err == nil {
			isLocal := func(name string) bool {
				return !isCopy(group, name) && slices.ContainsFunc(current, func(c metadata.Config) bool { return c.Name == name })
			}
			s.settings.dropUnsupported(subject, metadata.GroupConfigs(), settings[group].own)
			err = s.settings.alterSettings(kmsg.ConfigResourceTypeGroupConfig, group, s.settings.settingChanges(subject, current, settings[group].own, isLocal))
		}
		switch {
		case isDenied(err):
			s.block(subject, "missing permission DescribeConfigs: grant it on the source, or use --exclude-group")
		case isRejected(err):
			s.note(subject, "a setting is not copied: %v", err)
		case err != nil:
			return fmt.Errorf("%s: %w", subject, err)
		}
	}
	return nil
}
