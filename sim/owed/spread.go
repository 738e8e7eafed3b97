package owed

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/client"
)

// Spread has brokers place the replicas of a topic that grows, and sees that they are spread:
// the work of all, and the work that falls to others when one is gone.
func (c *Customer) Spread() {
	nodes := int32(len(c.Nodes))
	req := c.Topic.Request()
	req.TimeoutMillis, req.Topics[0].NumPartitions = 1000, nodes
	want(c, "create a topic with automatic assignment", c.anybody, req, func(r *kmsg.CreateTopicsResponse) error {
		return code(r.Topics[0].ErrorCode, kerr.TopicAlreadyExists)
	})
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.TimeoutMillis = 1000
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: c.Topic.Name, Count: 2 * nodes}}
	want(c, "add partitions with automatic assignment", c.anybody, grow, func(r *kmsg.CreatePartitionsResponse) error {
		return code(r.Topics[0].ErrorCode, kerr.InvalidPartitions)
	})
	look := kmsg.NewPtrDescribeTopicPartitionsRequest()
	look.ResponsePartitionLimit = 100
	look.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: c.Topic.Name}}
	want(c, "replicas are spread", c.anybody, look, func(r *kmsg.DescribeTopicPartitionsResponse) error {
		got := r.Topics[0].Partitions
		if r.Topics[0].ErrorCode != 0 || len(got) < int(2*nodes) {
			return notYet(len(got), 2*nodes)
		}
		var placed [][]int32
		for _, p := range got {
			placed = append(placed, p.Replicas)
		}
		if !c.spread(placed) {
			return fmt.Errorf("%v", placed)
		}
		return nil
	})
	c.Close()
}

// spread says whether replicas are spread as well as they can be: each node is the first of
// two partitions, with another node to take over each, and each partition is in as many racks
// as can be.
func (c *Customer) spread(placed [][]int32) bool {
	var all []string
	for _, n := range c.Nodes {
		all = append(all, client.Rack(int(n)-1))
	}
	racks := func(list []string) int { slices.Sort(list); return len(slices.Compact(list)) }
	most := min(racks(all), int(c.Topic.Replication))
	for _, n := range c.Nodes {
		var heirs []int32
		for _, replicas := range placed {
			var in []string
			for _, r := range replicas {
				in = append(in, client.Rack(int(r)-1))
			}
			if racks(in) != most {
				return false
			}
			if metadata.NodeID(replicas[0]) == n {
				heirs = append(heirs, replicas[min(1, len(replicas)-1)])
			}
		}
		if len(heirs) != 2 || len(placed[0]) > 2 && heirs[0] == heirs[1] {
			return false
		}
	}
	return true
}

// Scatter has brokers place topics of one partition. If all of these began at the same broker,
// it would have all the work of a cluster whose topics are small.
func (c *Customer) Scatter() {
	if len(c.Nodes) < 3 {
		return // where it may be chance
	}
	req, end, look := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewPtrDeleteTopicsRequest(), kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.TimeoutMillis, end.TimeoutMillis, look.ResponsePartitionLimit = 1000, 1000, 100
	for i := range 16 {
		t := client.NewTopic{Name: fmt.Sprintf("%s.%d", c.Topic.Name, i), Partitions: 1, Replication: 1}
		req.Topics = append(req.Topics, t.Request().Topics...)
		end.Topics, end.TopicNames = append(end.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &t.Name}), append(end.TopicNames, t.Name)
		look.Topics = append(look.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: t.Name})
	}
	want(c, "create small topics", c.anybody, req, func(r *kmsg.CreateTopicsResponse) error {
		return code(r.Topics[0].ErrorCode, kerr.TopicAlreadyExists)
	})
	want(c, "small topics are spread", c.anybody, look, func(r *kmsg.DescribeTopicPartitionsResponse) error {
		var on []int32
		for _, t := range r.Topics {
			if t.ErrorCode != 0 {
				return code(t.ErrorCode)
			}
			on = append(on, t.Partitions[0].Replicas...)
		}
		if slices.Max(on) == slices.Min(on) {
			return fmt.Errorf("all are on node %d", on[0])
		}
		return nil
	})
	want(c, "delete small topics", c.anybody, end, func(r *kmsg.DeleteTopicsResponse) error {
		return code(r.Topics[0].ErrorCode, kerr.UnknownTopicOrPartition)
	})
}
