package suites

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// configRules returns the known differences of the configuration APIs.
//
// Most rules come from two helpers. configEntryRules accepts a difference in how a setting is described,
// and configAlterRules a different error code when a setting is changed. Their first three arguments are
// the rule's name, Kafka's value and pawl's value. An empty value matches any, and d.Absent means that the
// broker does not list the element. The remaining arguments select the settings.
func configRules() []d.Rule {
	const accepted = "NONE"
	return slices.Concat(
		configEntryRules("pawl-settings", d.Absent, "", `^pawl\.`, ""),
		configEntryRules("unlisted-settings", "", d.Absent, kafkaOnlyKeysPattern, ""),
		configEntryRules("unlisted-settings", d.Absent, "", pawlOnlyKeysPattern, ""),
		configEntryRules("super-users", "", "", `^super\.users$`,
			".Value", ".IsSensitive", ".Documentation", ".ConfigType", ".ConfigSynonyms.Value"),
		configEntryRules("min-isr-source", "", "", `^min\.insync\.replicas$`,
			"", ".Source", ".ConfigSynonyms", ".ConfigSynonyms.Source"),
		configEntryRules("broker-defaults", "", "", differentValuePattern,
			".Value", ".Source", ".ConfigSynonyms", ".ConfigSynonyms.Value", ".ConfigSynonyms.Source", ".ConfigType"),
		configEntryRules("dynamic-settings", "", "", differentReadOnlyPattern, ".ReadOnly"),
		[]d.Rule{{Name: "dynamic-settings", Field: "IncrementalAlterConfigs.Resources.ErrorCode", Kafka: accepted, Pawl: "INVALID_REQUEST",
			When: isReadOnlyInPawl}},
		configEntryRules("one-logger", "", "", `^root$`, ".Value"),
		configEntryRules("one-logger", "", d.Absent, `^(org\.apache\.)?kafka\.[a-z.]*[A-Z]|^state\.change\.logger$`, ""),

		configAlterRules("small-segments", "", "", func(_ kmsg.ConfigResourceType, key, value string) bool {
			// These sizes are at least pawl's minimum and below Kafka's.
			n, _ := strconv.Atoi(strings.TrimSpace(value))
			return strings.HasSuffix(key, "segment.bytes") && n >= 14 && n < 1<<20
		}),
		configAlterRules("value-syntax", "", "", func(_ kmsg.ConfigResourceType, key, value string) bool {
			// These are the generated values that one broker accepts and the other rejects.
			switch {
			case strings.HasSuffix(key, ".ratio"):
				return value == "NaN" || value == "1.0000001"
			case strings.HasSuffix(key, ".throttled.replicas"):
				return value == "-1:1"
			}
			return key == "log.cleanup.policy" && value == "delete,delete"
		}),
		markRare(configAlterRules("zero-retention", "INVALID_REQUEST", accepted, func(kind kmsg.ConfigResourceType, key, value string) bool {
			return kind == configBroker && key == "log.retention.ms" && value == "0"
		})),
		markRare(configAlterRules("tiering-unknown-topic", "INVALID_CONFIG", "UNKNOWN_TOPIC_OR_PARTITION", func(_ kmsg.ConfigResourceType, key, _ string) bool {
			return key == "remote.storage.enable"
		})),
		markRare([]d.Rule{
			{Name: "other-broker", Field: "AlterConfigs.Resources.ErrorCode", Kafka: "INVALID_REQUEST", Pawl: "BROKER_ID_NOT_REGISTERED"},
			{Name: "other-broker", Field: "IncrementalAlterConfigs.Resources.ErrorCode", Kafka: "INVALID_REQUEST", Pawl: "BROKER_ID_NOT_REGISTERED"},
		}),
		markRare(configAlterRules("group-lists", "INVALID_CONFIG", "", func(kind kmsg.ConfigResourceType, key, _ string) bool {
			return kind == configGroup && key == "streams.rack.aware.assignment.tags"
		})),
		configAlterRules("unknown-broker-settings", accepted, "INVALID_REQUEST", func(kind kmsg.ConfigResourceType, key, _ string) bool {
			return kind == configBroker && key == "unknown"
		}),
		configAlterRules("client-metrics", "", "", func(kind kmsg.ConfigResourceType, _, _ string) bool { return kind == configMetrics }),
	)
}

// markRare marks rules that a full run need not trigger.
func markRare(rules []d.Rule) []d.Rule {
	for i := range rules {
		rules[i].Rare = true
	}
	return rules
}

// Patterns of keys whose descriptions differ.
const (
	// Only Kafka lists these keys.
	kafkaOnlyKeysPattern = `^(remote|sasl|ssl|metrics|kafka\.metrics|metadata|telemetry|listener\.name)\.` +
		`|^(config\.providers|connection\.failed\.authentication\.delay\.ms|security\..*` +
		`|.*\.policy\.class\.name|client\.quota\.callback\.class|principal\.builder\.class)$` +
		`|^group\.streams\.topology\.description\.plugin\.class$` +
		`|^(controller\.quorum\.auto\.join|transaction\.two\.phase\.commit|(group\.)?(consumer|share|streams)\.assignor\.offload)\.enable$`

	// Only pawl lists these keys.
	pawlOnlyKeysPattern = `^(allow\.everyone\.if\.no\.acl\.found|super\.users|producer\.id\.expiration\.check\.interval\.ms)$`

	// The values of these keys differ.
	differentValuePattern = `^(broker\.heartbeat\.interval\.ms|max\.connections|replica\.selector\.class|metric\.reporters` +
		`|group\.coordinator\.rebalance\.protocols|sasl\.enabled\.mechanisms` +
		`|follower\.fetch\.last\.tiered\.offset\.enable|remote\.log\.index\.file\.cache\.total\.size\.bytes` +
		`|listeners|listener\.security\.protocol\.map|log\.dirs?|controller\.quorum\.voters|node\.id|broker\.id|process\.roles` +
		`|controller\.quorum\.append\.linger\.ms|(group|share)\.coordinator\.append\.linger\.ms` +
		`|(group\.)?(consumer|share|streams)\.(assignment\.interval\.ms|assignor\.offload\.enable))$`

	// The ReadOnly flags of these keys differ.
	differentReadOnlyPattern = `^((ssl|sasl)\..*|listeners|listener\.security\.protocol\.map|num\.partitions|default\.replication\.factor)$`
)

var configReadOnlyMessage = regexp.MustCompile(
	`: ((ssl|sasl)\.\S+|listeners|listener\.security\.protocol\.map) cannot be updated dynamically(; write .*)?$`)

// isReadOnlyInPawl matches a change of a listener or security key that pawl rejects as not
// dynamic. It checks the message, so that a key unknown to pawl does not match.
func isReadOnlyInPawl(diff d.Difference) bool {
	message := diff.PawlResponse.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorMessage
	return message != nil && configReadOnlyMessage.MatchString(*message)
}

// resourceKey returns the string by which d.Difference.Keys identifies a resource.
func resourceKey(kind kmsg.ConfigResourceType, name string) string {
	return strings.TrimSpace(kind.String() + " " + name)
}

// configEntryRules returns rules for the config entries, in DescribeConfigs and CreateTopics responses,
// whose name matches the regular expression pattern. Each of fields is a path within the entry, such as
// ".Value". The empty path is the entry itself, which one broker may lack.
func configEntryRules(name, kafka, pawl, pattern string, fields ...string) (rules []d.Rule) {
	keys := regexp.MustCompile(pattern)
	for _, entries := range []string{"DescribeConfigs.Resources.Configs", "CreateTopics.Topics.Configs"} {
		for _, field := range fields {
			rules = append(rules, d.Rule{Name: name, Field: entries + field, Kafka: kafka, Pawl: pawl, When: func(diff d.Difference) bool {
				// Keys[0] identifies the resource or topic, and Keys[1] is the config's name.
				return keys.MatchString(diff.Keys[1])
			}})
		}
	}
	return rules
}

// configAlterRules returns rules that accept a different error code for a resource of an AlterConfigs or
// IncrementalAlterConfigs request, if matches returns true for one of that resource's changes.
func configAlterRules(name, kafka, pawl string, matches changePredicate) (rules []d.Rule) {
	for _, api := range []string{"AlterConfigs", "IncrementalAlterConfigs"} {
		// A request with ValidateOnly changes nothing, so the sequence can continue. Without it the
		// brokers' states diverge. Each case therefore has its own rule.
		for _, applied := range []bool{true, false} {
			when := func(diff d.Difference) bool {
				resources, validateOnly := configResourcesOf(diff.Request)
				return applied != validateOnly && anyChangeMatches(resources, diff, matches)
			}
			rules = append(rules, d.Rule{Name: name, Field: api + ".Resources.ErrorCode", Kafka: kafka, Pawl: pawl, Diverges: applied,
				When: when})
		}
	}
	return rules
}

// A changePredicate selects changes of a setting.
type changePredicate func(kind kmsg.ConfigResourceType, key, value string) bool

// anyChangeMatches reports whether matches selects a change of the resource that diff is about.
func anyChangeMatches(resources []configResource, diff d.Difference, matches changePredicate) bool {
	for _, r := range resources {
		if diff.Keys[0] != resourceKey(r.ResourceType, r.ResourceName) {
			continue
		}
		for _, c := range r.Configs {
			if c.Value != nil && matches(r.ResourceType, c.Name, *c.Value) {
				return true
			}
		}
	}
	return false
}

// configResourcesOf returns the resources of an AlterConfigs or IncrementalAlterConfigs request, in the
// form of the latter.
func configResourcesOf(req kmsg.Request) (resources []configResource, validateOnly bool) {
	if incremental, ok := req.(*kmsg.IncrementalAlterConfigsRequest); ok {
		return incremental.Resources, incremental.ValidateOnly
	}
	legacy := req.(*kmsg.AlterConfigsRequest)
	for _, r := range legacy.Resources {
		resource := configResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		for _, c := range r.Configs {
			resource.Configs = append(resource.Configs, configChange{Name: c.Name, Value: c.Value})
		}
		resources = append(resources, resource)
	}
	return resources, legacy.ValidateOnly
}
