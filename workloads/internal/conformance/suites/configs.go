package suites

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/internal/conformance/differential"
)

// These suites describe and alter the configuration of topics, groups and brokers with boundary
// values.

func init() {
	register(d.Suite{Name: "configs", Weight: 11, Run: configTopicsAndGroups, Rules: configRules(), Fields: map[string]d.Field{
		"DescribeConfigs.Resources.Configs.ConfigSynonyms": {Ordered: true},
		// Compare only whether there is documentation, not its text.
		"DescribeConfigs.Resources.Configs.Documentation": {Convert: func(text any) any {
			return text.(*string) != nil && *text.(*string) != ""
		}},
	}})
	register(d.Suite{Name: "broker-configs", Weight: 1, Serial: true, Run: configBrokers})
	register(d.Suite{Name: "dynamic-configs", Weight: 1, Run: configDynamicKeys})
}

const (
	configTopic   = kmsg.ConfigResourceTypeTopic
	configBroker  = kmsg.ConfigResourceTypeBroker
	configLogger  = kmsg.ConfigResourceTypeBrokerLogger
	configGroup   = kmsg.ConfigResourceTypeGroupConfig
	configMetrics = kmsg.ConfigResourceTypeClientMetrics
)

type (
	configResource = kmsg.IncrementalAlterConfigsRequestResource
	configChange   = kmsg.IncrementalAlterConfigsRequestResourceConfig
	configKey      = kmsg.DescribeConfigsResponseResourceConfig
)

// configValues has the bounds of Kafka's validators, their neighbors, and unusual spellings.
var configValues = map[kmsg.ConfigType][]string{
	kmsg.ConfigTypeBoolean: {"true", "false", "TRUE", " False ", "1"},
	kmsg.ConfigTypeInt: {"-131073", "-131072", "-2", "-1", "0", "1", "3", "4", "9", "10", "13", "14", "17", "18", "22", "23", " +07 ", "1.0",
		"4999", "5000", "15000", "15001", "44999", "45000", "60000", "60001", "1048575", "1048576", "2147483639", "2147483640", "2147483647", "2147483648"},
	kmsg.ConfigTypeLong:   {"-9223372036854775808", "-3", "-2", "-1", "0", "1", " +07 ", "1e3", "86400000", "9223372036854775807", "9223372036854775808"},
	kmsg.ConfigTypeDouble: {"-0.1", "0", "1", "1.1", "0.25", "1.0E-4", "+.5d", "1e-3", "NaN", "1.0000001"},
	kmsg.ConfigTypeString: {"producer", "gzip", "uncompressed", "none", "ZSTD", "CreateTime", " LogAppendTime", "createtime"},
	kmsg.ConfigTypeList:   {"delete", "compact", "compact , delete", "delete,delete", "delete,", "*", "0:1", "0:1,1:1", "0:1,*", "-1:1", "0"},
}

// configKeys describes a resource and returns Kafka's config entries: those named in only, or all of them
// if only is empty.
func configKeys(s *d.Sequence, kind kmsg.ConfigResourceType, name string, only ...string) []configKey {
	req := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name, ConfigNames: only}}}
	return s.Send(req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs
}

// configChanges returns random changes of some of the keys. The operations are 0 set, 1 delete, 2
// append and 3 subtract.
func configChanges(s *d.Sequence, keys []configKey) []configChange {
	return d.Repeat(s, d.Mostly(s, 1, 0), d.Mostly(s, 1, 3), func() configChange {
		key := d.Pick(s, keys...)
		value := d.Mostly(s, new(d.Pick(s, configValues[key.ConfigType]...)), key.Value, key.Value, nil, new(""), new("x"))
		op := d.Mostly[kmsg.IncrementalAlterConfigOp](s, 0, 1, 1, 2, 3)
		if key.ConfigType == kmsg.ConfigTypeList {
			op = d.Pick[kmsg.IncrementalAlterConfigOp](s, 0, 0, 1, 2, 3)
		}
		return configChange{Name: d.Mostly(s, key.Name, key.Name, "unknown"), Op: op, Value: value}
	})
}

// configAlter sends changes with IncrementalAlterConfigs or, without their operations, AlterConfigs.
func configAlter(s *d.Sequence, incremental, validateOnly bool, resources ...configResource) {
	if incremental {
		req := d.New[kmsg.IncrementalAlterConfigsRequest](s)
		req.Resources, req.ValidateOnly = resources, validateOnly
		s.Send(req)
		return
	}
	req := d.New[kmsg.AlterConfigsRequest](s)
	req.ValidateOnly = validateOnly
	for _, r := range resources {
		resource := kmsg.AlterConfigsRequestResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		for _, c := range r.Configs {
			resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: c.Name, Value: c.Value})
		}
		// Kafka never responds to an AlterConfigs that repeats a resource.
		if !slices.ContainsFunc(req.Resources, func(o kmsg.AlterConfigsRequestResource) bool {
			return o.ResourceType == r.ResourceType && o.ResourceName == r.ResourceName
		}) {
			req.Resources = append(req.Resources, resource)
		}
	}
	s.Send(req)
}

// configDescribe describes the changed keys of resources, or sometimes all keys.
func configDescribe(s *d.Sequence, resources ...configResource) {
	req := d.New[kmsg.DescribeConfigsRequest](s)
	req.IncludeSynonyms, req.IncludeDocumentation = s.Chance(70), s.Chance(10)
	for _, r := range resources {
		resource := kmsg.DescribeConfigsRequestResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		for _, c := range r.Configs {
			resource.ConfigNames = append(resource.ConfigNames, c.Name)
		}
		resource.ConfigNames = d.Mostly(s, resource.ConfigNames, nil, []string{})
		req.Resources = append(req.Resources, resource)
	}
	s.Send(req)
}

// configTopicsAndGroups alters a topic, a group and a client metrics subscription, and describes them after
// each change.
func configTopicsAndGroups(s *d.Sequence) {
	topic, group := s.CreateTopic("t", 1).Name, s.Name("g")
	topicKeys, groupKeys := configKeys(s, configTopic, topic), configKeys(s, configGroup, group)
	consumerKeys := slices.DeleteFunc(slices.Clone(groupKeys), func(k configKey) bool { return configOfOtherGroupTypes(k.Name) })
	metricsKeys := configKeys(s, configMetrics, s.Name("m"), "interval.ms")
	s.Cleanup(func() {
		// An AlterConfigs without entries deletes all of a resource's settings.
		s.SendUncompared(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: configGroup, ResourceName: group}, {ResourceType: configMetrics, ResourceName: s.Name("m")},
		}})
	})
	resource := func() configResource {
		switch n := s.IntN(100); {
		case n < 78:
			return configResource{ResourceType: configTopic, ResourceName: d.Mostly(s, topic, "", s.Name("missing"), s.Name("a/b")), Configs: configChanges(s, topicKeys)}
		case n < 96:
			name, changes := d.Mostly(s, group, ""), configChanges(s, d.Mostly(s, consumerKeys, groupKeys))
			for i, c := range changes {
				if c.Value != nil { // after a padded number, Kafka no longer lists the group
					changes[i].Value = new(strings.TrimSpace(*c.Value))
				}
			}
			return configResource{ResourceType: configGroup, ResourceName: name, Configs: changes}
		case n < 98:
			return configResource{ResourceType: configMetrics, ResourceName: d.Mostly(s, s.Name("m"), ""), Configs: configChanges(s, metricsKeys)}
		}
		// None of these resource types has a configuration.
		return configResource{ResourceType: d.Pick[kmsg.ConfigResourceType](s, 0, 1, 64), ResourceName: s.Name("t")}
	}
	for range 60 {
		resources := d.Repeat(s, d.Mostly(s, 1, 0), d.Mostly(s, 1, 2), resource)
		configAlter(s, s.Chance(75), s.Chance(40), resources...)
		configDescribe(s, resources...)
		if s.Chance(15) {
			req := d.New[kmsg.ListConfigResourcesRequest](s)
			// The valid types are topic (2), broker (4), broker logger (8), client metrics (16) and group
			// (32).
			req.ResourceTypes = d.Repeat(s, 0, 3, func() int8 { return d.Mostly(s, d.Pick[int8](s, 2, 4, 8, 16, 32), 0, 1, -1) })
			s.Send(req)
		}
	}
}

// configBrokers sends boundary values of broker settings with ValidateOnly. It really applies only
// values that cannot affect other suites.
func configBrokers(s *d.Sequence) {
	self, topic := strconv.Itoa(nodeID), s.CreateTopic("t", 1).Name
	keys := configKeys(s, configBroker, self, "node.id", "log.retention.hours", "compression.type", "compression.zstd.level", "log.cleanup.policy",
		"log.cleaner.backoff.ms", "log.cleaner.delete.retention.ms", "log.flush.interval.messages", "log.index.size.max.bytes", "log.message.timestamp.type",
		"log.preallocate", "log.retention.bytes", "log.retention.ms", "log.segment.bytes", "max.connections", "message.max.bytes")
	// Each pair is a broker setting and the topic setting for which it is the default.
	harmless := [][2]string{{"log.retention.ms", "retention.ms"}, {"log.roll.ms", "segment.ms"}, {"message.max.bytes", "max.message.bytes"}, {"log.flush.interval.ms", "flush.ms"}}
	s.Cleanup(func() {
		var deletions []configChange
		for _, names := range harmless {
			deletions = append(deletions, configChange{Name: names[0], Op: kmsg.IncrementalAlterConfigOpDelete})
		}
		s.SendUncompared(&kmsg.IncrementalAlterConfigsRequest{Resources: []configResource{
			{ResourceType: configBroker, Configs: deletions}, {ResourceType: configBroker, ResourceName: self, Configs: deletions},
		}})
	})
	for range 20 {
		// Validate boundary values. The empty name stands for the cluster-wide defaults, which are only
		// altered incrementally: AlterConfigs would replace them all, and Kafka keeps min.insync.replicas
		// there.
		name := d.Mostly(s, d.Pick(s, self, ""), "2", "-1", "x")
		configAlter(s, name == "" || s.Chance(70), true, configResource{ResourceType: configBroker, ResourceName: name, Configs: configChanges(s, keys)})

		// Set (0) or delete (1) a harmless setting, and describe it together with the topic setting that
		// inherits it. The value is too large to have an effect.
		names := d.Pick(s, harmless...)
		change := configChange{Name: names[0], Op: d.Pick[kmsg.IncrementalAlterConfigOp](s, 0, 0, 1), Value: new(strconv.Itoa(1e9 + s.IntN(10)))}
		changed := configResource{ResourceType: configBroker, ResourceName: d.Pick(s, self, ""), Configs: []configChange{change}}
		configAlter(s, changed.ResourceName == "" || s.Chance(70), false, changed)
		changed.ResourceName = name
		configDescribe(s, changed, configResource{ResourceType: configTopic, ResourceName: topic, Configs: []configChange{{Name: names[1]}}})

		// Validate a change of a log level.
		level := configChange{Name: d.Mostly(s, "root", "unknown"), Op: d.Mostly[kmsg.IncrementalAlterConfigOp](s, 0, 1, 2, 3, 4),
			Value: d.Mostly(s, new(d.Pick(s, "TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL")), new("info"), new("OFF"), nil)}
		logger := configResource{ResourceType: configLogger, ResourceName: d.Mostly(s, self, "", "2"), Configs: []configChange{level}}
		configAlter(s, s.Chance(90), true, logger)
		configDescribe(s, logger)
	}
}

// configDynamicKeys validates each key that Kafka can change, at its current value.
func configDynamicKeys(s *d.Sequence) {
	self := strconv.Itoa(nodeID)
	for _, key := range configKeys(s, configBroker, self) {
		if key.ReadOnly || key.Value == nil {
			continue
		}
		changes := []configChange{{Name: key.Name, Value: key.Value}}
		configAlter(s, true, true, configResource{ResourceType: configBroker, ResourceName: d.Pick(s, self, self, ""), Configs: changes})
	}
}
