package liveness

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

// RunRandomProbes adds a partition to the topic, writes to every partition, and then runs a random
// half of the API probes. CreateTopic must have been called.
func (c *Prober) RunRandomProbes() {
	c.addPartition()
	c.Write()
	rng := c.Kernel.Stream("deeds")
	probes := []func(){
		c.checkDescribeProducers,
		c.checkTimestampLookup,
		c.configureTopic,
		c.configureBroker,
		c.configureBrokerDefault,
		c.replaceTopicConfig,
		c.reassignLastPartition,
		c.CheckGroupOffsets,
		c.checkFetchDelays,
		c.checkInvalidRequests,
		c.checkLeaderHints,
	}
	for _, probe := range probes {
		if rng.IntN(2) == 0 {
			probe()
		}
	}
}

// checkTimestampLookup checks ListOffsets for the maximum timestamp, an existing timestamp and one beyond
// the log end. It repeats the first after deleting all but the last record. The record at offset n has
// the timestamp c.Wall+n. An expected offset of -1 means "not found".
func (c *Prober) checkTimestampLookup() {
	c.AwaitOffset(c.partition(0), client.Greatest, c.endOffsets[0]-1)
	c.AwaitOffset(c.partition(0), c.Wall+record.Timestamp(c.endOffsets[0]-2), c.endOffsets[0]-2)
	c.AwaitOffset(c.partition(0), c.Wall+record.Timestamp(c.endOffsets[0]), -1)
	c.DeleteRecords()
	c.AwaitOffset(c.partition(0), client.Greatest, c.endOffsets[0]-1)
}

// CheckGroupOffsets commits offsets for the probe's group, fetches them, and deletes the group.
func (c *Prober) CheckGroupOffsets() {
	c.Commit()
	c.awaitAllCommitted()
	c.deleteGroup()
}

// addPartition adds a partition with a manual replica assignment, and waits until every node reports it.
func (c *Prober) addPartition() {
	topic := kmsg.NewCreatePartitionsRequestTopic()
	replicas := c.assignNextPartition()
	topic.Assignment = []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: replicas}}
	topic.Topic, topic.Count = c.Topic.Name, int32(len(c.assignment))
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.TimeoutMillis, req.Topics = 1000, append(req.Topics, topic)
	eventually(c, "add a partition", c.anyBroker, req, func(r *kmsg.CreatePartitionsResponse) error {
		return errorFor(r.Topics[0].ErrorCode, kerr.InvalidPartitions)
	})
	c.AwaitAssignment()
}

// checkDescribeProducers waits until the leader of partition 0 lists the probe as its only producer, with
// the right epoch and sequence. The probe's sequence numbers equal the offsets. It first appends a batch,
// in case its producer state has expired.
func (c *Prober) checkDescribeProducers() {
	c.renewProducer()
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: c.Topic.Name, Partitions: []int32{0}}}
	eventually(c, "describe the producers of "+c.partition(0).String(), c.leader(c.partition(0)), req, func(r *kmsg.DescribeProducersResponse) error {
		got := r.Topics[0].Partitions[0]
		if got.ErrorCode != 0 {
			return errorFor(got.ErrorCode)
		}
		producers := got.ActiveProducers
		onlyProbe := len(producers) == 1 && producers[0].ProducerID == int64(c.producer.ID) && producers[0].ProducerEpoch == int32(c.producer.Epoch)
		if !onlyProbe || producers[0].LastSequence != int32(c.endOffsets[0]-1) {
			return notYet(len(producers), c.producer)
		}
		return nil
	})
}

// DeleteRecords deletes all but the last record of partition 0 and checks the new log start
// offset.
func (c *Prober) DeleteRecords() {
	start := c.endOffsets[0] - 1
	// Tell the replication checker first that these records may now disappear.
	c.Watch.Deleting(c.partition(0), start)
	eventually(c, "delete records", c.leader(c.partition(0)), deleteRecordsRequest(c.partition(0), start), func(r *kmsg.DeleteRecordsResponse) error {
		got := &r.Topics[0].Partitions[0]
		if got.ErrorCode == 0 && got.LowWatermark != int64(start) {
			return notYet(got.LowWatermark, start)
		}
		return errorFor(got.ErrorCode)
	})
	c.AwaitOffset(c.partition(0), client.Earliest, start)
}

func deleteRecordsRequest(p history.Partition, below record.Offset) *kmsg.DeleteRecordsRequest {
	part := kmsg.NewDeleteRecordsRequestTopicPartition()
	part.Partition, part.Offset = p.Index, int64(below)
	topic := kmsg.NewDeleteRecordsRequestTopic()
	topic.Topic, topic.Partitions = p.Topic, append(topic.Partitions, part)
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis, req.Topics = 1000, append(req.Topics, topic)
	return req
}

// reassignLastPartition gives the last partition other replicas, or the same ones in
// another order. It waits for the reassignment to complete and elects the preferred leader.
func (c *Prober) reassignLastPartition() {
	last := len(c.assignment) - 1
	// Take the replicas that a new partition would get, and remove that partition from the expected state
	// again.
	target := c.assignNextPartition()
	c.assignment = c.assignment[:last+1]
	c.endOffsets = c.endOffsets[:last+1]
	c.leaderEpochs = c.leaderEpochs[:last+1]
	c.assignment[last] = target
	c.reassign(last, target)
	c.awaitReassignment(last, "")
	c.electPreferredLeader()
}

// CheckCancelledReassignment starts a reassignment that cannot complete, and cancels it. It replaces the first
// replica of partition 0 by a node that is down, which must hold no replica of the topic. Every running node must
// list the reassignment until it is cancelled.
func (c *Prober) CheckCancelledReassignment(down metadata.NodeID) {
	first := c.assignment[0][0]
	target := slices.Concat([]int32{int32(down)}, c.assignment[0][1:])
	c.reassign(0, target)
	c.awaitReassignment(0, fmt.Sprintf("%v on %v: adds [%d], removes [%d]", c.partition(0), append(target, first), down, first))
	c.reassign(0, nil)
	c.awaitReassignment(0, "")
}

// reassign sets the target replicas of partition i. Nil cancels its reassignment.
func (c *Prober) reassign(i int, target []int32) {
	part := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	part.Partition, part.Replicas = int32(i), target
	topic := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	topic.Topic, topic.Partitions = c.Topic.Name, append(topic.Partitions, part)
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis, req.Topics = 1000, append(req.Topics, topic)
	var tolerated []*kerr.Error
	if target == nil {
		tolerated = append(tolerated, kerr.NoReassignmentInProgress)
	}
	eventually(c, fmt.Sprintf("reassign a partition to %v", target), c.anyBroker, req, func(r *kmsg.AlterPartitionAssignmentsResponse) error {
		if r.ErrorCode != 0 {
			return errorFor(r.ErrorCode)
		}
		return errorFor(r.Topics[0].Partitions[0].ErrorCode, tolerated...)
	})
}

// awaitReassignment waits until every node lists the expected reassignment of partition i,
// or none if expected is empty.
func (c *Prober) awaitReassignment(i int, expected string) {
	list := kmsg.NewPtrListPartitionReassignmentsRequest()
	list.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: c.Topic.Name, Partitions: []int32{int32(i)}}}
	for _, n := range c.Nodes {
		eventually(c, "list a reassignment until it completes", c.node(n), list, func(r *kmsg.ListPartitionReassignmentsResponse) error {
			got := ""
			for _, t := range r.Topics {
				for _, p := range t.Partitions {
					got += fmt.Sprintf("%v on %v: adds %v, removes %v",
						history.Partition{Topic: t.Topic, Index: p.Partition}, p.Replicas, p.AddingReplicas, p.RemovingReplicas)
				}
			}
			return expectEqual(r.ErrorCode, got, expected)
		})
	}
}

// electPreferredLeader elects the first replica of the last partition, and checks that a
// second election is rejected.
func (c *Prober) electPreferredLeader() {
	topic := kmsg.NewElectLeadersRequestTopic()
	topic.Topic, topic.Partitions = c.Topic.Name, []int32{int32(len(c.assignment) - 1)}
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis, req.Topics = 1000, append(req.Topics, topic)
	eventually(c, "elect a leader", c.anyBroker, req, func(r *kmsg.ElectLeadersResponse) error {
		if r.ErrorCode != 0 {
			return errorFor(r.ErrorCode)
		}
		return errorFor(r.Topics[0].Partitions[0].ErrorCode, kerr.ElectionNotNeeded)
	})
	c.AwaitAssignment()
	c.expectRejection("electing the current leader", c.anyBroker, req, kerr.ElectionNotNeeded)
}

// Commit commits the end offset of each partition for the probe's group, and fetches that
// of partition 0.
func (c *Prober) Commit() {
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic = c.Topic.Name
	for i, end := range c.endOffsets {
		part := kmsg.NewOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset = int32(i), int64(end)
		topic.Partitions = append(topic.Partitions, part)
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = c.group()
	req.Generation = -1
	req.Topics = append(req.Topics, topic)
	eventually(c, "commit offsets", c.coordinator, req, func(r *kmsg.OffsetCommitResponse) error {
		for _, p := range r.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				return errorFor(p.ErrorCode)
			}
		}
		return nil
	})
	c.awaitCommitted(0, int64(c.endOffsets[0]))
}

// awaitCommitted waits until OffsetFetch returns the given offset for partition i. An offset of -1 means
// that none is committed.
func (c *Prober) awaitCommitted(i int32, offset int64) {
	req := client.FetchOffset(c.group(), c.partition(int(i)))
	eventually(c, "fetch a committed offset", c.coordinator, req, func(r *kmsg.OffsetFetchResponse) error {
		got, _, errorCode, ok := client.CommittedIn(r)
		if errorCode == 0 && (!ok || got != offset) {
			return notYet(got, offset)
		}
		return errorFor(errorCode)
	})
}

// awaitAllCommitted waits until an OffsetFetch for all topics returns the end offsets.
func (c *Prober) awaitAllCommitted() {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group = c.group()
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group, group.MemberEpoch = c.group(), -1
	req.Groups = append(req.Groups, group)
	eventually(c, "fetch all committed offsets", c.coordinator, req, func(r *kmsg.OffsetFetchResponse) error {
		// Older versions list the topics directly, and newer ones by group.
		errorCode := r.ErrorCode
		var got []int64
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				got = append(got, p.Offset)
			}
		}
		for _, g := range r.Groups {
			errorCode = g.ErrorCode
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					got = append(got, p.Offset)
				}
			}
		}
		if r.Version < 2 { // older versions cannot request all topics
			return errorFor(errorCode)
		}
		return expectEqual(errorCode, got, c.endOffsets)
	})
}

// deleteGroup deletes one committed offset of the group, and then the group.
func (c *Prober) deleteGroup() {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = c.group()
	req.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: c.Topic.Name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}}}}
	eventually(c, "delete an offset", c.coordinator, req, func(r *kmsg.OffsetDeleteResponse) error {
		if r.ErrorCode != 0 {
			return errorFor(r.ErrorCode)
		}
		return errorFor(r.Topics[0].Partitions[0].ErrorCode)
	})
	c.awaitCommitted(0, -1)
	c.awaitGroupListed(true)
	deleteGroups := kmsg.NewPtrDeleteGroupsRequest()
	deleteGroups.Groups = []string{c.group()}
	eventually(c, "delete a group", c.coordinator, deleteGroups, func(r *kmsg.DeleteGroupsResponse) error {
		return errorFor(r.Groups[0].ErrorCode, kerr.GroupIDNotFound)
	})
	c.expectRejection("deleting a deleted group", c.coordinator, deleteGroups, kerr.GroupIDNotFound)
	c.awaitGroupListed(false)
}

// awaitGroupListed waits until the group's presence in ListGroups equals listed.
func (c *Prober) awaitGroupListed(listed bool) {
	eventually(c, "groups are listed", c.coordinator, kmsg.NewPtrListGroupsRequest(), func(r *kmsg.ListGroupsResponse) error {
		got := slices.ContainsFunc(r.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == c.group() })
		if r.ErrorCode == 0 && got != listed {
			return notYet(got, listed)
		}
		return errorFor(r.ErrorCode)
	})
}
