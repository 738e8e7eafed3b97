package liveness

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/client"
)

const (
	// requestTimeout is the timeout in requests that have such a field.
	requestTimeout = 300 * time.Millisecond
	// noQuorumLimit is the deadline for requests without a timeout field. A controller
	// notices within two seconds that it has lost its majority.
	noQuorumLimit = 4 * time.Second
	// responseSlack is how long after requestTimeout a response may arrive.
	responseSlack = 300 * time.Millisecond
)

// Alone sends requests to a node that cannot reach a majority of the voters. Most of them
// must fail, but each must get a response: within its own timeout if it has one, and
// otherwise within four seconds.
func (c *Customer) Alone(n metadata.NodeID) {
	if c.stopped {
		return
	}
	ms, topic, first := int32(requestTimeout/time.Millisecond), c.Topic.Name, c.partition(0)
	create, group, cluster := c.Topic.Request(), kmsg.NewPtrFindCoordinatorRequest(), kmsg.NewPtrMetadataRequest()
	create.TimeoutMillis, create.Topics[0].Topic = ms, topic+".alone"
	group.CoordinatorKey, group.CoordinatorKeys = topic, []string{topic}
	autoCreate, name := kmsg.NewPtrMetadataRequest(), topic+".made"
	autoCreate.AllowAutoTopicCreation, autoCreate.Topics = true, []kmsg.MetadataRequestTopic{{Topic: &name}}
	remove, deleteRecords, write := kmsg.NewPtrDeleteTopicsRequest(), deleteRecordsRequest(first, c.ends[0]), c.produceRequest(first, c.ends[0])
	remove.TimeoutMillis, remove.TopicNames, remove.Topics = ms, []string{"nothing"}, []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("nothing")}}
	deleteRecords.TimeoutMillis, write.TimeoutMillis = ms, ms
	// The DeleteRecords request may take effect, so the replication checker must allow the deletion.
	c.Watch.Deleting(first, c.ends[0])
	requests := []kmsg.Request{
		cluster, autoCreate, group, client.DescribeQuorum(), kmsg.NewPtrDescribeClusterRequest(), kmsg.NewPtrListGroupsRequest(),
		create, remove, deleteRecords, write,
		&kmsg.CreatePartitionsRequest{TimeoutMillis: ms, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: 100}}},
		&kmsg.ElectLeadersRequest{TimeoutMillis: ms},
		&kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: ms,
			Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{}}}}},
		&kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: ms},
		&kmsg.AddRaftVoterRequest{TimeoutMillis: ms, VoterID: int32(n), VoterDirectoryID: [16]byte{1}},
	}
	c.Kernel.Stream("alone").Shuffle(len(requests), func(i, j int) { requests[i], requests[j] = requests[j], requests[i] })
	for _, req := range requests {
		c.requireResponse(n, req)
	}
}

// requireResponse requires a timely response from a node, with any error code.
func (c *Customer) requireResponse(n metadata.NodeID, req kmsg.Request) {
	limit := noQuorumLimit
	if _, ok := req.(kmsg.TimeoutRequest); ok {
		limit = requestTimeout + responseSlack
	}
	responded, failed := false, error(nil)
	c.node(n)(req, func(_ kmsg.Response, err error) { responded, failed = true, err })
	if c.stopped || c.Wait(limit, func() bool { return responded }) && failed == nil {
		return
	}
	c.stopped = true
	c.Violate("requests time out without a quorum", "%s: no response from node %d after %v (%v)", kmsg.NameForKey(req.Key()), n, limit, failed)
}
