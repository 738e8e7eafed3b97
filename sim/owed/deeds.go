package owed

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/storage/record"
)

// Deeds has some of what can be done to a topic be done to one, and sees that it was.
func (c *Customer) Deeds() {
	c.grow()
	c.Write()
	rng := c.Kernel.Stream("deeds")
	for _, deed := range []func(){
		c.seeProducer, c.seeTimes, c.configureTopic, c.configureBroker, c.configureBrokers, c.configureAll, c.move, c.Share, c.seeWaits, c.seeRefused, c.seeRedirected,
	} {
		if rng.IntN(2) == 0 {
			deed()
		}
	}
}

// seeTimes finds records by their time, or that there is none, also when those before the last one
// are deleted.
func (c *Customer) seeTimes() {
	c.SeeOffset(c.part(0), client.Greatest, c.ends[0]-1)
	c.SeeOffset(c.part(0), c.Wall+record.Timestamp(c.ends[0]-2), c.ends[0]-2)
	c.SeeOffset(c.part(0), c.Wall+record.Timestamp(c.ends[0]), -1)
	c.DeleteRecords()
	c.SeeOffset(c.part(0), client.Greatest, c.ends[0]-1)
}

// Share has a group commit offsets, and be forgotten.
func (c *Customer) Share() {
	c.Commit()
	c.seeAllCommitted()
	c.forgetGroup()
}

// grow gives the topic one more partition, with replicas placed by hand.
func (c *Customer) grow() {
	topic := kmsg.NewCreatePartitionsRequestTopic()
	topic.Assignment = []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: c.place()}}
	topic.Topic, topic.Count = c.Topic.Name, int32(len(c.placed))
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.TimeoutMillis, req.Topics = 1000, append(req.Topics, topic)
	want(c, "add a partition", c.anybody, req, func(r *kmsg.CreatePartitionsResponse) error {
		return code(r.Topics[0].ErrorCode, kerr.InvalidPartitions)
	})
	c.SeePlaced()
}

// seeProducer waits until the leader of a partition tells of the only one who has written to it.
func (c *Customer) seeProducer() {
	c.renewProducer()
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: c.Topic.Name, Partitions: []int32{0}}}
	want(c, "describe the producers of "+c.part(0).String(), c.leader(c.part(0)), req, func(r *kmsg.DescribeProducersResponse) error {
		got := r.Topics[0].Partitions[0]
		if got.ErrorCode != 0 {
			return code(got.ErrorCode)
		}
		if p := got.ActiveProducers; len(p) != 1 || p[0].ProducerID != int64(c.id.ID) || p[0].ProducerEpoch != int32(c.id.Epoch) || p[0].LastSequence != int32(c.ends[0]-1) {
			return notYet(len(p), c.id)
		}
		return nil
	})
}

// DeleteRecords deletes all but the last record of a partition.
func (c *Customer) DeleteRecords() {
	start := c.ends[0] - 1
	c.Watch.Deleting(c.part(0), start)
	want(c, "delete records", c.leader(c.part(0)), deletion(c.part(0), start), func(r *kmsg.DeleteRecordsResponse) error {
		got := &r.Topics[0].Partitions[0]
		if got.ErrorCode == 0 && got.LowWatermark != int64(start) {
			return notYet(got.LowWatermark, start)
		}
		return code(got.ErrorCode)
	})
	c.SeeOffset(c.part(0), client.Earliest, start)
}

// deletion asks for the records of a partition before an offset to be deleted.
func deletion(p history.Partition, below record.Offset) *kmsg.DeleteRecordsRequest {
	part := kmsg.NewDeleteRecordsRequestTopicPartition()
	part.Partition, part.Offset = p.Index, int64(below)
	topic := kmsg.NewDeleteRecordsRequestTopic()
	topic.Topic, topic.Partitions = p.Topic, append(topic.Partitions, part)
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis, req.Topics = 1000, append(req.Topics, topic)
	return req
}

// move gives a partition other replicas, or the same in another order, and waits until it has
// them and no others.
func (c *Customer) move() {
	last := len(c.placed) - 1
	to := c.place()
	c.placed, c.ends, c.epochs = c.placed[:last+1], c.ends[:last+1], c.epochs[:last+1]
	c.placed[last] = to
	c.reassign(last, to)
	c.seeMoving(last, "")
	c.elect()
}

// MoveInVain has a partition move to a node that is away and has none of the topic, which all say is
// under way until it is called off.
func (c *Customer) MoveInVain(away metadata.NodeID) {
	first := c.placed[0][0]
	to := slices.Concat([]int32{int32(away)}, c.placed[0][1:])
	c.reassign(0, to)
	c.seeMoving(0, fmt.Sprintf("%v on %v: adds [%d], removes [%d]", c.part(0), append(to, first), away, first))
	c.reassign(0, nil)
	c.seeMoving(0, "")
}

// reassign asks for other replicas of a partition, or, without any, for those from before.
func (c *Customer) reassign(i int, to []int32) {
	part := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	part.Partition, part.Replicas = int32(i), to
	topic := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	topic.Topic, topic.Partitions = c.Topic.Name, append(topic.Partitions, part)
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis, req.Topics = 1000, append(req.Topics, topic)
	var done []*kerr.Error
	if to == nil {
		done = append(done, kerr.NoReassignmentInProgress)
	}
	want(c, fmt.Sprintf("reassign a partition to %v", to), c.anybody, req, func(r *kmsg.AlterPartitionAssignmentsResponse) error {
		if r.ErrorCode != 0 {
			return code(r.ErrorCode)
		}
		return code(r.Topics[0].Partitions[0].ErrorCode, done...)
	})
}

// seeMoving waits until every node says how a partition moves, or, if that is empty, that it does not.
func (c *Customer) seeMoving(i int, how string) {
	list := kmsg.NewPtrListPartitionReassignmentsRequest()
	list.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: c.Topic.Name, Partitions: []int32{int32(i)}}}
	for _, n := range c.Nodes {
		want(c, "list a reassignment until it completes", c.node(n), list, func(r *kmsg.ListPartitionReassignmentsResponse) error {
			got := ""
			for _, t := range r.Topics {
				for _, p := range t.Partitions {
					got += fmt.Sprintf("%v on %v: adds %v, removes %v", history.Partition{Topic: t.Topic, Index: p.Partition}, p.Replicas, p.AddingReplicas, p.RemovingReplicas)
				}
			}
			return same(r.ErrorCode, got, how)
		})
	}
}

// elect has the first replica of the partition that was moved lead it.
func (c *Customer) elect() {
	topic := kmsg.NewElectLeadersRequestTopic()
	topic.Topic, topic.Partitions = c.Topic.Name, []int32{int32(len(c.placed) - 1)}
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis, req.Topics = 1000, append(req.Topics, topic)
	want(c, "elect a leader", c.anybody, req, func(r *kmsg.ElectLeadersResponse) error {
		if r.ErrorCode != 0 {
			return code(r.ErrorCode)
		}
		return code(r.Topics[0].Partitions[0].ErrorCode, kerr.ElectionNotNeeded)
	})
	c.SeePlaced()
	c.refused("electing the current leader", c.anybody, req, kerr.ElectionNotNeeded)
}

// Commit commits where the group is in each partition, and asks for it.
func (c *Customer) Commit() {
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic = c.Topic.Name
	for i, end := range c.ends {
		part := kmsg.NewOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset = int32(i), int64(end)
		topic.Partitions = append(topic.Partitions, part)
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation, req.Topics = c.group(), -1, append(req.Topics, topic)
	want(c, "commit offsets", c.coordinator, req, func(r *kmsg.OffsetCommitResponse) error {
		for _, p := range r.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				return code(p.ErrorCode)
			}
		}
		return nil
	})
	c.seeCommitted(0, int64(c.ends[0]))
}

// seeCommitted waits until the group is where it is said to be in a partition.
func (c *Customer) seeCommitted(i int32, offset int64) {
	req := client.FetchOffset(c.group(), c.part(int(i)))
	want(c, "fetch a committed offset", c.coordinator, req, func(r *kmsg.OffsetFetchResponse) error {
		got, _, failed, ok := client.CommittedIn(r)
		if failed == 0 && (!ok || got != offset) {
			return notYet(got, offset)
		}
		return code(failed)
	})
}

// seeAllCommitted asks for everything that the group has committed.
func (c *Customer) seeAllCommitted() {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group = c.group()
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group, group.MemberEpoch = c.group(), -1
	req.Groups = append(req.Groups, group)
	want(c, "fetch all committed offsets", c.coordinator, req, func(r *kmsg.OffsetFetchResponse) error {
		failed, got := r.ErrorCode, []int64(nil)
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				got = append(got, p.Offset)
			}
		}
		for _, g := range r.Groups {
			failed = g.ErrorCode
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					got = append(got, p.Offset)
				}
			}
		}
		if r.Version < 2 { // which cannot ask for all
			return code(failed)
		}
		return same(failed, got, c.ends)
	})
}

// forgetGroup deletes an offset of the group, and then the group.
func (c *Customer) forgetGroup() {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = c.group()
	req.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: c.Topic.Name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}}}}
	want(c, "delete an offset", c.coordinator, req, func(r *kmsg.OffsetDeleteResponse) error {
		if r.ErrorCode != 0 {
			return code(r.ErrorCode)
		}
		return code(r.Topics[0].Partitions[0].ErrorCode)
	})
	c.seeCommitted(0, -1)
	c.seeGroup(true)
	end := kmsg.NewPtrDeleteGroupsRequest()
	end.Groups = []string{c.group()}
	want(c, "delete a group", c.coordinator, end, func(r *kmsg.DeleteGroupsResponse) error {
		return code(r.Groups[0].ErrorCode, kerr.GroupIDNotFound)
	})
	c.refused("deleting a deleted group", c.coordinator, end, kerr.GroupIDNotFound)
	c.seeGroup(false)
}

// seeGroup waits until the coordinator lists the group, or does not.
func (c *Customer) seeGroup(there bool) {
	want(c, "groups are listed", c.coordinator, kmsg.NewPtrListGroupsRequest(), func(r *kmsg.ListGroupsResponse) error {
		got := slices.ContainsFunc(r.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == c.group() })
		if r.ErrorCode == 0 && got != there {
			return notYet(got, there)
		}
		return code(r.ErrorCode)
	})
}
