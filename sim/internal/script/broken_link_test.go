package script

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/sharegroup"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage"
)

// moveInternal gives the first partition of an internal topic to a node.
func (e *env) moveInternal(name string, leader node) {
	move := reassignment(append([]node{leader}, without(e.NodeIDs(), leader)...)...)
	move.Topics[0].Topic = name
	e.request(1, move)
	e.await(name+" has the leader", func() bool {
		e.send(e.conns, 1, &kmsg.ElectLeadersRequest{TimeoutMillis: timeoutMillis})()
		t, _ := e.image().Topic(name)
		p, _ := e.image().Partition(t.ID, 0)
		return p.Leader == leader
	})
}

// repeat sends requests until one succeeds, within maxOutage.
func (e *env) repeat(what string, succeeds func() bool) {
	for end := e.Kernel.Now().Add(maxOutage); !succeeds(); e.RunFor(clientBackoff) {
		e.require(e.Kernel.Now() < end, "%s has not succeeded for %v", what, maxOutage)
	}
}

func TestTransactionCommitsAcrossABrokenLink(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.boot(3, 1, cluster.Setting("transaction.state.log.num.partitions", 1))
		e.retry(&kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{group}})
		e.moveInternal(metadata.TransactionState, 2)
		e.create(topic, 1, 3, 1)
		e.block(2, 3)
		e.commitTransaction()
	})
}

func TestRegistryRespondsAcrossABrokenLink(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.boot(3, 1)
		setMode := func(to node) bool {
			req := registrywire.Request{Op: registrywire.OpSetMode, Subject: "s", Mode: "READONLY"}
			_, err := registrywire.ResponseOf(e.send(e.conns, to, req.Wrap())())
			e.require(err != registrywire.ErrFeatureLevel, "the response has lost its tagged field")
			return err == nil
		}
		e.repeat("the first write", func() bool { return setMode(1) })
		e.moveInternal(metadata.Schemas, 2)
		e.block(2, 3)
		e.repeat("a write through the node that is cut from the coordinator", func() bool { return setMode(3) })
	})
}

func TestShareGroupConsumesAcrossABrokenLink(t *testing.T) {
	const deadLetters, reject = "dlq.scripted", 3
	mustPlay(t, func(e *env) {
		e.boot(3, 1, cluster.Setting("share.coordinator.state.topic.num.partitions", 1), cluster.Setting("offsets.topic.num.partitions", 1))
		e.create(topic, 1, 3, 1)
		e.create(deadLetters, 1, 2, 1)
		e.request(1, kafka.SetConfigRequest(kmsg.ConfigResourceTypeTopic, deadLetters, "errors.deadletterqueue.group.enable", "true"))
		configs := map[string]string{"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": deadLetters}
		e.request(1, (&sharegroup.Group{ID: group, Configs: configs}).ConfigureRequest())
		e.produce(acksAll, message{})
		e.retry(&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}})
		e.moveInternal(metadata.ConsumerOffsets, 1)
		member := new("share-member-0000001AA")
		e.retry(&kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: *member, SubscribedTopicNames: []string{topic}})
		e.RunFor(maxOutage) // for the creation of the share state
		e.moveInternal(metadata.ShareGroupState, 2)
		e.block(2, 3)

		var epoch int32
		fetch := func(p kmsg.ShareFetchRequestTopicPartition) (acquired bool) {
			resp := e.send(e.conns, 3, &kmsg.ShareFetchRequest{
				GroupID: new(group), MemberID: member, ShareSessionEpoch: epoch,
				MaxWaitMillis: 200, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 1, BatchSize: 1,
				Topics: []kmsg.ShareFetchRequestTopic{{TopicID: e.topicID(topic), Partitions: []kmsg.ShareFetchRequestTopicPartition{p}}},
			})().(*kmsg.ShareFetchResponse)
			epoch++
			return len(resp.Topics) > 0 && len(resp.Topics[0].Partitions[0].AcquiredRecords) > 0
		}
		e.repeat("a share fetch", func() bool { return fetch(kmsg.ShareFetchRequestTopicPartition{}) })
		fetch(kmsg.ShareFetchRequestTopicPartition{
			AcknowledgementBatches: []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{{AcknowledgeTypes: []int8{reject}}},
		})
		e.await("the dead letter is written", func() bool {
			status, _ := e.Machine(2).Node.Table().Summary(storage.LogID{Topic: e.topicID(deadLetters)})
			return status.HighWatermark > 0
		})
	})
}

func TestIdlePartitionDoesNotWaitAgainForADisconnectedFollower(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.boot(3, 1)
		e.create(topic, 1, 2, 3, 1)
		e.produce(acksAll, message{})
		e.block(2, 3)
		e.RunFor(20 * time.Second)
		e.require(e.inSync(3), "the follower has left the ISR of an idle partition")
		start := e.Kernel.Now()
		e.produce(acksAll, message{})
		took := e.Kernel.Now().Sub(start)
		e.require(took < time.Second, "the write took %v", took)
	})
}

func TestWriteThatDoesNotWaitLeavesADisconnectedFollowerItsTime(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.boot(3, 1)
		e.create(topic, 1, 2, 3, 1)
		e.produce(acksAll, message{}) // the follower has begun to fetch
		e.block(2, 3)
		e.RunFor(20 * time.Second)
		e.produce(1, message{})
		e.never(4*time.Second, "the follower leaves the ISR", func() bool { return !e.inSync(3) })
	})
}

func TestBrokerOmitsItselfWhileAnotherReportsItFenced(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.boot(3, 1)
		e.create(topic, 1, 2)
		noTopics := []kmsg.MetadataRequestTopic{}
		listsItself := func(topics []kmsg.MetadataRequestTopic) bool {
			resp := e.send(e.conns, 2, &kmsg.MetadataRequest{Topics: topics})().(*kmsg.MetadataResponse)
			lists := func(id int32) bool {
				return slices.ContainsFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id })
			}
			e.require(lists(resp.ControllerID), "the controller %d is not listed", resp.ControllerID)
			return lists(2)
		}
		e.block(2, 1)
		e.repeat("omitting the fenced broker", func() bool { return !listsItself(noTopics) })
		e.require(listsItself(nil), "the broker is omitted beside a partition that it still serves")
		e.block(2, 3)
		e.repeat("listing the broker when no other is known to run", func() bool { return listsItself(noTopics) })
	})
}
