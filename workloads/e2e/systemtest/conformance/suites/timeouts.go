package suites

import (
	"fmt"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite sends requests with zero, negative and huge timeouts to both Kafka and pawl, and compares the responses.

func init() {
	register(d.Suite{Name: "timeouts", Weight: 3, Run: sendExtremeTimeouts, Rules: timeoutRules()})
}

// extremeTimeouts has no small positive value, since its result would depend on timing.
var extremeTimeouts = []int32{0, -1, math.MinInt32, math.MaxInt32}

// timeoutRules returns the accepted differences, which concern requests to the controller whose timeout is not
// positive. Kafka usually fails those at once, whereas pawl fails them only if they take 100 ms.
func timeoutRules() (rules []d.Rule) {
	const timedOut = "REQUEST_TIMED_OUT"
	expired := func(diff d.Difference) bool { return diff.Request.(kmsg.TimeoutRequest).Timeout() <= 0 }
	pawlWasSlow := func(diff d.Difference) bool {
		return expired(diff) && strings.Contains(d.Format(diff.PawlResponse), "ErrorCode="+timedOut)
	}
	controllerAPIs := []string{
		"CreateTopics", "CreatePartitions", "DeleteTopics", "ElectLeaders",
		"AlterPartitionAssignments", "ListPartitionReassignments", "UpdateFeatures",
	}
	for _, api := range controllerAPIs {
		rules = append(rules,
			d.Rule{Name: "expired-timeout", Field: api + ".*", Kafka: timedOut, Pawl: "NONE", When: expired},
			d.Rule{Name: "expired-timeout", Field: api + ".*", When: pawlWasSlow})
	}
	return append(rules, d.Rule{Name: "expired-timeout", Field: "ElectLeaders.*", Kafka: timedOut, Pawl: "ELECTION_NOT_NEEDED",
		When: expired})
}

// timeoutClient sends requests that are valid but for their timeout.
type timeoutClient struct {
	*d.Sequence
	topic     d.Topic
	nameCount int   // number of names that newName has generated
	logStart  int64 // the log start offset
}

// sendExtremeTimeouts sends each API that has a timeout with each extreme value.
func sendExtremeTimeouts(s *d.Sequence) {
	c := &timeoutClient{Sequence: s, topic: createLog(s, "t", 1)}
	for _, i := range s.Perm(len(extremeTimeouts)) {
		for _, send := range []func(int32){
			c.produce, c.fetch, c.listOffsets, c.deleteRecords, c.initProducerID, c.joinGroup, c.joinConsumerGroup,
			c.administerTopic, c.administerPartition, c.updateFeatures,
		} {
			send(extremeTimeouts[i])
		}
	}
}

func (c *timeoutClient) newName() string {
	c.nameCount++
	return fmt.Sprint("n", c.nameCount)
}

func (c *timeoutClient) produce(timeout int32) {
	for _, acks := range []int16{1, -1} {
		req := newProduce(c.Sequence)
		req.Acks = acks
		req.TimeoutMillis = timeout
		sendBatches(c.Sequence, req, batchTarget{c.topic, 0, newTestBatch(c.Sequence)})
	}
}

// fetch sends a Fetch that has data available. If the timeout is not positive, it also sends one whose
// MinBytes cannot be met, which must return at once.
func (c *timeoutClient) fetch(timeout int32) {
	req := kmsg.NewPtrFetchRequest()
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset = c.logStart
	p.PartitionMaxBytes = 1 << 20
	req.Version = c.Version(kmsg.Fetch, 4)
	req.MaxWaitMillis = timeout
	req.MinBytes = 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: c.topic.Name, TopicID: c.topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	c.Send(req)
	if timeout <= 0 {
		req.MinBytes = 1 << 20
		c.Send(req)
	}
}

func (c *timeoutClient) listOffsets(timeout int32) {
	req := kmsg.NewPtrListOffsetsRequest()
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = d.Pick[int64](c.Sequence, -1, -2, 0)
	req.Version = c.Version(kmsg.ListOffsets, 10)
	req.TimeoutMillis = timeout
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: c.topic.Name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	c.Send(req)
}

// deleteRecords advances the log start offset by one. produce has appended at least two records since the
// last call, so the offset is valid.
func (c *timeoutClient) deleteRecords(timeout int32) {
	c.logStart++
	req := d.New[kmsg.DeleteRecordsRequest](c.Sequence)
	req.TimeoutMillis = timeout
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{
		Topic:      c.topic.Name,
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: c.logStart}},
	}}
	c.Send(req)
}

// initProducerID sends the timeout with a transactional id, and without one, where it has no meaning.
func (c *timeoutClient) initProducerID(timeout int32) {
	for _, id := range []*string{new(c.Name(c.newName())), nil} {
		req := d.New[kmsg.InitProducerIDRequest](c.Sequence)
		req.TransactionalID = id
		req.TransactionTimeoutMillis = timeout
		c.Send(req)
	}
}

// joinGroup joins new groups with the session timeout, and with the rebalance timeout.
func (c *timeoutClient) joinGroup(timeout int32) {
	for _, timeouts := range [][2]int32{{timeout, groupTimeoutMillis}, {groupTimeoutMillis, timeout}} {
		req := &kmsg.JoinGroupRequest{
			Version: c.Version(kmsg.JoinGroup, 5), Group: c.Name(c.newName()), InstanceID: new("static"),
			SessionTimeoutMillis: timeouts[0], RebalanceTimeoutMillis: timeouts[1],
			ProtocolType: "connect", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
		}
		c.Send(req)
		c.SendUncompared(&kmsg.LeaveGroupRequest{
			Version: 3,
			Group:   req.Group,
			Members: []kmsg.LeaveGroupRequestMember{{InstanceID: req.InstanceID}},
		})
	}
}

func (c *timeoutClient) joinConsumerGroup(timeout int32) {
	req := d.New[kmsg.ConsumerGroupHeartbeatRequest](c.Sequence)
	req.Group = c.Name(c.newName())
	req.MemberID = "member"
	req.RebalanceTimeoutMillis = timeout
	req.SubscribedTopicNames = []string{}
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	c.Send(req)
	req.MemberEpoch = leaveEpoch
	c.SendUncompared(req)
}

// administerTopic uses another topic for each request, because a request that timed out may
// or may not have been applied.
func (c *timeoutClient) administerTopic(timeout int32) {
	create := d.New[kmsg.CreateTopicsRequest](c.Sequence)
	create.TimeoutMillis = timeout
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: c.Name(c.newName()), NumPartitions: 1, ReplicationFactor: 1}}
	c.Send(create)

	grow := d.New[kmsg.CreatePartitionsRequest](c.Sequence)
	grow.TimeoutMillis = timeout
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: c.CreateTopic(c.newName(), 1).Name, Count: 2}}
	c.Send(grow)

	remove := d.New[kmsg.DeleteTopicsRequest](c.Sequence)
	remove.TimeoutMillis = timeout
	remove.TopicNames = []string{grow.Topics[0].Topic}
	remove.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &remove.TopicNames[0]}}
	c.Send(remove)
}

// administerPartition sends requests that change nothing.
func (c *timeoutClient) administerPartition(timeout int32) {
	elect := d.New[kmsg.ElectLeadersRequest](c.Sequence)
	elect.TimeoutMillis = timeout
	elect.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: c.topic.Name, Partitions: []int32{0}}}
	c.Send(elect)

	reassign := d.New[kmsg.AlterPartitionAssignmentsRequest](c.Sequence)
	reassign.TimeoutMillis = timeout
	reassign.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: c.topic.Name, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{nodeID}}}},
	}
	c.Send(reassign)

	list := d.New[kmsg.ListPartitionReassignmentsRequest](c.Sequence)
	list.TimeoutMillis = timeout
	c.Send(list)
}

func (c *timeoutClient) updateFeatures(timeout int32) {
	req := d.New[kmsg.UpdateFeaturesRequest](c.Sequence)
	req.TimeoutMillis = timeout
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "group.version", MaxVersionLevel: 1, UpgradeType: 1}}
	c.Send(req)
}
