package suites

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// These suites prepare their state on node 1, which leads every partition and is every coordinator. They then send the
// other suites' requests to node 2 or 3.

func init() {
	register(d.Suite{Name: "followers", Weight: 1, ThreeNodes: true, Run: queryFollower, Rules: followerRules})
	register(d.Suite{Name: "other-coordinator", Weight: 1, ThreeNodes: true, Run: queryOtherCoordinator, Rules: otherCoordinatorRules})
}

const notLeader, notCoordinator, unknownPartition = "NOT_LEADER_FOR_PARTITION", "NOT_COORDINATOR", "UNKNOWN_TOPIC_OR_PARTITION"

var followerRules = []d.Rule{
	{Name: "follower-without-rack", Field: "Fetch.Topics.Partitions.ErrorCode", Pawl: notLeader, When: lacksRack},
	{Name: "follower-without-rack", Field: "Fetch.Brokers", Kafka: d.Absent, When: lacksRack},
	{Name: "follower-without-rack", Field: "ListOffsets.Topics.Partitions.ErrorCode", Kafka: "NONE", Pawl: notLeader, When: debugsTimestamp},
	{Name: "follower-behind", Field: "Fetch.Topics.Partitions.ErrorCode", Kafka: "OFFSET_OUT_OF_RANGE", Pawl: "OFFSET_NOT_AVAILABLE"},
	{Name: "empty-follower", Field: "ListOffsets.Topics.Partitions.LeaderEpoch", Kafka: "-1", Pawl: "0", When: debugsOffsetZero, Rare: true},
	{Name: "wrong-broker", Field: "DeleteRecords.Topics.Partitions.ErrorCode", Kafka: "INVALID_TOPIC_EXCEPTION", Pawl: notLeader},
	{Name: "wrong-broker", Field: "WriteTxnMarkers.Markers.Topics.Partitions.ErrorCode", Kafka: unknownPartition, Pawl: notLeader},
}

var otherCoordinatorRules = []d.Rule{
	{Name: "wrong-broker", Field: "OffsetCommit.Topics.Partitions.ErrorCode", Kafka: unknownPartition, Pawl: notCoordinator},
	{Name: "wrong-broker", Field: "TxnOffsetCommit.Topics.Partitions.ErrorCode", Kafka: unknownPartition, Pawl: notCoordinator},
	{Name: "wrong-broker", Field: "OffsetCommit.Topics.Partitions.ErrorCode", Kafka: "UNKNOWN_TOPIC_ID", Pawl: notCoordinator},
	{Name: "wrong-broker", Field: "TxnOffsetCommit.Topics.Partitions.ErrorCode", Kafka: "UNKNOWN_TOPIC_ID", Pawl: notCoordinator},
	{Name: "wrong-broker", Field: "InitProducerID.ErrorCode", Kafka: "INVALID_TRANSACTION_TIMEOUT", Pawl: notCoordinator},
	{Name: "wrong-broker", Field: "DescribeShareGroupOffsets.Groups.ErrorCode", Kafka: "NONE", Pawl: notCoordinator},
	{Name: "wrong-broker", Field: "JoinGroup.MemberID", Kafka: `""`, Pawl: `"member"`},
	{Name: "wrong-broker", Field: "DeleteGroups.Groups", Kafka: d.Absent, When: func(diff d.Difference) bool {
		return strings.Contains(diff.Pawl, notCoordinator)
	}},
}

func lacksRack(diff d.Difference) bool { return diff.Request.(*kmsg.FetchRequest).Rack == "" }

// debugsTimestamp matches a debugging client's lookup of another offset than the earliest or the latest.
func debugsTimestamp(diff d.Difference) bool {
	req := diff.Request.(*kmsg.ListOffsetsRequest)
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if t.Topic == diff.Keys[0] && fmt.Sprint(p.Partition) == diff.Keys[1] {
				return req.ReplicaID == -2 && p.Timestamp != -1 && p.Timestamp != -2
			}
		}
	}
	return false
}

// debugsOffsetZero matches a debugging client's lookup for which Kafka has found offset 0.
func debugsOffsetZero(diff d.Difference) bool {
	for _, t := range diff.KafkaResponse.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if t.Topic == diff.Keys[0] && fmt.Sprint(p.Partition) == diff.Keys[1] {
				return diff.Request.(*kmsg.ListOffsetsRequest).ReplicaID == -2 && p.Offset == 0
			}
		}
	}
	return false
}

// createReplicatedLog creates a topic of two partitions. Node 2 follows the first, and node 3 the second.
func createReplicatedLog(s *d.Sequence, suffix string) d.Topic {
	return s.CreateAssignedTopic(suffix, [][]int32{{1, 2}, {1, 3}}, timelessLog...)
}

// connectToFollower switches to node 2 or 3, and waits until it serves all records of the partitions that it follows.
func (l *testLogs) connectToFollower() {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = l.s.Int32N(2)
	l.s.Connect([]string{d.Node2, d.Node3}[p.Partition])
	for _, t := range l.topics {
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.Rack = 12, "rack"
		req.Topics = []kmsg.FetchRequestTopic{{Topic: t.Name, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		l.s.Await(req, func(resp kmsg.Response) bool {
			got := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
			return got.ErrorCode == 0 && got.HighWatermark == l.ends[logKey{t.Name, p.Partition}]
		})
	}
}

// openTransaction appends a batch to partition 0 of the first topic, in a transaction that lasts as long as the sequence.
func (l *testLogs) openTransaction() *txnClient {
	s := l.s
	c := &txnClient{s: s, topic: l.topics[0], transactionalID: s.Name("txn"), usesV2: s.Chance(50), acked: ackedBatches{}}
	initID := &kmsg.InitProducerIDRequest{TransactionalID: &c.transactionalID, TransactionTimeoutMillis: 600_000}
	producer := s.Send(initID).(*kmsg.InitProducerIDResponse)
	s.Cleanup(func() { s.SendUncompared(initID) })
	c.setProducer(producer.ProducerID, producer.ProducerEpoch)

	batch := newTestBatch(s)
	batch.header.Attributes = transactionalFlag
	batch.header.ProducerID, batch.header.ProducerEpoch, batch.header.FirstSequence = c.producerID, c.epoch, 0
	req := newProduce(s)
	req.Version, req.TransactionID = 12, &c.transactionalID // this version adds the partition to the transaction
	sendBatches(s, req, batchTarget{c.topic, 0, batch})
	l.ends[logKey{c.topic.Name, 0}] += int64(batch.header.NumRecords)
	return c
}

func queryFollower(s *d.Sequence) {
	l := &testLogs{s, []d.Topic{createReplicatedLog(s, "a"), createReplicatedLog(s, "b")}, map[logKey]int64{}}
	for range 6 {
		l.produce()
	}
	txn := l.openTransaction()
	l.connectToFollower()
	fetch := func() {
		req := l.newFetch(s.Version(kmsg.Fetch, 4))
		req.Rack = d.Mostly(s, "rack", "")
		s.Send(req)
	}
	produce := func() { sendBatches(s, newProduce(s), batchTarget{txn.topic, s.Int32N(2), newTestBatch(s)}) }
	describe := func() { describeProducers(s, txn.topic) }
	for range 200 {
		d.Pick(s, fetch, fetch, produce, describe, l.listOffsets, l.offsetForLeaderEpoch, l.deleteRecords)()
	}
	worker := shareConsumer{shareGroup: shareGroup{&groupClient{s, s.Name("group"), l.topics}}, id: "worker"}
	s.Send(worker.fetchRequest())
	worker.acknowledge(-1, nil)
	txn.writeMarker()
}

func queryOtherCoordinator(s *d.Sequence) {
	topic := createReplicatedLog(s, "a")
	l := &testLogs{s, []d.Topic{topic}, map[logKey]int64{}}
	txn := l.openTransaction()
	g := &groupClient{s, s.Name("group"), []d.Topic{topic, topic}}
	s.Send(&kmsg.OffsetCommitRequest{Version: 9, Group: g.group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
		Topic: topic.Name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}},
	}}})
	s.Cleanup(func() { s.SendUncompared(&kmsg.DeleteGroupsRequest{Groups: []string{g.group}}) })
	l.connectToFollower()

	id := memberIdentity{memberID: "member", epoch: 1}
	classic := &classicGroup{groupClient: g, protocolType: "consumer"}
	consumer, share, streams := &consumerGroup{groupClient: g}, shareGroup{g}, &streamsGroup{groupClient: g}
	state := shareStateTarget{group: g.group, topicID: topic.ID}
	for range 10 {
		for _, req := range []kmsg.Request{
			&kmsg.FindCoordinatorRequest{
				Version: s.Version(kmsg.FindCoordinator, 0), CoordinatorType: d.Pick[int8](s, 0, 1),
				CoordinatorKey: g.group, CoordinatorKeys: []string{g.group},
			},
			classic.joinRequest(&classicMember{id: d.Pick(s, "", id.memberID), protocols: classic.randomProtocols()}),
			classic.syncRequest(id),
			classic.leaveRequest(&classicMember{id: id.memberID}),
			consumer.heartbeatRequest(&consumerMember{memberIdentity: id, topics: []string{topic.Name}}),
			share.heartbeatRequest(&shareMember{id: id.memberID, epoch: id.epoch}),
			streams.newHeartbeat(&streamsMember{memberIdentity: id}, id.epoch),
			&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: g.randomGroupIDs()},
			&kmsg.StreamsGroupDescribeRequest{Groups: g.randomGroupIDs()},
			state.initializeRequest(0), state.readRequest(), state.summaryRequest(), state.deleteRequest(),
			(&shareStateClient{Sequence: s}).writeRequest(state),
		} {
			s.Send(req)
		}
		g.heartbeat(id)
		g.commit(d.Pick(s, id, nonMember))
		g.fetchOffsets(nonMember)
		for _, send := range []func(){
			g.deleteOffsets, g.describe, g.describeConsumer, g.list, g.deleteGroups,
			share.describeStartOffsets, share.alterStartOffsets, share.deleteStartOffsets,
			txn.initProducerID, txn.addPartitions, txn.addOffsets, txn.commitOffsets, txn.end, txn.describe, txn.list,
		} {
			send()
		}
	}
}
