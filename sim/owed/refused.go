package owed

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/client"
)

// offsets is a partition that only brokers may write to.
var offsets = history.Partition{Topic: metadata.ConsumerOffsets}

// refused asks for what makes no sense, and sees that it is refused for the right reason.
func (c *Customer) refused(what string, to way, req kmsg.Request, why *kerr.Error) {
	want(c, what+" is rejected", to, req, func(r kmsg.Response) error {
		switch codes := client.Errors(r); {
		case len(codes) == 0:
			return errors.New("the request succeeded")
		case codes[0] != why.Code:
			return fmt.Errorf("%w, want %s", kerr.ErrorForCode(codes[0]), why.Message)
		}
		return nil
	})
}

// seeRefused asks for much that makes no sense.
func (c *Customer) seeRefused() {
	twin := c.Topic
	twin.Name = strings.ReplaceAll(twin.Name, ".", "_")
	first, behind := c.part(0), c.part(len(c.placed))
	topic := c.Topic.Name
	c.renewProducer()
	c.refused("a batch with a sequence gap", c.leader(first), c.produce(first, c.ends[0]+1), kerr.OutOfOrderSequenceNumber)
	for _, x := range []struct {
		what string
		to   way
		req  kmsg.Request
		why  *kerr.Error
	}{
		{"creating an existing topic", c.anybody, c.Topic.Request(), kerr.TopicAlreadyExists},
		{"creating a topic with a colliding name", c.anybody, twin.Request(), kerr.InvalidTopicException},
		{"adding zero partitions", c.anybody, &kmsg.CreatePartitionsRequest{TimeoutMillis: 1000,
			Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: behind.Index}}}, kerr.InvalidPartitions},
		{"producing to an unknown partition", c.leader(first), c.produce(behind, 0), kerr.UnknownTopicOrPartition},
		{"fetching from an unknown partition", c.leader(first), c.fetch(behind, 0), kerr.UnknownTopicOrPartition},
		{"listing offsets of an unknown partition", c.leader(first), client.ListOffset(behind, client.Latest, -1), kerr.UnknownTopicOrPartition},
		{"electing a leader of an unknown partition", c.anybody, &kmsg.ElectLeadersRequest{TimeoutMillis: 1000,
			Topics: []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{behind.Index}}}}, kerr.UnknownTopicOrPartition},
		{"fetching beyond the log end", c.leader(first), c.fetch(first, c.ends[0]+1), kerr.OffsetOutOfRange},
		{"deleting beyond the log end", c.leader(first), deletion(first, c.ends[0]+1), kerr.OffsetOutOfRange},
		{"cancelling a nonexistent reassignment", c.anybody, &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 1000,
			Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{}}}}},
			kerr.NoReassignmentInProgress},
		{"an unknown member", c.coordinator, &kmsg.LeaveGroupRequest{Group: c.group(), MemberID: "nobody",
			Members: []kmsg.LeaveGroupRequestMember{{MemberID: "nobody"}}}, kerr.UnknownMemberID},
		{"producing to an internal topic", c.leader(offsets), c.produce(offsets, 0), kerr.InvalidTopicException},
		{"deleting records of an internal topic", c.leader(offsets), deletion(offsets, 0), kerr.InvalidTopicException},
		{"adding partitions to the offsets topic", c.anybody, &kmsg.CreatePartitionsRequest{TimeoutMillis: 1000,
			Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: metadata.ConsumerOffsets, Count: 100}}}, kerr.InvalidPartitions},
	} {
		c.refused(x.what, x.to, x.req, x.why)
	}
}
