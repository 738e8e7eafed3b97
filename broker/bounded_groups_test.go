package broker_test

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// fewShards makes each shard large, and turns the monitor off, whose evaluation would be the largest step.
func fewShards(more ...metadata.Config) []metadata.Config {
	return append(more,
		metadata.Config{Name: "offsets.topic.num.partitions", Value: "2"},
		metadata.Config{Name: "transaction.state.log.num.partitions", Value: "2"},
		metadata.Config{Name: "share.coordinator.state.topic.num.partitions", Value: "2"},
		metadata.Config{Name: "pawl.monitor.interval.ms", Value: "0"})
}

func init() {
	const listed, named = 200, 500 // bytes for each entry of a response, and for each key of a request
	stateKinds = append(stateKinds, stateKind{
		name: "monitored groups", small: 600, full: 100_000, fill: abandonGroups,
		settings: []metadata.Config{{Name: "pawl.metrics.max.groups", Value: "600"}},
		chores: []chore{
			{name: "monitor for a minute", run: func(n *steppedNode, _ int) { n.runFor(time.Minute) }},
			{name: "scrape", run: scrapeGroups},
		},
	}, stateKind{
		name: "abandoned groups", small: 300, full: 100_000, fill: abandonGroups,
		settings: fewShards(metadata.Config{Name: "pawl.offsets.max.abandoned.groups", Value: fmt.Sprint(maxAbandoned)}),
		chores:   []chore{{name: "expire the oldest", run: expireAbandonedGroups}},
	}, stateKind{
		name: "groups", small: 300, full: 100_000, fill: abandonGroups,
		settings: fewShards(metadata.Config{Name: "offsets.retention.minutes", Value: "10080"}),
		chores: []chore{
			{name: "list", run: (*steppedNode).wantGroups, bytesPerItem: listed},
			{name: "list each shard", run: listEachShard, bytesPerItem: listed / 2},
			{name: "fetch all offsets", run: fetchAllOffsets, bytesPerItem: named},
			{name: "create a topic", run: func(n *steppedNode, _ int) { n.createTopic("other", 1); n.runFor(time.Second) }},
			{name: "check for expiry", run: func(n *steppedNode, _ int) { n.runFor(11 * time.Minute) }},
			{name: "load", fillsMaps: true, run: func(n *steppedNode, size int) { n.reload(); n.unmeasured(func() { n.wantGroups(size) }) }},
			{name: "expire", run: func(n *steppedNode, _ int) { n.skipWeeks(); n.runFor(21 * time.Minute); n.wantGroups(0) }},
		},
	}, stateKind{
		name: "offsets of a deleted topic", small: 300, full: 100_000, settings: fewShards(), fill: abandonGroups,
		chores: []chore{{name: "delete", run: func(n *steppedNode, _ int) { n.deleteTopic("t"); n.wantGroups(0) }}},
	}, stateKind{
		name: "offsets in the trash", small: 300, full: 100_000, fill: abandonGroups,
		settings: fewShards(metadata.Config{Name: metadata.TrashRetentionConfig, Value: "3600000"}),
		chores:   []chore{{name: "delete", run: func(n *steppedNode, size int) { n.deleteTopic("t"); n.unmeasured(func() { n.wantGroups(size) }) }}},
	}, stateKind{
		name: "empty groups", small: 1000, full: 100_000, settings: fewShards(), fill: leaveGroups,
		chores: []chore{
			{name: "create a topic", run: func(n *steppedNode, _ int) { n.createTopic("other", 1); n.runFor(time.Second) }},
			{name: "load", fillsMaps: true, run: func(n *steppedNode, size int) { n.reload(); n.unmeasured(func() { n.wantGroups(size) }) }},
			{name: "expire", run: func(n *steppedNode, _ int) { n.runFor(21 * time.Minute); n.wantGroups(0) }},
		},
	}, stateKind{
		name: "share partitions", small: 50, full: 10_000, settings: fewShards(), fill: leaveShareGroups,
		chores: []chore{
			{name: "load", fillsMaps: true, run: func(n *steppedNode, _ int) { n.reload() }},
			{name: "delete the topic", run: func(n *steppedNode, _ int) { n.deleteTopic("t"); n.wantSharePartitions(0) }},
		},
	}, stateKind{
		name: "transactional ids", small: 1000, full: 100_000, settings: fewShards(), fill: initTransactionalIDs,
		chores: []chore{
			{name: "list", run: (*steppedNode).wantTransactionalIDs, bytesPerItem: listed},
			{name: "load", fillsMaps: true, run: func(n *steppedNode, _ int) { n.reload() }},
			{name: "expire", run: func(n *steppedNode, _ int) { n.skipWeeks(); n.runFor(61 * time.Minute); n.wantTransactionalIDs(0) }},
		},
	}, stateKind{
		name: "open transactions", small: 1000, full: 20_000, settings: fewShards(), fill: openTransactions,
		chores: []chore{
			{name: "create a topic", run: func(n *steppedNode, _ int) { n.createTopic("other", 1); n.runFor(time.Second) }},
			{name: "load", fillsMaps: true, run: func(n *steppedNode, _ int) { n.reload() }},
			{name: "time out", run: timeOutTransactions},
		},
	})
}

const offsetsPerGroup, maxAbandoned = 12, 100

func expireAbandonedGroups(n *steppedNode, _ int) {
	n.skipWeeks()
	n.runFor(21 * time.Minute)
	if kept := len(n.ask(&kmsg.ListGroupsRequest{Version: 5}).(*kmsg.ListGroupsResponse).Groups); kept > maxAbandoned {
		n.tb.Fatalf("%d groups are kept, want at most %d", kept, maxAbandoned)
	}
}

func abandonedID(i int) string { return fmt.Sprint("console-consumer-", i*7919%1_000_003) }

// findCoordinator creates the topic of a type of coordinator, and waits until its shards are loaded.
func (n *steppedNode) findCoordinator(keyType int8) {
	find := &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "g", CoordinatorType: keyType}
	n.ask(find)
	n.runFor(time.Second)
}

func abandonGroups(n *steppedNode, size int) {
	n.createTopic("t", offsetsPerGroup)
	n.findCoordinator(0)
	n.inChunks(size, func(i int) kmsg.Request { return commitAll(abandonedID(i), "t", 0) }, commitCode)
}

func commitAll(group, topic string, offset int64) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Topics = 8, group, []kmsg.OffsetCommitRequestTopic{{Topic: topic}}
	for p := range int32(offsetsPerGroup) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: offset})
	}
	return req
}

func commitCode(b wire.Body) int16 {
	return b.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

// inChunks sends size requests, and checks that none of them fails.
func (n *steppedNode) inChunks(size int, request func(i int) kmsg.Request, code func(wire.Body) int16) {
	for from := 0; from < size; from += 500 {
		var requests []wire.Request
		for i := from; i < min(from+500, size); i++ {
			requests = append(requests, asked(request(i)))
		}
		for _, resp := range n.askAll(requests...) {
			if code(resp) != 0 {
				n.tb.Fatalf("a request failed: %+v", resp)
			}
		}
	}
}

func consumerJoin(group, member string, topics ...string) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, group, member, 60_000
	req.SubscribedTopicNames, req.Topics = topics, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return req
}

func consumerCode(b wire.Body) int16 { return b.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode }
func shareCode(b wire.Body) int16    { return b.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode }

// leaveGroups creates consumer groups whose only member has left.
func leaveGroups(n *steppedNode, size int) {
	n.createTopic("t", 1)
	n.findCoordinator(0)
	n.inChunks(2*size, func(i int) kmsg.Request {
		req := consumerJoin(abandonedID(i/2), "m", "t")
		req.MemberEpoch = int32(-(i % 2))
		return req
	}, consumerCode)
}

// leaveShareGroups creates share groups that have state in each partition of a topic, and whose sessions then expire.
func leaveShareGroups(n *steppedNode, size int) {
	n.createTopic("t", offsetsPerGroup)
	n.findCoordinator(0)
	n.inChunks(size, func(i int) kmsg.Request {
		return &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: abandonedID(i), MemberID: "m", SubscribedTopicNames: []string{"t"}}
	}, shareCode)
	n.runFor(time.Minute)
	n.wantSharePartitions(size * offsetsPerGroup)
}

func initTransactionalIDs(n *steppedNode, size int) {
	n.findCoordinator(1)
	for i := range size {
		n.initProducer(abandonedID(i))
	}
}

func (n *steppedNode) initProducer(id string) *kmsg.InitProducerIDResponse {
	for {
		req := &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &id, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
		switch resp := n.ask(req).(*kmsg.InitProducerIDResponse); resp.ErrorCode {
		case 0:
			return resp
		case wire.Code(wire.ErrCoordinatorLoading): // it waits for a block of producer ids
			n.runFor(time.Millisecond)
		default:
			n.tb.Fatalf("InitProducerId: error %d", resp.ErrorCode)
		}
	}
}

func openTransactions(n *steppedNode, size int) {
	n.createTopic("t", 1)
	n.findCoordinator(1)
	n.inChunks(size, func(i int) kmsg.Request {
		producer := n.initProducer(abandonedID(i))
		return &kmsg.AddPartitionsToTxnRequest{
			Version: 3, TransactionalID: abandonedID(i), ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}},
		}
	}, func(b wire.Body) int16 { return b.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode })
}

func timeOutTransactions(n *steppedNode, size int) {
	n.runFor(2 * time.Minute)
	n.unmeasured(func() {
		resp := n.ask(&kmsg.ListTransactionsRequest{StateFilters: []string{"CompleteAbort"}}).(*kmsg.ListTransactionsResponse)
		if len(resp.TransactionStates) != size {
			n.tb.Fatalf("%d transactions are aborted, want %d", len(resp.TransactionStates), size)
		}
	})
}

// listEachShard lists the groups as a backup does.
func listEachShard(n *steppedNode, size int) {
	listed := 0
	for shard := range int32(2) {
		req := &kmsg.ListGroupsRequest{Version: 5}
		backupwire.SetShard(&req.UnknownTags, shard)
		listed += len(n.ask(req).(*kmsg.ListGroupsResponse).Groups)
	}
	if listed != size {
		n.tb.Fatalf("listed %d groups, want %d", listed, size)
	}
}

// reload restarts the node, and lets its coordinators load.
func (n *steppedNode) reload() {
	n.restart()
	n.runFor(10 * time.Second)
}

// skipWeeks moves the wall clock beyond every default retention.
func (n *steppedNode) skipWeeks() { n.skipped += 14 * 24 * time.Hour }

func (n *steppedNode) deleteTopic(name string) {
	if code := n.ask(&kmsg.DeleteTopicsRequest{Version: 4, TopicNames: []string{name}}).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode; code != 0 {
		n.tb.Fatalf("deleting %s: error %d", name, code)
	}
	n.runFor(10 * time.Second)
}

func (n *steppedNode) wantGroups(want int) {
	if resp := n.ask(&kmsg.ListGroupsRequest{Version: 5}).(*kmsg.ListGroupsResponse); resp.ErrorCode != 0 || len(resp.Groups) != want {
		n.tb.Fatalf("listed %d groups with error %d, want %d", len(resp.Groups), resp.ErrorCode, want)
	}
}

func (n *steppedNode) wantTransactionalIDs(want int) {
	if resp := n.ask(&kmsg.ListTransactionsRequest{}).(*kmsg.ListTransactionsResponse); resp.ErrorCode != 0 || len(resp.TransactionStates) != want {
		n.tb.Fatalf("listed %d transactional ids with error %d, want %d", len(resp.TransactionStates), resp.ErrorCode, want)
	}
}

func (n *steppedNode) wantSharePartitions(want int) {
	got := 0
	n.node.ShareStores(func(_ storage.LogID, _ record.LeaderEpoch, store *broker.ShareStore) {
		for range store.All() {
			got++
		}
	})
	if got != want {
		n.tb.Fatalf("the node stores %d share partitions, want %d", got, want)
	}
}

// fetchAllOffsets asks for the offsets of all groups in one request.
func fetchAllOffsets(n *steppedNode, size int) {
	req := &kmsg.OffsetFetchRequest{Version: 8}
	for i := range size {
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: abandonedID(i), MemberEpoch: -1})
	}
	groups := n.ask(req).(*kmsg.OffsetFetchResponse).Groups
	if len(groups) != size {
		n.tb.Fatalf("the response has %d groups, want %d", len(groups), size)
	}
	for i, g := range groups {
		if g.Group != abandonedID(i) || len(g.Topics) != 1 {
			n.tb.Fatalf("entry %d is %+v, want the offsets of %s", i, g, abandonedID(i))
		}
	}
}

// scrape takes a sample as the metrics endpoint does.
func (n *steppedNode) scrape() (s telemetry.Sample) {
	var next func() (telemetry.Sample, bool)
	n.onLoop(func() { next = n.node.SampleInSlices(telemetry.WithActiveGroups) })
	for done := false; !done; {
		n.onLoop(func() { s, done = next() })
	}
	return s
}

func scrapeGroups(n *steppedNode, size int) {
	s := n.scrape()
	if got := s.GroupCounts.ByState["Empty"]; got != size {
		n.tb.Errorf("the sample counts %d empty groups, want %d", got, size)
	}
	if len(s.Groups) != 600 {
		n.tb.Errorf("the sample describes %d groups, want pawl.metrics.max.groups", len(s.Groups))
	}
}
