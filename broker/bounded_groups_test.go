package broker_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	stateKinds = append(stateKinds, stateKind{
		name: "groups", small: 600, full: 100_000,
		settings: []metadata.Config{{Name: "offsets.topic.num.partitions", Value: "2"}},
		fill:     abandonGroups,
		chores: []chore{
			{name: "commit", run: func(n *steppedNode, _ int) { n.commit("t", 0, 1) }},
		},
	})
}

const offsetsPerGroup = 12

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
	n.commit("t", 0, size)
}

// commit commits the offsets of a topic for the groups in [from, to).
func (n *steppedNode) commit(topic string, from, to int) {
	var requests []wire.Request
	for i := from; i < to; i++ {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Version, req.Group, req.Topics = 8, abandonedID(i), []kmsg.OffsetCommitRequestTopic{{Topic: topic}}
		for p := range int32(offsetsPerGroup) {
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p})
		}
		requests = append(requests, asked(req))
	}
	for chunk := range slices.Chunk(requests, 500) {
		for _, resp := range n.askAll(chunk...) {
			if code := resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
				n.tb.Fatalf("commit: error %d", code)
			}
		}
	}
}
