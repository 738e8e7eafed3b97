package script

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/sharegroup"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

func TestDefaultClientsOutlastEachFault(t *testing.T) {
	for _, f := range lastingFaults {
		t.Run(f.name, func(t *testing.T) {
			served := script{"a check", f.play}.withServiceCheck()
			recovered := script{"a check", func(e *env) {
				served.play(e)
				e.await("the victim rejoins the ISR", func() bool { return len(e.partition().ISR) == 3 })
			}}
			for seed := range *seeds {
				if v := play(recovered, seed).Check.First(); v != nil {
					t.Errorf("seed %d: %s: %s", seed, v.Check, v.Text)
				}
			}
		})
	}
}

func mustPlay(t *testing.T, f func(*env)) {
	t.Helper()
	if v := play(script{"a check", f}, 1).Check.First(); v != nil {
		t.Errorf("%s: %s", v.Check, v.Text)
	}
}

func TestLeaderThatCanCommitKeepsItsClientsWithoutAController(t *testing.T) {
	for _, c := range []struct {
		mode     string
		replicas []node
	}{{"isr", []node{4}}, {"isr", []node{4, 3}}, {"quorum", []node{4, 3, 2}}} {
		mustPlay(t, func(e *env) {
			e.bootWithCommit(4, c.mode)
			e.create(topic, 1, c.replicas...)
			e.produce(acksAll, message{})
			e.RunFor(time.Second)
			e.kill(1, 2)
			for range 20 {
				e.request(4, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}})
				e.RunFor(time.Second)
				e.require(e.conns.Connected(4-1), "%+v: the leader has closed the connection", c)
				e.produce(acksAll, message{})
			}
		})
	}
}

func TestSuspendedLeaderReportsAnAppendedBatchAsUncertain(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.MinISR, e.config.Timing.MinSessionMillis = 2, e.config.SessionMillis // the leader is not fenced
		e.boot(3, 1)
		e.create(topic, 1, 2, 3)
		e.produce(acksAll, message{})
		unblock, began := e.block(2, 1, 3), e.Kernel.Now()
		e.produce(acksAll, message{}, kerr.RequestTimedOut)
		e.require(e.Kernel.Now().Sub(began) < 5*time.Second, "the request has waited for its own timeout")
		e.produce(acksAll, message{}, kerr.NotLeaderForPartition)
		unblock()
		e.settle()
		e.requireEqual("the offset after the uncertain batch", e.produce(acksAll, message{}).BaseOffset, 2)
	})
}

func TestLeaderGivesUpAfterLosingItsFollowersInTurn(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.MinISR = 2
		e.boot(4, 1)
		e.create(topic, 1, 2, 3, 4)
		e.block(2, 3)
		e.produce(acksAll, message{})
		e.requireEqual("the ISR", e.partition().ISR, []node{2, 4})
		e.block(2, 4)
		e.keepWriting(maxOutage)
		e.requireEqual("the leader", e.partition().Leader, 4)
		e.require(e.inSync(3), "the other follower has not joined the ISR")
	})
}

func TestOnlyASurvivorKeepsTheConnectionOfALookup(t *testing.T) {
	for _, othersExit := range []bool{true, false} {
		mustPlay(t, func(e *env) {
			e.bootWithCommit(3, "isr")
			e.create(topic, 1, 1, 2, 3)
			if othersExit {
				e.kill(2, 3)
			} else {
				e.block(1, 2, 3)
			}
			e.RunFor(10 * time.Second)
			e.request(1, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}}, kerr.LeaderNotAvailable)
			e.RunFor(time.Second)
			e.requireEqual("the connection is open", e.conns.Connected(0), othersExit)
		})
	}
}

// Health advises this step, since the cluster cannot see the fault.
func TestStoppingANodeThatClientsCannotReachRestoresService(t *testing.T) {
	mustPlay(t, lastingFault{"is cut from its clients, and stopped", true, func(e *env, m *cluster.Machine, _ []node) {
		e.Net.Block(m.Host(), cluster.ClientHost(0))
		e.stop(m.NodeID())
	}}.play)
}

func TestShareLocksSurviveBeingSentAway(t *testing.T) {
	const accept = 1
	mustPlay(t, func(e *env) {
		e.boot(3, 3, cluster.Setting("share.coordinator.state.topic.num.partitions", 1), cluster.Setting("offsets.topic.num.partitions", 1))
		e.create(topic, 1, 1)
		e.create("other", 1, 2)
		e.request(1, (&sharegroup.Group{ID: group, Configs: map[string]string{"share.auto.offset.reset": "earliest"}}).ConfigureRequest())
		e.produce(acksAll, message{})
		e.retry(&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}})
		e.moveInternal(metadata.ConsumerOffsets, 1)
		member := new("share-member-0000001AA")
		e.retry(&kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: *member, SubscribedTopicNames: []string{topic}})
		var epoch int32
		e.repeat("a share fetch", func() bool {
			resp := e.send(e.conns, 1, &kmsg.ShareFetchRequest{
				GroupID: new(group), MemberID: member, ShareSessionEpoch: epoch, MaxWaitMillis: 200, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 1,
				Topics: []kmsg.ShareFetchRequestTopic{{TopicID: e.topicID(topic), Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
			})().(*kmsg.ShareFetchResponse)
			epoch++
			return len(resp.Topics) > 0 && len(resp.Topics[0].Partitions[0].AcquiredRecords) > 0
		})
		e.block(1, 2, 3)
		e.RunFor(10 * time.Second)
		e.request(1, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("other")}}})
		e.RunFor(time.Second)
		e.requireEqual("the connection is open", e.conns.Connected(0), false)
		e.send(e.conns, 1, &kmsg.ShareAcknowledgeRequest{
			GroupID: new(group), MemberID: member, ShareSessionEpoch: epoch,
			Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: e.topicID(topic), Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
				AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{AcknowledgeTypes: []int8{accept}}},
			}}}},
		})()
		e.requireEqual("the accepted records", e.Machine(1).Node.Sample(0).Shares.Accepted, int64(1))
	})
}
