package owed

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/client"
)

const (
	// short is the time that requests give which can say so.
	short = 300 * time.Millisecond
	// late is how much later an answer may come, soon how long any other request may take: a
	// controller notices within two seconds that it has no majority.
	soon = 4 * time.Second
	late = 300 * time.Millisecond
)

// Alone asks a node that hears of no majority of those who vote. It cannot do much, and must say
// so: in the time that a request gives it, or soon.
func (c *Customer) Alone(n metadata.NodeID) {
	if c.stopped {
		return
	}
	ms, topic, first := int32(short/time.Millisecond), c.Topic.Name, c.part(0)
	create, group, cluster := c.Topic.Request(), kmsg.NewPtrFindCoordinatorRequest(), kmsg.NewPtrMetadataRequest()
	create.TimeoutMillis, create.Topics[0].Topic = ms, topic+".alone"
	group.CoordinatorKey, group.CoordinatorKeys = topic, []string{topic}
	made, name := kmsg.NewPtrMetadataRequest(), topic+".made"
	made.AllowAutoTopicCreation, made.Topics = true, []kmsg.MetadataRequestTopic{{Topic: &name}}
	remove, shorter, write := kmsg.NewPtrDeleteTopicsRequest(), deletion(first, c.ends[0]), c.produce(first, c.ends[0])
	remove.TimeoutMillis, remove.TopicNames, remove.Topics = ms, []string{"nothing"}, []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("nothing")}}
	shorter.TimeoutMillis, write.TimeoutMillis = ms, ms
	c.Watch.Deleting(first, c.ends[0])
	requests := []kmsg.Request{
		cluster, made, group, client.DescribeQuorum(), kmsg.NewPtrDescribeClusterRequest(), kmsg.NewPtrListGroupsRequest(),
		create, remove, shorter, write,
		&kmsg.CreatePartitionsRequest{TimeoutMillis: ms, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: 100}}},
		&kmsg.ElectLeadersRequest{TimeoutMillis: ms},
		&kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: ms,
			Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{}}}}},
		&kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: ms},
		&kmsg.AddRaftVoterRequest{TimeoutMillis: ms, VoterID: int32(n), VoterDirectoryID: [16]byte{1}},
	}
	c.Kernel.Stream("alone").Shuffle(len(requests), func(i, j int) { requests[i], requests[j] = requests[j], requests[i] })
	for _, req := range requests {
		c.inTime(n, req)
	}
}

// inTime asks a node, and wants any answer at all.
func (c *Customer) inTime(n metadata.NodeID, req kmsg.Request) {
	limit := soon
	if _, ok := req.(kmsg.TimeoutRequest); ok {
		limit = short + late
	}
	answered, failed := false, error(nil)
	c.node(n)(req, func(_ kmsg.Response, err error) { answered, failed = true, err })
	if c.stopped || c.Wait(limit, func() bool { return answered }) && failed == nil {
		return
	}
	c.stopped = true
	c.Violate("requests time out without a quorum", "%s: no response from node %d after %v (%v)", kmsg.NameForKey(req.Key()), n, limit, failed)
}
