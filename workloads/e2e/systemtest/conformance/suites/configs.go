package suites

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// These suites describe and alter the configuration of topics, groups and brokers with boundary values. s.Send sends a
// request to both Kafka and pawl, and compares the responses. To validate a change is to send it with ValidateOnly.
// d.Mostly returns its first value nine times in ten, and otherwise one of the others.

func init() {
	register(d.Suite{Name: "configs", Weight: 11, Run: alterTopicAndGroupConfigs, Rules: configRules(), Fields: map[string]d.Field{
		"DescribeConfigs.Resources.Configs.ConfigSynonyms": {Ordered: true},
		// Compare only whether there is documentation, not its text.
		"DescribeConfigs.Resources.Configs.Documentation": {Convert: func(text any) any {
			return text.(*string) != nil && *text.(*string) != ""
		}},
	}})
	register(d.Suite{Name: "broker-configs", Weight: 1, Serial: true, Run: alterBrokerConfigs})
	register(d.Suite{Name: "dynamic-configs", Weight: 1, Run: validateDynamicConfigs})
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
	configEntry    = kmsg.DescribeConfigsResponseResourceConfig
)

// The operations of IncrementalAlterConfigs.
const (
	opSet      = kmsg.IncrementalAlterConfigOpSet
	opDelete   = kmsg.IncrementalAlterConfigOpDelete
	opAppend   = kmsg.IncrementalAlterConfigOpAppend
	opSubtract = kmsg.IncrementalAlterConfigOpSubtract
	opInvalid  = opSubtract + 1
)

// boundaryValues has the bounds of Kafka's validators, their neighbors, and unusual spellings.
var boundaryValues = map[kmsg.ConfigType][]string{
	kmsg.ConfigTypeBoolean: {"true", "false", "TRUE", " False ", "1"},
	kmsg.ConfigTypeInt: {"-131073", "-131072", "-2", "-1", "0", "1", "3", "4", "9", "10", "13", "14", "17", "18", "22", "23", " +07 ", "1.0",
		"4999", "5000", "15000", "15001", "44999", "45000", "60000", "60001", "1048575", "1048576",
		"2147483639", "2147483640", "2147483647", "2147483648"},
	kmsg.ConfigTypeLong: {"-9223372036854775808", "-3", "-2", "-1", "0", "1", " +07 ", "1e3",
		"86400000", "9223372036854775807", "9223372036854775808"},
	kmsg.ConfigTypeDouble: {"-0.1", "0", "1", "1.1", "0.25", "1.0E-4", "+.5d", "1e-3", "NaN", "1.0000001"},
	kmsg.ConfigTypeString: {"producer", "gzip", "uncompressed", "none", "ZSTD", "CreateTime", " LogAppendTime", "createtime"},
	kmsg.ConfigTypeList:   {"delete", "compact", "compact , delete", "delete,delete", "delete,", "*", "0:1", "0:1,1:1", "0:1,*", "-1:1", "0"},
}

// describeConfigEntries describes a resource and returns Kafka's config entries: those named in only, or all of them
// if only is empty.
func describeConfigEntries(s *d.Sequence, kind kmsg.ConfigResourceType, name string, only ...string) []configEntry {
	req := &kmsg.DescribeConfigsRequest{
		Version:   4,
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name, ConfigNames: only}},
	}
	return s.Send(req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs
}

// randomConfigChanges returns random changes of some of the keys.
func randomConfigChanges(s *d.Sequence, keys []configEntry) []configChange {
	return d.RandomSlice(s, d.Mostly(s, 1, 0), d.Mostly(s, 1, 3), func() configChange {
		key := d.Pick(s, keys...)
		value := d.Mostly(s, new(d.Pick(s, boundaryValues[key.ConfigType]...)), key.Value, key.Value, nil, new(""), new("x"))
		op := d.Mostly(s, opSet, opDelete, opDelete, opAppend, opSubtract)
		if key.ConfigType == kmsg.ConfigTypeList {
			op = d.Pick(s, opSet, opSet, opDelete, opAppend, opSubtract)
		}
		return configChange{Name: d.Mostly(s, key.Name, key.Name, "unknown"), Op: op, Value: value}
	})
}

// alterConfigs sends changes with IncrementalAlterConfigs or, without their operations, AlterConfigs.
func alterConfigs(s *d.Sequence, incremental, validateOnly bool, resources ...configResource) {
	if incremental {
		req := d.New[kmsg.IncrementalAlterConfigsRequest](s)
		req.Resources = resources
		req.ValidateOnly = validateOnly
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
		isDuplicate := slices.ContainsFunc(req.Resources, func(other kmsg.AlterConfigsRequestResource) bool {
			return other.ResourceType == r.ResourceType && other.ResourceName == r.ResourceName
		})
		if !isDuplicate {
			req.Resources = append(req.Resources, resource)
		}
	}
	s.Send(req)
}

// describeConfigs describes the changed keys of resources, or sometimes all keys.
func describeConfigs(s *d.Sequence, resources ...configResource) {
	req := d.New[kmsg.DescribeConfigsRequest](s)
	req.IncludeSynonyms = s.Chance(70)
	req.IncludeDocumentation = s.Chance(10)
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

// alterTopicAndGroupConfigs alters a topic, a group and a client metrics subscription, and describes them after
// each change.
func alterTopicAndGroupConfigs(s *d.Sequence) {
	topic, group := s.CreateTopic("t", 1).Name, s.Name("g")
	topicKeys := describeConfigEntries(s, configTopic, topic)
	groupKeys := describeConfigEntries(s, configGroup, group)
	metricsKeys := describeConfigEntries(s, configMetrics, s.Name("m"), "interval.ms")
	s.Cleanup(func() {
		// An AlterConfigs without entries deletes all of a resource's settings.
		s.SendUncompared(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: configGroup, ResourceName: group}, {ResourceType: configMetrics, ResourceName: s.Name("m")},
		}})
	})
	randomResource := func() configResource {
		roll := s.IntN(100)
		switch {
		case roll < 78:
			return configResource{
				ResourceType: configTopic,
				ResourceName: d.Mostly(s, topic, "", s.Name("missing"), s.Name("a/b")),
				Configs:      randomConfigChanges(s, topicKeys),
			}
		case roll < 96:
			name := d.Mostly(s, group, "")
			changes := randomConfigChanges(s, groupKeys)
			for i, c := range changes {
				if c.Value != nil { // after a padded number, Kafka no longer lists the group
					changes[i].Value = new(strings.TrimSpace(*c.Value))
				}
			}
			return configResource{ResourceType: configGroup, ResourceName: name, Configs: changes}
		case roll < 98:
			return configResource{
				ResourceType: configMetrics,
				ResourceName: d.Mostly(s, s.Name("m"), ""),
				Configs:      randomConfigChanges(s, metricsKeys),
			}
		}
		// None of these resource types has a configuration.
		return configResource{ResourceType: d.Pick[kmsg.ConfigResourceType](s, 0, 1, 64), ResourceName: s.Name("t")}
	}
	for range 60 {
		resources := d.RandomSlice(s, d.Mostly(s, 1, 0), d.Mostly(s, 1, 2), randomResource)
		incremental := s.Chance(75)
		validateOnly := s.Chance(40)
		alterConfigs(s, incremental, validateOnly, resources...)
		describeConfigs(s, resources...)
		if s.Chance(15) {
			req := d.New[kmsg.ListConfigResourcesRequest](s)
			// The valid types are topic (2), broker (4), broker logger (8), client metrics (16) and group
			// (32).
			req.ResourceTypes = d.RandomSlice(s, 0, 3, func() int8 { return d.Mostly(s, d.Pick[int8](s, 2, 4, 8, 16, 32), 0, 1, -1) })
			s.Send(req)
		}
	}
}

// alterBrokerConfigs sends boundary values of broker settings with ValidateOnly. It really applies only
// values that cannot affect other suites.
func alterBrokerConfigs(s *d.Sequence) {
	const validateOnly, apply = true, false // the values of a request's ValidateOnly
	self := strconv.Itoa(nodeID)
	topic := s.CreateTopic("t", 1).Name
	keys := describeConfigEntries(s, configBroker, self,
		"node.id", "log.retention.hours", "compression.type", "compression.zstd.level", "log.cleanup.policy",
		"log.cleaner.backoff.ms", "log.cleaner.delete.retention.ms", "log.flush.interval.messages", "log.index.size.max.bytes",
		"log.message.timestamp.type", "log.preallocate", "log.retention.bytes", "log.retention.ms", "log.segment.bytes",
		"max.connections", "message.max.bytes")
	// Each broker setting is the default of the topic setting beside it.
	harmless := []struct{ brokerKey, topicKey string }{
		{"log.retention.ms", "retention.ms"},
		{"log.roll.ms", "segment.ms"},
		{"message.max.bytes", "max.message.bytes"},
		{"log.flush.interval.ms", "flush.ms"},
	}
	s.Cleanup(func() {
		var deletions []configChange
		for _, setting := range harmless {
			deletions = append(deletions, configChange{Name: setting.brokerKey, Op: opDelete})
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
		incremental := name == "" || s.Chance(70)
		alterConfigs(s, incremental, validateOnly, configResource{
			ResourceType: configBroker,
			ResourceName: name,
			Configs:      randomConfigChanges(s, keys),
		})

		// Set or delete a harmless setting, and describe it together with the topic setting that
		// inherits it. The value is too large to have an effect.
		setting := d.Pick(s, harmless...)
		change := configChange{Name: setting.brokerKey, Op: d.Pick(s, opSet, opSet, opDelete), Value: new(strconv.Itoa(1e9 + s.IntN(10)))}
		changed := configResource{ResourceType: configBroker, ResourceName: d.Pick(s, self, ""), Configs: []configChange{change}}
		incremental = changed.ResourceName == "" || s.Chance(70)
		alterConfigs(s, incremental, apply, changed)
		changed.ResourceName = name // describe it under the first name, which may be invalid
		describeConfigs(s, changed, configResource{
			ResourceType: configTopic,
			ResourceName: topic,
			Configs:      []configChange{{Name: setting.topicKey}},
		})

		validateLogLevel(s, self)
	}
}

// validateLogLevel validates a change of a log level, usually on the broker self, and describes the logger.
func validateLogLevel(s *d.Sequence, self string) {
	const validateOnly = true
	level := configChange{
		Name:  d.Mostly(s, "root", "unknown"),
		Op:    d.Mostly(s, opSet, opDelete, opAppend, opSubtract, opInvalid),
		Value: d.Mostly(s, new(d.Pick(s, "TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL")), new("info"), new("OFF"), nil),
	}
	logger := configResource{ResourceType: configLogger, ResourceName: d.Mostly(s, self, "", "2"), Configs: []configChange{level}}
	incremental := s.Chance(90)
	alterConfigs(s, incremental, validateOnly, logger)
	describeConfigs(s, logger)
}

// validateDynamicConfigs validates each key that Kafka can change, at its current value.
func validateDynamicConfigs(s *d.Sequence) {
	const incremental, validateOnly = true, true
	self := strconv.Itoa(nodeID)
	for _, key := range describeConfigEntries(s, configBroker, self) {
		if key.ReadOnly || key.Value == nil {
			continue
		}
		changes := []configChange{{Name: key.Name, Value: key.Value}}
		alterConfigs(s, incremental, validateOnly, configResource{
			ResourceType: configBroker,
			ResourceName: d.Pick(s, self, self, ""),
			Configs:      changes,
		})
	}
}
