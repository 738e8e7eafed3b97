package script

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// A setting has an effect on produce requests when it has its strict value, and none with its default.
type setting struct{ topicName, brokerName, byDefault, strict string }

var (
	maxBytes      = setting{"max.message.bytes", "message.max.bytes", "1048588", "100"}
	maxAge        = setting{"message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms", "9223372036854775807", "30000"}
	timestampType = setting{"message.timestamp.type", "log.message.timestamp.type", "CreateTime", "LogAppendTime"}
	policy        = setting{"cleanup.policy", "log.cleanup.policy", "delete", "compact"}
	settings      = []setting{maxBytes, maxAge, timestampType, policy}
)

func (s setting) nameOn(r resource) string {
	if r == topic {
		return s.topicName
	}
	return s.brokerName
}

// configModel has the values that are set on each resource, and under static those of the nodes' configuration files.
type configModel map[resource]map[setting]string

const static resource = "static"

func brokerResource(n node) resource { return resource(fmt.Sprint(n)) }

type sourcedValue struct {
	Value  string
	Source kmsg.ConfigSource
}

// synonyms returns the values of a setting for a resource on a node, in order of precedence.
func (m configModel) synonyms(s setting, r resource, n node) (values []sourcedValue) {
	add := func(from resource, source kmsg.ConfigSource) {
		if value, ok := m[from][s]; ok {
			values = append(values, sourcedValue{value, source})
		}
	}
	if r == topic {
		add(topic, kmsg.ConfigSourceDynamicTopicConfig)
	}
	add(brokerResource(n), kmsg.ConfigSourceDynamicBrokerConfig)
	add(allBrokers, kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	add(static, kmsg.ConfigSourceStaticBrokerConfig)
	return append(values, sourcedValue{s.byDefault, kmsg.ConfigSourceDefaultConfig})
}

// inForce is synonyms, but a node that has another cleanup policy than the one that all share also lists that one.
func (m configModel) inForce(e *env, s setting, r resource, n node) []sourcedValue {
	values := m.synonyms(s, r, n)
	_, isSetOnResource := m[r][s]
	if s != policy || isSetOnResource && r != topic {
		return values
	}
	common := func(nodes ...node) string {
		policies := []string{"compact", "delete"}
		for _, n := range nodes {
			own := m.synonyms(s, brokerResource(n), n)[0].Value
			policies = slices.DeleteFunc(policies, func(p string) bool { return !strings.Contains(own, p) })
		}
		return strings.Join(policies, ",")
	}
	shared := sourcedValue{common(e.NodeIDs()...), kmsg.ConfigSourceStaticBrokerConfig}
	switch {
	case shared.Value == common(n):
		return values
	case isSetOnResource:
		return slices.Insert(values, 1, shared)
	}
	return slices.Insert(values, 0, shared)
}

// changeConfigs alters configs at every level, and compares their descriptions and their effects with a model.
func changeConfigs(e *env) {
	inFile := pick(e.rng, settings...)
	model := configModel{static: {inFile: inFile.strict}}
	e.boot(pick[int64](e.rng, 1, 2), 1, metadata.Config{Name: inFile.brokerName, Value: inFile.strict})
	e.create(topic, 1, someOf(e.rng, e.NodeIDs()...)...)
	for range 16 {
		to := e.anyNode()
		model.alter(e, to)
		if e.oneIn(12) {
			e.restart(to)
		}
		model.checkDescription(e, pick(e.rng, topic, brokerResource(to)), to)
		e.settle()
		model.checkEffects(e)
	}
}

// alter changes some resources. One with an invalid change must stay as it is.
func (m configModel) alter(e *env, to node) {
	req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: e.oneIn(4)}
	replace := e.oneIn(4)
	var want []error
	for _, r := range someOf(e.rng, topic, allBrokers, brokerResource(e.anyNode())) {
		next := map[setting]string{}
		if !replace {
			maps.Copy(next, m[r])
		}
		var changes []configChange
		for _, s := range someOf(e.rng, settings...) {
			change := configChange{Name: s.nameOn(r), Value: new(pick(e.rng, s.byDefault, s.strict))}
			if !replace {
				change.Op = pick(e.rng, s.operations()...)
			}
			s.apply(change, next)
			changes = append(changes, change)
		}
		switch isInvalid := e.oneIn(5); {
		case isInvalid && r == topic:
			changes, want = append(changes, configChange{Name: "segment.ms", Value: new("0")}), append(want, kerr.InvalidConfig)
		case isInvalid:
			invalid := configChange{Name: pick(e.rng, "log.segment.bytes", "node.id", changes[0].Name), Value: new("0")}
			changes, want = append(changes, invalid), append(want, kerr.InvalidRequest)
		case !req.ValidateOnly:
			m[r] = next
		}
		req.Resources = append(req.Resources, resourceChange{ResourceType: r.kind(), ResourceName: string(r), Configs: changes})
	}
	if replace {
		e.request(to, asAlterConfigs(req), want...)
	} else {
		e.request(to, req, want...)
	}
}

func (s setting) operations() []kmsg.IncrementalAlterConfigOp {
	ops := []kmsg.IncrementalAlterConfigOp{kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete}
	if s == policy {
		ops = append(ops, kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract)
	}
	return ops
}

func (s setting) apply(change configChange, values map[setting]string) {
	list := []string{s.byDefault}
	if old, ok := values[s]; ok {
		list = strings.Fields(strings.ReplaceAll(old, ",", " "))
	}
	switch i := slices.Index(list, *change.Value); {
	case change.Op == kmsg.IncrementalAlterConfigOpDelete:
		delete(values, s)
		return
	case change.Op == kmsg.IncrementalAlterConfigOpSet:
		list = []string{*change.Value}
	case change.Op == kmsg.IncrementalAlterConfigOpAppend && i < 0:
		list = append(list, *change.Value)
	case change.Op == kmsg.IncrementalAlterConfigOpSubtract && i >= 0:
		list = slices.Delete(list, i, i+1)
	}
	values[s] = strings.Join(list, ",")
}

func asAlterConfigs(incremental *kmsg.IncrementalAlterConfigsRequest) kmsg.Request {
	req := &kmsg.AlterConfigsRequest{ValidateOnly: incremental.ValidateOnly}
	for _, r := range incremental.Resources {
		entry := kmsg.AlterConfigsRequestResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		for _, c := range r.Configs {
			entry.Configs = append(entry.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: c.Name, Value: c.Value})
		}
		req.Resources = append(req.Resources, entry)
	}
	return req
}

func (m configModel) checkDescription(e *env, r resource, n node) {
	got, want := map[string][]sourcedValue{}, map[string][]sourcedValue{}
	for _, s := range settings {
		want[s.nameOn(r)] = m.inForce(e, s, r, n)
	}
	req := &kmsg.DescribeConfigsRequest{IncludeSynonyms: true, Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: r.kind(), ResourceName: string(r), ConfigNames: slices.Sorted(maps.Keys(want)),
	}}}
	for _, c := range e.request(n, req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		e.require(want[c.Name] != nil && c.Value != nil, "%s was not requested, or has no value", c.Name)
		e.requireEqual(c.Name, sourcedValue{*c.Value, c.Source}, want[c.Name][0])
		for _, synonym := range c.ConfigSynonyms {
			got[c.Name] = append(got[c.Name], sourcedValue{*synonym.Value, synonym.Source})
		}
	}
	e.requireEqual("synonyms", got, want)
}

func (m configModel) checkEffects(e *env) {
	isStrict := func(s setting) bool {
		return slices.Contains(strings.Split(m.inForce(e, s, topic, e.partition().Leader)[0].Value, ","), s.strict)
	}
	e.produce(acksAll, message{valueBytes: 100}, errorIf(isStrict(maxBytes), kerr.MessageTooLarge))
	e.produce(acksAll, message{keyless: true}, errorIf(isStrict(policy), kerr.InvalidRecord))
	e.produce(acksAll, message{timestamp: e.Clocks.Now() - 60_000}, errorIf(isStrict(maxAge) && !isStrict(timestampType), kerr.InvalidTimestamp))
	e.requireEqual("a log append time is returned", e.produce(acksAll, message{}).LogAppendTime >= 0, isStrict(timestampType))
}
