package script

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/record"
)

var commitModes = []string{"isr", "quorum"}

func TestLeaderKeepsAcksOneRecordsWhileNoWriteWaits(t *testing.T) {
	for _, mode := range commitModes {
		for _, seconds := range []int{12, 60} {
			mustPlay(t, func(e *env) {
				e.bootWithCommit(4, mode)
				e.create(topic, 1, 2, 3, 4)
				heal := e.dropLargePackets(2, 3, 4)
				for range seconds {
					e.produce(1, message{valueBytes: largeValueBytes})
					e.never(time.Second, "the leader hands over", func() bool { return e.partition().Leader != 2 })
				}
				heal()
				e.settle()
				e.requireEqual("the offset after the acknowledged records", e.produce(acksAll, message{}).BaseOffset, seconds)
			})
		}
	}
}

func TestLargeHealthReportsDelayNoHeartbeat(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.Scenario = swarm.NotifierOutage // runs the monitors
		e.boot(3, 1)
		e.create(topic, 1, 2, 3)
		var partitions []history.Partition
		for i := range 30 { // the leader reports the traffic of each
			busy := history.Partition{Topic: fmt.Sprintf("%0200d", i)}
			e.create(busy.Topic, 1, 2)
			partitions = append(partitions, busy)
		}
		e.dropLargePackets(2, 1)
		for _, p := range partitions {
			batch := record.NewBuilder().Append(e.Clocks.Now(), nil, nil).Build(record.Options{})
			e.request(2, kafka.ProduceRequest(p, batch, waitLimit))
		}
		e.never(12*time.Second, "the leader is fenced", func() bool { return e.partition().Leader != 2 })
		e.block(2, 1)
		e.await("a leader without heartbeats is replaced", func() bool { return e.partition().Leader == 3 })
	})
}

func TestWaitingWriteDoesNotCostAcknowledgedRecords(t *testing.T) {
	for _, mode := range commitModes {
		for _, age := range []time.Duration{0, time.Minute} {
			mustPlay(t, func(e *env) {
				e.config.MinISR = 2
				e.bootWithCommit(4, mode)
				e.create(topic, 1, 2, 3, 4)
				e.dropLargePackets(2, 3, 4)
				e.produce(1, message{valueBytes: largeValueBytes})
				e.never(age, "the leader hands over", func() bool { return e.partition().Leader != 2 })
				e.requireEqual("the changes of leader", e.keepWriting(20*time.Second), 0)
			})
		}
	}
}

func TestSelfFencingCausesNoUncleanElection(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.MinISR = 2
		e.boot(5, 1)
		e.create(topic, 1, 2, 3, 4)
		e.create("unclean", 1, 2, 5)
		e.request(1, kafka.SetConfigRequest(kmsg.ConfigResourceTypeTopic, "unclean", "unclean.leader.election.enable", "true"))
		e.request(1, kafka.SetConfigRequest(kmsg.ConfigResourceTypeTopic, "unclean", "min.insync.replicas", "1"))
		e.kill(5)
		e.settle()
		e.dropLargePackets(2, 3, 4)
		e.requireEqual("the changes of leader beside a lagging replica", e.keepWriting(20*time.Second), 0)
		e.start(5)
		e.requireEqual("the changes of leader once it has caught up", e.keepWriting(20*time.Second), 1)
	})
}

func TestSoleVoterGoesOnAcceptingAcksOne(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.MinISR = 2
		e.boot(3, 1)
		e.create(topic, 1, 1, 2, 3)
		e.dropLargePackets(1, 2, 3)
		e.keepWriting(20 * time.Second)
		e.produce(1, message{})
	})
}

func TestHandoversEndWhenNoneHelps(t *testing.T) {
	for _, mode := range commitModes {
		mustPlay(t, func(e *env) {
			e.bootWithCommit(3, mode)
			e.create(topic, 1, 1, 2, 3)
			e.produce(acksAll, message{})
			e.dropLargePackets(1, 2, 3)
			heal := e.dropLargePackets(2, 3)
			changes := e.keepWriting(2 * time.Minute)
			e.require(changes <= 3, "%s: the leader changed %d times, more than once for each broker", mode, changes)
			heal()
			e.settle()
			e.produce(acksAll, message{})

			// The commit lets the same brokers hand over again.
			leader := e.partition().Leader
			e.dropLargePackets(leader, without(e.NodeIDs(), leader)...)
			e.requireEqual("the changes of leader in a later fault", e.keepWriting(maxOutage), 1)
		})
	}
}

func TestReturningFollowersCauseNoHandover(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.MinISR = 2
		e.boot(4, 1)
		e.create(topic, 1, 2, 3, 4)
		e.kill(3, 4)
		e.settle()
		e.keepWriting(10 * time.Second)
		// They reach the controller at once, and the leader only after a moment.
		unblock := e.block(2, 3, 4)
		e.start(3, 4)
		changes := e.keepWriting(3 * time.Second)
		unblock()
		e.requireEqual("the changes of leader", changes+e.keepWriting(10*time.Second), 0)
	})
}

func TestControllerThatIsCutFromItsFollowersHandsOver(t *testing.T) {
	for _, mode := range commitModes {
		mustPlay(t, func(e *env) {
			e.config.MinISR, e.config.Commit = 2, swarm.QuorumByDefault
			e.boot(5, 5)
			controller := e.Controller().NodeID()
			others := without(e.NodeIDs(), controller)
			e.create(topic, 1, controller, others[0], others[1])
			e.configure(topic, metadata.CommitConfig, mode)
			e.produce(acksAll, message{})
			e.RunFor(2 * time.Second)
			e.block(controller, others[0], others[1])
			e.keepWriting(maxOutage)
			e.produce(acksAll, message{})
		})
	}
}

func TestControllerResignsAtMostOnceForABrokerThatIsDown(t *testing.T) {
	for _, c := range []struct {
		silent   bool
		replicas int
		want     int
	}{{false, 1, 0}, {true, 3, 0}, {true, 1, 1}} {
		mustPlay(t, func(e *env) {
			e.bootWithCommit(3, "isr")
			controller := e.Controller()
			nodes := append(without(e.NodeIDs(), controller.NodeID()), controller.NodeID())
			e.create(topic, 1, nodes[:c.replicas]...)
			if c.silent {
				e.block(nodes[0], nodes[1:]...)
			} else {
				e.kill(nodes[0])
			}
			changes := 0
			e.RunUntil(3*time.Minute, func() bool {
				if current := e.Controller(); current != nil && current != controller {
					controller = current
					changes++
				}
				return false
			})
			e.require(changes == c.want, "%+v: the controller changed %d times", c, changes)
		})
	}
}

// dedicatedController makes the first node a controller without a broker.
type dedicatedController struct{ cluster.NopObserver }

func (dedicatedController) Starting(m *cluster.Machine, cfg *broker.Config) {
	if m.NodeID() == 1 {
		cfg.Role = metadata.ControllerRole
	}
}

func TestLookupKeepsItsConnectionUnlessAnotherBrokerCanKnowBetter(t *testing.T) {
	for name, c := range map[string]struct {
		fault    func(e *env)
		wantOpen bool
	}{
		"the controller is paused": {func(e *env) { e.Machine(1).Pause(e.Kernel.Now().Add(time.Hour)) }, true},
		"only this broker is cut":  {func(e *env) { e.block(3, 1) }, false},
		"the others knew more when the controller stopped": {func(e *env) {
			e.block(3, 1)
			e.RunFor(10 * time.Second)
			e.Machine(1).Pause(e.Kernel.Now().Add(time.Hour))
		}, false},
	} {
		mustPlay(t, func(e *env) {
			e.observers = append(e.observers, dedicatedController{})
			e.boot(4, 1)
			e.create(topic, 1, 2, 3, 4)
			c.fault(e)
			for second := range 30 {
				e.RunFor(time.Second)
				if second < 5 && !c.wantOpen {
					continue // the broker does not know yet that its metadata is stale
				}
				e.request(3, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}})
				e.RunFor(100 * time.Millisecond)
				e.requireEqual(name+": the connection is open", e.conns.Connected(3-1), c.wantOpen)
			}
		})
	}
}

func TestRecoveryWaitsOverlap(t *testing.T) {
	const wait = 45 * time.Second
	mustPlay(t, func(e *env) {
		e.bootWithCommit(3, "quorum")
		e.create(topic, 1, 1, 2, 3)
		e.produce(acksAll, message{})
		e.RunFor(time.Second)
		e.kill(1, 2, 3)
		e.start(2, 3)
		hasNewLeader := func() bool { return e.partition().Leader > 1 }
		e.never(wait-time.Second, "a leader is elected before the wait has passed", hasNewLeader)
		e.await("a leader is elected", hasNewLeader)
	})
}

func TestFencedBrokerStaysListedOnlyForProducersOfLibrdkafka(t *testing.T) {
	librdkafka, listAll := handshake("confluent-kafka-python", 3), kmsg.NewPtrMetadataRequest()
	findCoordinator := &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"id"}}
	mustPlay(t, func(e *env) {
		e.boot(3, 1)
		e.create(topic, 1, 1, 2)
		e.stop(3)
		e.settle()
		check := func(client string, want int, requests ...kmsg.Request) {
			if got := e.listedBrokers(2, requests...); len(got) != want {
				t.Errorf("%s gets the brokers %v, want %d", client, got, want)
			}
		}
		check("Java", 2, handshake("apache-kafka-java", 4), topicLookup(true))
		check("an admin client", 2, librdkafka, listAll)
		check("an admin client that describes a topic", 2, librdkafka, listAll, topicLookup(false))
		e.RunFor(20 * time.Second)
		check("a producer", 3, librdkafka, listAll, topicLookup(true))
		check("a producer with another software name", 3, handshake("karafka", 3), topicLookup(true))
		check("a producer that creates no topics", 3, librdkafka, topicLookup(false))
		check("a transactional producer that lists topics", 3, librdkafka, findCoordinator, listAll)
		e.RunFor(11 * time.Second)
		check("a later producer", 2, librdkafka, topicLookup(true))
	})
}

func TestRestartedBrokerListsItselfForProducersOfLibrdkafka(t *testing.T) {
	librdkafka := handshake("confluent-kafka-python", 3)
	mustPlay(t, func(e *env) {
		e.boot(3, 1)
		e.create(topic, 1, 1, 2)
		e.stop(2)
		e.stop(3)
		e.settle()
		e.start(3)
		e.await("node 3 serves", e.Machine(3).Serving)
		defer e.block(3, 1)() // keeps it fenced
		e.requireEqual("Java's brokers", e.listedBrokers(3, handshake("apache-kafka-java", 4), topicLookup(true)), []node{1})
		e.requireEqual("an admin client's brokers", e.listedBrokers(3, librdkafka, kmsg.NewPtrMetadataRequest()), []node{1})
		e.requireEqual("a producer's brokers", e.listedBrokers(3, librdkafka, topicLookup(true)), []node{1, 3})
	})
}

func TestMetadataStaysRecentWithAConfirmTimeoutBelowTheHeartbeatInterval(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.Timing = swarm.Timing{LeaseMillis: -1, HeartbeatMillis: 1000, ConfirmMillis: 100}
		e.boot(3, 1)
		e.RunFor(time.Second)
		e.never(5*time.Second, "retention and compaction pause between two heartbeats", func() bool {
			return !e.Machine(2).Node.Table().MetadataRecent(e.Machine(2).Now())
		})
	})
}
