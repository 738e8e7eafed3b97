package backup

// This file deals with a cluster whose defaults differ from those of the backup. Its own topics must not change, and the
// restored ones must behave as they did, unless the plan says otherwise.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/advice"
)

// inheritedBy returns the defaults that applied to a topic, as far as the backup records them.
func (m *Manifest) inheritedBy(t *Topic) Settings {
	inherited := Settings{}
	maps.Copy(inherited, m.TopicDefaults)
	maps.Copy(inherited, t.Inherited)
	return inherited
}

// brokerSettingsPlan divides the cluster-wide settings of a backup that the cluster lacks.
type brokerSettingsPlan struct {
	added, skipped Settings
	otherTopic     string   // the reason for skipped
	rejections     []string // a warning for each setting that the cluster does not accept
}

// planBrokerSettings sets r.brokerSettings. A cluster gets none if they would apply to other topics, even in the trash, or
// to one that is already open to producers.
func (r *restoration) planBrokerSettings() error {
	if !r.options.isWhole() || len(r.manifest.Settings) == 0 {
		return nil
	}
	existing, err := r.client.describeSettings(kmsg.ConfigResourceTypeBroker, []string{""})
	if err != nil {
		return err
	}
	lacking := maps.Clone(r.manifest.Settings)
	for _, name := range existing[""].own.names() {
		delete(lacking, name)
	}
	unfinished := map[string]bool{}
	for _, t := range r.topics {
		unfinished[t.Name] = t.State != TopicRestored
	}
	topics, err := r.client.admin().ListResources(kmsg.ConfigResourceTypeTopic)
	if topics = slices.DeleteFunc(topics, func(name string) bool { return unfinished[name] }); err == nil {
		topics, err = r.client.appendTrashed(topics)
	}
	if i := slices.IndexFunc(topics, func(name string) bool { return !metadata.IsInternal(name) }); i >= 0 {
		r.brokerSettings = brokerSettingsPlan{skipped: lacking, otherTopic: topics[i]}
	} else {
		r.brokerSettings = brokerSettingsPlan{added: lacking}
		r.dropRejectedSettings()
	}
	return err
}

// dropRejectedSettings takes the settings out of the plan for which the cluster would reject all of them. It leaves other
// errors to the restore, so that a dry run needs no permission to alter settings.
func (r *restoration) dropRejectedSettings() {
	plan := &r.brokerSettings
	_, settings := clustermeta.SplitPolicies(plan.added)
	var changes []settingChange
	for _, name := range settings.names() {
		changes = append(changes, setSetting(name, string(settings[name])))
	}
	validate := func(changes ...settingChange) error {
		const validateOnly = true
		return r.client.admin().AlterConfigs(kmsg.ConfigResourceTypeBroker, "", changes, validateOnly)
	}
	if len(changes) == 0 || !isRejectedSetting(validate(changes...)) {
		return
	}
	for _, c := range changes {
		if err := validate(c); isRejectedSetting(err) {
			delete(plan.added, c.Name)
			plan.rejections = append(plan.rejections, fmt.Sprintf("the cluster-wide setting %s=%s is not restored: %v", c.Name, *c.Value, err))
		}
	}
}

func (r *restoration) restoreBrokerSettings(*topology) error {
	if len(r.brokerSettings.added) == 0 {
		return nil
	}
	// A topic may have been created while the plan awaited its confirmation.
	if err := r.planBrokerSettings(); err != nil {
		return err
	}
	if len(r.brokerSettings.skipped) > 0 {
		return fmt.Errorf("topic %s has been created since the plan was made", r.brokerSettings.otherTopic)
	}
	_, settings := clustermeta.SplitPolicies(r.brokerSettings.added)
	return r.addSettings(kmsg.ConfigResourceTypeBroker, "", settings, "the brokers")
}

func (r *restoration) restorePolicies(*topology) error {
	policies, _ := clustermeta.SplitPolicies(r.brokerSettings.added)
	return r.addSettings(kmsg.ConfigResourceTypeBroker, "", policies, "the topic policies")
}

// defaultsWarnings names the cluster-wide settings that are left out, and the topic settings that will have other values.
func (r *restoration) defaultsWarnings() (warnings []string) {
	warnings = slices.Clone(r.brokerSettings.rejections)
	if p := r.brokerSettings; len(p.skipped) > 0 {
		var list []string
		for _, name := range p.skipped.names() {
			list = append(list, name+"="+string(p.skipped[name]))
		}
		warnings = append(warnings, fmt.Sprintf("these cluster-wide settings are not restored, because they would apply to existing topics such as %s: %s",
			p.otherTopic, strings.Join(list, ", ")))
	}
	missing := r.topicsIn(TopicMissing)
	if len(missing) > 0 && r.manifest.TopicDefaults == nil {
		warnings = append(warnings, "the backup is from an earlier release, which recorded only the defaults of cleanup.policy and retention; "+
			"for other settings, such as max.message.bytes, the topics follow this cluster's defaults")
	}
	for _, t := range missing {
		warnings = append(warnings, t.lowered...)
	}
	isAdded := func(s metadata.Synonym) bool { return r.brokerSettings.added[s.Name] != "" }
	for _, name := range r.manifest.TopicDefaults.names() {
		changed := slices.DeleteFunc(slices.Clone(missing), func(t *TopicPlan) bool { return t.otherDefaults[name] == "" })
		if len(changed) > 0 && !slices.ContainsFunc(clustermeta.BrokerDefaults(name), isAdded) {
			warnings = append(warnings, advice.Sprintf("%s changes from %s to this cluster's default of %s in %d of the topics, such as %s; to keep it, add `--set %[1]s=%[2]s`",
				name, r.manifest.TopicDefaults[name], changed[0].otherDefaults[name], len(changed), changed[0].Name))
		}
	}
	return warnings
}
