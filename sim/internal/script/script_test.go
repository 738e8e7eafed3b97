package script

import (
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/record"
)

var seeds = flag.Uint64("seeds", 5, "runs of each script")

func play(s script, seed uint64) *cluster.Cluster {
	run := cluster.New(seed, swarm.Plain())
	s.run(run)
	return run
}

func TestScriptsPass(t *testing.T) {
	for _, s := range scripts {
		t.Run(s.check, func(t *testing.T) {
			for seed := range *seeds {
				if v := play(s.withServiceCheck(), seed).Check.First(); v != nil {
					t.Errorf("seed %d: %s: %s", seed, v.Check, v.Text)
				}
			}
		})
	}
}

func TestViolationEndsTheScriptAndFailsTheRun(t *testing.T) {
	v := play(script{"a check", func(e *env) {
		e.boot(1, 1)
		e.create(topic, 1, 2)
		t.Error("the script went on")
	}}, 1).Check.First()
	if v == nil || v.Check != "a check" || !strings.Contains(v.Text, "INVALID_REPLICA_ASSIGNMENT") {
		t.Errorf("got %+v", v)
	}
}

func TestANodeThatNeverResumesFails(t *testing.T) {
	v := play(script{"a check", func(e *env) {
		e.boot(2, 1)
		e.create(topic, 1, 2)
		e.Machine(2).Pause(e.Kernel.Now().Add(time.Hour))
	}}.withServiceCheck(), 1).Check.First()
	if v == nil || v.Check != "service resumes" {
		t.Errorf("got %+v, want a violation of the last step", v)
	}
}

func TestClockJumpDuringRecoveryExpiresNothing(t *testing.T) {
	v := play(script{"a check", func(e *env) {
		e.boot(1, 1, cluster.Setting("log.retention.check.interval.ms", 100))
		e.CleanupTopics[topic] = true
		e.create(topic, 1, 1)
		e.configure(topic, "retention.ms", "600000")
		e.produce(acksAll, message{timestamp: e.Clocks.Now(), valueBytes: 100})
		m := e.Machine(1)
		m.Kill()
		e.Boot()
		e.require(m.Node != nil && !m.Serving(), "the node is not recovering")
		e.Clocks.Step(m, time.Hour.Milliseconds())
		e.await("the node serves", m.Serving)
		e.never(2*time.Second, "the record expires", func() bool { return e.replica(1).LogStart > 0 })
	}}, 1).Check.First()
	if v != nil {
		t.Errorf("%s: %s", v.Check, v.Text)
	}
}

func TestALostPartitionExcusesOnlyItself(t *testing.T) {
	for _, otherIsStuck := range []bool{false, true} {
		v := play(script{"a check", func(e *env) {
			e.config.MinISR = 2
			e.boot(3, 1)
			e.create(topic, 1, 2, 3)
			e.produce(acksAll, message{})
			e.Machine(2).ReplaceAllDisks()
			e.Machine(3).ReplaceAllDisks()
			e.RunFor(waitLimit)
			other := kmsg.CreateTopicsRequestTopic{Topic: "other", NumPartitions: -1, ReplicationFactor: -1}
			other.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{2}}}
			e.request(1, &kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.CreateTopicsRequestTopic{other}})
			if otherIsStuck {
				e.block(2, 3)
				move := reassignment(2, 3, 1)
				move.Topics[0].Topic = "other"
				e.request(1, move)
			}
			e.AwaitConvergence()
			e.requireEqual("convergence fails", strings.Contains(e.LivenessFailure, "other-0"), otherIsStuck)
			e.require(otherIsStuck || !e.Failed() && e.Exempt.Counts()[string(exempt.LastCopyLost)].Used > 0, "the exemption is not used")
		}}, 1).Check.First()
		if v != nil {
			t.Errorf("stuck %t: %s: %s", otherIsStuck, v.Check, v.Text)
		}
	}
}

// outrunFollower stops node 2 with three of six records, and has its leader delete more than those from its disk.
func (e *env) outrunFollower() {
	e.hasObjectStore, e.config.MinISR = true, 1
	e.boot(2, 1, cluster.Setting("remote.log.manager.task.interval.ms", 20), cluster.Setting("log.retention.check.interval.ms", 20))
	e.create(topic, 1, 1, 2)
	e.configure(topic, "remote.storage.enable", "true")
	e.configure(topic, "segment.bytes", "1024")
	for i := range 6 {
		if i == 3 {
			e.await("the follower stops", beginShutdown(e.Machine(2)))
		}
		e.produce(acksAll, message{valueBytes: 600})
	}
	e.configure(topic, "local.retention.bytes", "0")
	e.await("the leader deletes local records", func() bool { return e.replica(1).View.Start() > 3 })
}

// New records have no copy in the store, so they need the second replica more than the uploaded ones do.
func TestOnlyFollowerRejoinsWhileTheStoreIsDown(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.outrunFollower()
		e.Objects.Faults.OutageUntil = time.Hour
		e.start(2)
		e.await("the follower rejoins", func() bool { return e.inSync(2) })
		e.Objects.Faults.OutageUntil = 0
	})
}

// Without that state, the follower would store a retry again once it leads.
func TestFollowerThatIsOutrunTwiceGetsTheProducersEachTime(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.outrunFollower()
		e.start(2)
		e.settle()
		unblock := e.block(2, 1)
		e.await("the follower leaves the ISR", func() bool { return !e.inSync(2) })
		e.request(1, kafka.ProduceRequest(firstPartition, e.sequencedBatch(record.Producer{ID: 7}, 1), waitLimit))
		for range 4 {
			e.produce(acksAll, message{valueBytes: 600})
		}
		e.await("the leader deletes the producer's batch", func() bool { return e.replica(1).View.Start() > 6 })
		unblock()
		e.settle()
		describe := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{0}}}}
		producers := e.request(2, describe).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers
		e.requireEqual("the follower's number of producers", len(producers), 1)
	})
}

func TestFollowerFetchesAsSoonAsItsRescueEnds(t *testing.T) {
	v := play(script{"a check", func(e *env) {
		e.outrunFollower()
		e.start(2)
		e.await("the follower serves", e.Machine(2).Serving)
		took := e.await("the follower catches up", func() bool { return e.replica(2).LogEnd == 6 })
		e.require(took < 500*time.Millisecond, "the follower took %v", took)
	}}, 1).Check.First()
	if v != nil {
		t.Errorf("%s: %s", v.Check, v.Text)
	}
}
