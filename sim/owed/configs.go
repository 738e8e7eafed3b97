package owed

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// configureTopic sets what a topic has, which each node says of it.
func (c *Customer) configureTopic() {
	c.configure(kmsg.ConfigResourceTypeTopic, c.Topic.Name, "delete.retention.ms", func(value string) {
		for _, n := range c.Nodes {
			c.seeConfig(n, kmsg.ConfigResourceTypeTopic, c.Topic.Name, "delete.retention.ms", value, kmsg.ConfigSourceDynamicTopicConfig)
		}
	})
}

// configureBroker sets what one broker has, and no other.
func (c *Customer) configureBroker() {
	one := c.Nodes[0]
	c.configure(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(one)), "background.threads", func(value string) {
		for _, n := range c.Nodes {
			c.seeConfig(n, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(n)), "background.threads", value, kmsg.ConfigSourceDynamicBrokerConfig)
			value = ""
		}
	})
}

// configureBrokers sets what all brokers have, which is said of all of them and of each.
func (c *Customer) configureBrokers() {
	c.configure(kmsg.ConfigResourceTypeBroker, "", "log.cleaner.threads", func(value string) {
		for _, n := range c.Nodes {
			for _, name := range []string{"", strconv.Itoa(int(n))} {
				c.seeConfig(n, kmsg.ConfigResourceTypeBroker, name, "log.cleaner.threads", value, kmsg.ConfigSourceDynamicDefaultBrokerConfig)
			}
		}
	})
}

// configure sets a configuration, calls see with its value, and takes it back.
func (c *Customer) configure(kind kmsg.ConfigResourceType, name, key string, see func(value string)) {
	c.configureAs(kind, name, key, "77", see)
}

func (c *Customer) configureAs(kind kmsg.ConfigResourceType, name, key, to string, see func(value string)) {
	for _, value := range []string{to, ""} {
		config := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		config.Name, config.Value = key, &value
		if value == "" {
			config.Op, config.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		}
		resource := kmsg.NewIncrementalAlterConfigsRequestResource()
		resource.ResourceType, resource.ResourceName, resource.Configs = kind, name, append(resource.Configs, config)
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = append(req.Resources, resource)
		want(c, "set "+key+" to "+value, c.anybody, req, func(r *kmsg.IncrementalAlterConfigsResponse) error {
			return code(r.Resources[0].ErrorCode)
		})
		see(value)
	}
}

// configureAll sets all of a topic's configuration at once, and then none (AlterConfigs).
func (c *Customer) configureAll() {
	all := map[string]string{"cleanup.policy": "compact,delete", "min.cleanable.dirty.ratio": "0.25", "min.compaction.lag.ms": "31536000000"}
	keys := slices.Sorted(maps.Keys(all))
	for _, some := range [][]string{keys, nil} {
		resource := kmsg.NewAlterConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, c.Topic.Name
		for _, key := range some {
			resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: key, Value: kmsg.StringPtr(all[key])})
		}
		req := kmsg.NewPtrAlterConfigsRequest()
		req.Resources = append(req.Resources, resource)
		want(c, "set "+fmt.Sprint(some)+" and nothing else", c.anybody, req, func(r *kmsg.AlterConfigsResponse) error {
			return code(r.Resources[0].ErrorCode)
		})
		for _, key := range keys {
			value := all[key]
			if some == nil {
				value = ""
			}
			for _, n := range c.Nodes { // or one would refuse records without keys when they are sent next
				c.seeConfig(n, kmsg.ConfigResourceTypeTopic, c.Topic.Name, key, value, kmsg.ConfigSourceDynamicTopicConfig)
			}
		}
	}
}

// seeConfig waits until a node says that a configuration has a value that was set in one way,
// or was not set if that is empty.
func (c *Customer) seeConfig(n metadata.NodeID, kind kmsg.ConfigResourceType, name, key, value string, source kmsg.ConfigSource) {
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName, resource.ConfigNames = kind, name, []string{key}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms, req.Resources = true, append(req.Resources, resource)
	is := ""
	if value != "" {
		is = from(&value, source)
	}
	want(c, fmt.Sprintf("%s of %v %q has the configured value", key, kind, name), c.node(n), req, func(r *kmsg.DescribeConfigsResponse) error {
		got := ""
		for _, config := range r.Resources[0].Configs {
			if twice := repeated(config.ConfigSynonyms); twice != "" {
				return fmt.Errorf("%s is listed twice", twice)
			}
			if config.Source == kmsg.ConfigSourceDefaultConfig || config.Source == kmsg.ConfigSourceStaticBrokerConfig {
				continue
			}
			got = from(config.Value, config.Source)
			if s := config.ConfigSynonyms; len(s) > 0 && from(s[0].Value, s[0].Source) != got {
				return fmt.Errorf("value is %s, but its first synonym is %s", got, from(s[0].Value, s[0].Source))
			}
		}
		return same(r.Resources[0].ErrorCode, got, is)
	})
}

// from is a value and where it comes from.
func from(value *string, source kmsg.ConfigSource) string {
	return fmt.Sprint(*value, " from ", source)
}

// repeated is a name and a source that occur twice among what a configuration could be.
func repeated(list []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym) string {
	var told []string
	for _, s := range list {
		one := from(&s.Name, s.Source)
		if slices.Contains(told, one) {
			return one
		}
		told = append(told, one)
	}
	return ""
}
