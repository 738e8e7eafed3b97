package kafka

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/kernel"
)

// NewTopic describes a topic to create.
type NewTopic struct {
	Name        string
	Partitions  int32
	Replication int16
	Configs     map[string]string
}

// Request returns the request that creates the topic.
func (t *NewTopic) Request() *kmsg.CreateTopicsRequest {
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = t.Name
	topic.NumPartitions = t.Partitions
	topic.ReplicationFactor = t.Replication
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		config := kmsg.NewCreateTopicsRequestTopicConfig()
		config.Name = key
		value := t.Configs[key]
		config.Value = &value
		topic.Configs = append(topic.Configs, config)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 5000
	req.Topics = append(req.Topics, topic)
	return req
}

// CreateTopic retries until the topic exists, and then calls done.
func CreateTopic(k *kernel.Kernel, cluster *Cluster, topic NewTopic, done func()) {
	c := &topicCreator{k: k, cluster: cluster, topic: topic, done: done}
	c.sendRequest()
}

type topicCreator struct {
	k       *kernel.Kernel
	cluster *Cluster
	topic   NewTopic
	done    func()
}

// Happen retries after the backoff. It implements kernel.Handler.
func (c *topicCreator) Happen(kernel.EventType, uint64) { c.sendRequest() }

func (c *topicCreator) sendRequest() {
	c.cluster.Send(c.topic.Request(), func(resp kmsg.Response, err error) {
		if err == nil {
			r := resp.(*kmsg.CreateTopicsResponse)
			if len(r.Topics) == 1 && (r.Topics[0].ErrorCode == 0 || r.Topics[0].ErrorCode == CodeTopicExists) {
				c.done()
				return
			}
			if len(r.Topics) == 1 && c.k.Trace.Printing() {
				c.k.Trace.Line("admin", CodeName(r.Topics[0].ErrorCode))
			}
		}
		c.k.After(20*time.Millisecond, c, 0, 0)
	})
}
