package liveness

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/client"
)

// Spread checks automatic replica placement. It creates a topic with one partition per node
// and doubles that number. Leadership must be balanced, and so must the load that moves
// when a node fails. The topic is deleted afterwards.
func (c *Customer) Spread() {
	nodes := int32(len(c.Nodes))
	req := c.Topic.Request()
	req.TimeoutMillis, req.Topics[0].NumPartitions = 1000, nodes
	eventually(c, "create a topic with automatic assignment", c.anyBroker, req, func(r *kmsg.CreateTopicsResponse) error {
		return errorFor(r.Topics[0].ErrorCode, kerr.TopicAlreadyExists)
	})
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.TimeoutMillis = 1000
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: c.Topic.Name, Count: 2 * nodes}}
	eventually(c, "add partitions with automatic assignment", c.anyBroker, grow, func(r *kmsg.CreatePartitionsResponse) error {
		return errorFor(r.Topics[0].ErrorCode, kerr.InvalidPartitions)
	})
	describe := kmsg.NewPtrDescribeTopicPartitionsRequest()
	describe.ResponsePartitionLimit = 100
	describe.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: c.Topic.Name}}
	eventually(c, "replicas are spread", c.anyBroker, describe, func(r *kmsg.DescribeTopicPartitionsResponse) error {
		got := r.Topics[0].Partitions
		if r.Topics[0].ErrorCode != 0 || len(got) < int(2*nodes) {
			return notYet(len(got), 2*nodes)
		}
		var assignment [][]int32
		for _, p := range got {
			assignment = append(assignment, p.Replicas)
		}
		if !c.evenlySpread(assignment) {
			return fmt.Errorf("%v", assignment)
		}
		return nil
	})
	c.Close()
}

// evenlySpread reports whether an assignment is balanced: each node is the preferred leader
// of two partitions, those two have different second replicas (checked from three replicas
// up), and each partition spans as many racks as possible.
func (c *Customer) evenlySpread(assignment [][]int32) bool {
	var all []string
	for _, n := range c.Nodes {
		all = append(all, client.Rack(int(n)-1))
	}
	racks := func(list []string) int { slices.Sort(list); return len(slices.Compact(list)) }
	wantRacks := min(racks(all), int(c.Topic.Replication))
	for _, n := range c.Nodes {
		// successors collects the second replica, which takes over when n fails, of each partition that n
		// leads. A partition with one replica contributes that one.
		var successors []int32
		for _, replicas := range assignment {
			var in []string
			for _, r := range replicas {
				in = append(in, client.Rack(int(r)-1))
			}
			if racks(in) != wantRacks {
				return false
			}
			if metadata.NodeID(replicas[0]) == n {
				successors = append(successors, replicas[min(1, len(replicas)-1)])
			}
		}
		if len(successors) != 2 || len(assignment[0]) > 2 && successors[0] == successors[1] {
			return false
		}
	}
	return true
}

// Scatter creates 16 topics of one replica each and requires that they are not all on one
// broker. If placement always started at the same broker, it would carry all the load of a
// cluster with small topics.
func (c *Customer) Scatter() {
	if len(c.Nodes) < 3 {
		return // with fewer nodes that could happen by chance
	}
	req, remove, describe := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewPtrDeleteTopicsRequest(), kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.TimeoutMillis, remove.TimeoutMillis, describe.ResponsePartitionLimit = 1000, 1000, 100
	for i := range 16 {
		t := client.NewTopic{Name: fmt.Sprintf("%s.%d", c.Topic.Name, i), Partitions: 1, Replication: 1}
		req.Topics = append(req.Topics, t.Request().Topics...)
		remove.Topics, remove.TopicNames = append(remove.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &t.Name}), append(remove.TopicNames, t.Name)
		describe.Topics = append(describe.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: t.Name})
	}
	eventually(c, "create small topics", c.anyBroker, req, func(r *kmsg.CreateTopicsResponse) error {
		return errorFor(r.Topics[0].ErrorCode, kerr.TopicAlreadyExists)
	})
	eventually(c, "small topics are spread", c.anyBroker, describe, func(r *kmsg.DescribeTopicPartitionsResponse) error {
		var on []int32
		for _, t := range r.Topics {
			if t.ErrorCode != 0 {
				return errorFor(t.ErrorCode)
			}
			on = append(on, t.Partitions[0].Replicas...)
		}
		if slices.Max(on) == slices.Min(on) {
			return fmt.Errorf("all are on node %d", on[0])
		}
		return nil
	})
	eventually(c, "delete small topics", c.anyBroker, remove, func(r *kmsg.DeleteTopicsResponse) error {
		return errorFor(r.Topics[0].ErrorCode, kerr.UnknownTopicOrPartition)
	})
}
