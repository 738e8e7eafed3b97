package metadata

import (
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata/setting"
)

// omissions lists what the row of a topic setting lacks, or contradicts.
func omissions(d *ConfigDef) (found []string) {
	if d.Inert || d.Unsupported {
		return nil
	}
	report := func(wrong bool, text string) {
		if wrong {
			found = append(found, text)
		}
	}
	traits, inherits := d.Traits, d.Inherits != nil
	report(traits.Copy == 0, "Traits.Copy: say whether restores and cluster links preserve the value")
	report(traits.DeadLetters == 0, "Traits.DeadLetters: say how it limits dead letters, or give setting.NoLimit")
	report(traits.Risks == nil, "Traits.Risks: list the changes that delete, lose or reject records, or give setting.NoRisks")
	report(inherits && d.agreement.sharing == 0, "agreement: say whether the nodes share its broker default, or give perNode")
	report(!inherits && d.agreement.sharing != 0, "Inherits: an agreement needs a broker default")
	report(!inherits && traits.Copy >= setting.CopyInherited, "Inherits: without a broker default, give setting.CopyOverride")
	for _, source := range d.Inherits {
		_, ok := findConfig(brokerConfigs, source.Name)
		report(!ok, "Inherits: add the broker default to config_broker_table.go")
	}
	limitsBytes := traits.DeadLetters == setting.LimitsBatchBytes || traits.DeadLetters == setting.LimitsPayloadBytes
	report(limitsBytes && d.Type != IntConfig, "Type: a limit in bytes is an IntConfig")
	for _, risk := range traits.Risks {
		report(risk.Harm == 0, "Harm: each risk needs one")
		report(risk.When == nil, "When: each risk needs one")
		report(risk.Text == "", "Text: each risk needs one")
		report(risk.Harm == setting.Rejects && traits.DeadLetters == setting.NoLimit, "Traits.DeadLetters: a setting that rejects writes limits dead letters too")
	}
	return found
}

func TestEveryTopicSettingIsClassified(t *testing.T) {
	for _, d := range topicConfigs {
		for _, text := range omissions(d) {
			t.Errorf("%s in config_topic.go: %s", d.Name, text)
		}
	}
}

func TestEveryTopicSettingThatLimitsBatchesIsTyped(t *testing.T) {
	limits := []setting.DeadLetters{setting.LimitsBatchBytes, setting.LimitsPayloadBytes, setting.LimitsContent}
	for _, d := range topicConfigs {
		if !slices.Contains(limits, d.Traits.DeadLetters) {
			continue
		}
		hasEffect := func(value string) bool {
			return d.Validate(value) == nil && TypedTopicConfig([]Config{{Name: d.Name, Value: value}}, BrokerConfig{}) != TypedTopicConfig(nil, BrokerConfig{})
		}
		if !slices.ContainsFunc([]string{"1000", "true", "false"}, hasEffect) {
			t.Errorf("%s has no effect: fill its field in TypedTopicConfig", d.Name)
		}
	}
}

func TestEachOmissionIsNamed(t *testing.T) {
	var got []string
	for _, text := range omissions(&ConfigDef{Name: "pawl.new", Inherits: inheritsFrom("pawl.new")}) {
		field, _, _ := strings.Cut(text, ":")
		got = append(got, field)
	}
	if want := []string{"Traits.Copy", "Traits.DeadLetters", "Traits.Risks", "agreement", "Inherits"}; !slices.Equal(got, want) {
		t.Errorf("a new row lacks %q, want %q", got, want)
	}
}

// Nodes of different releases must resolve a default alike. TestEachDifferingDefaultIsReported checks the safer values.
func TestReleasedDefaultsKeepTheirAgreement(t *testing.T) {
	type row struct {
		name, inheritor string
		unusedBy        Role
		sharing         sharing
	}
	want := []row{
		{"allow.everyone.if.no.acl.found", "", "", notShared},
		{"authorizer.class.name", "", "", notShared},
		{"default.replication.factor", "", "", shared},
		{"delete.topic.enable", "", BrokerRole, notShared},
		{"group.share.delivery.count.limit", "", ControllerRole, notShared},
		{"log.cleaner.delete.retention.ms", "delete.retention.ms", ControllerRole, sharedRetained},
		{"log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms", ControllerRole, sharedRetained},
		{"log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms", ControllerRole, sharedRetained},
		{"log.cleanup.policy", "cleanup.policy", ControllerRole, sharedRetained},
		{"log.flush.interval.messages", "flush.messages", ControllerRole, shared},
		{"log.flush.interval.ms", "flush.ms", ControllerRole, shared},
		{"log.local.retention.bytes", "local.retention.bytes", ControllerRole, shared},
		{"log.local.retention.ms", "local.retention.ms", ControllerRole, shared},
		{"log.retention.bytes", "retention.bytes", ControllerRole, sharedRetained},
		{"log.retention.ms", "retention.ms", ControllerRole, sharedRetained},
		{"message.max.bytes", "max.message.bytes", ControllerRole, notShared},
		{"min.insync.replicas", "min.insync.replicas", "", shared},
		{"num.partitions", "", "", shared},
		{"offsets.retention.minutes", "", ControllerRole, sharedRetained},
		{"pawl.commit", "pawl.commit", ControllerRole, shared},
		{"pawl.dead.letters.enable", "", ControllerRole, shared},
		{"pawl.flush", "pawl.flush", ControllerRole, shared},
		{"pawl.topic.policy.max.partitions", "", "", shared},
		{"pawl.topic.policy.min.insync.replicas", "", "", shared},
		{"pawl.topic.policy.min.replication.factor", "", "", shared},
		{"pawl.trash.retention.ms", "", "", shared},
		{"producer.id.expiration.ms", "", ControllerRole, notShared},
		{"super.users", "", "", notShared},
		{"transactional.id.expiration.ms", "", ControllerRole, notShared},
		{"unclean.leader.election.enable", "unclean.leader.election.enable", BrokerRole, shared},
	}
	var got []row
	for _, d := range dataDefaults {
		got = append(got, row{d.name, d.inheritor, d.unusedBy, d.sharing})
	}
	if !slices.Equal(got, want) {
		t.Errorf("the reported defaults are\n%v, want\n%v", got, want)
	}
}
