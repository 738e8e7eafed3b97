package broker_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// balance sends a planning request to the controller.
func balance(w *testCluster, r wire.BalanceRequest) (*wire.BalancePlan, error) {
	resp := w.controller().roundTrip(wire.Request{Body: r.Request()}).Body.(*kmsg.AlterPartitionAssignmentsResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, fmt.Errorf("%w: %s", err, *resp.ErrorMessage)
	}
	return wire.BalancePlanOf(resp)
}

func mustBalance(w *testCluster, r wire.BalanceRequest) *wire.BalancePlan {
	w.t.Helper()
	plan, err := balance(w, r)
	if plan == nil {
		w.t.Fatalf("%+v: no plan: %v", r, err)
	}
	return plan
}

// configure sets key=value pairs of the topic "t", a broker, or all brokers.
func configure(w *testCluster, name string, pairs ...string) {
	w.t.Helper()
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: name}
	if name == "t" {
		r.ResourceType = kmsg.ConfigResourceTypeTopic
	}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
	if got := w.controller().roundTrip(wire.Request{Body: req}).Body.(*kmsg.IncrementalAlterConfigsResponse).Resources[0]; got.ErrorCode != 0 {
		w.t.Fatalf("%v: %s", pairs, *got.ErrorMessage)
	}
}

// withEmptyNode returns four nodes, with the topic "t" on the first three.
func withEmptyNode(t *testing.T, partitions int32, options ...func(*broker.Config)) *testCluster {
	w := newTestCluster(t, 3, 4, options...)
	w.ready()
	configure(w, "4", "cordoned.log.dirs=*")
	w.controller().create("t", partitions)
	configure(w, "4", "cordoned.log.dirs=")
	for i := range 20 * partitions {
		w.produce("t", i%partitions)
	}
	return w
}

func replicaCounts(m metadata.Image) (counts [4]int) {
	for i := range counts {
		counts[i] = len(slices.Collect(m.PartitionsOf(metadata.NodeID(i + 1))))
	}
	return counts
}

// awaitPlacement waits until nothing moves and the nodes hold so many replicas.
func awaitPlacement(w *testCluster, want [4]int) {
	w.t.Helper()
	w.until(fmt.Sprint("replica counts ", want), func() bool {
		m := w.nodes[4].node.Image()
		return m.PlannedMoveCount()+m.ReassigningCount() == 0 && replicaCounts(m) == want
	})
}

func elapse(w *testCluster, d time.Duration) {
	end := w.now.Add(d)
	w.until("time passes", func() bool { return w.now >= end })
}

func TestARebalanceSurvivesAControllerFailover(t *testing.T) {
	w := withEmptyNode(t, 8)
	configure(w, "", "pawl.rebalance.concurrent.copies=1")
	plan := mustBalance(w, wire.BalanceRequest{Action: wire.BalanceEven})
	if again := mustBalance(w, wire.BalanceRequest{Action: wire.BalanceEven}); len(again.Moves) > len(plan.Moves) {
		t.Errorf("a repeated request has %d moves, the first %d", len(again.Moves), len(plan.Moves))
	}
	old := w.controller()
	w.until("a move starts", func() bool { return old.node.Image().ReassigningCount() > 0 })
	m := old.node.Image()
	records, _ := metadata.Decode(metadata.Encode(m.Records()))
	if restored, _, err := metadata.Restore(metadata.Image{}, 1, records); err != nil || restored.Hash() != m.Hash() || m.ReassigningCount() != 1 {
		t.Fatalf("%d reassignments, want 1 and a snapshot with the plan: %v", m.ReassigningCount(), err)
	}
	old.kill()
	elapse(w, 3*time.Second)
	old.start()
	awaitPlacement(w, [4]int{6, 6, 6, 6})
	for i := range int32(8) {
		if got := w.produce("t", i); got != 20 {
			t.Errorf("partition %d continues at offset %d, want 20", i, got)
		}
	}
}

func slicePlans(cfg *broker.Config) { cfg.PlanSliceSteps = 16 }

func TestADrainIncludesTopicsCreatedDuringPlanning(t *testing.T) {
	for _, topics := range []int{1, 100} { // enough to exhaust the restarts
		w := withEmptyNode(t, 8, slicePlans)
		c := w.controller()
		for i := range topics {
			w.later(clock.Instant(6+5*i)*latency, func() {
				create := kmsg.CreateTopicsRequestTopic{Topic: fmt.Sprint("new-", i), NumPartitions: 4, ReplicationFactor: 3}
				c.node.Step(broker.Request{
					Caller:  broker.Caller{Conn: 2, Seq: uint64(i)},
					Request: wire.Request{Peer: wire.NoPeer, Body: &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{create}}},
				})
			})
		}
		plan := mustBalance(w, wire.BalanceRequest{Action: wire.BalanceDrain, Nodes: []metadata.NodeID{2}})
		if !slices.ContainsFunc(plan.Moves, func(m wire.BalanceMove) bool { return m.Topic == "new-0" }) {
			t.Errorf("%d topics: the plan lacks the first: %+v", topics, plan.Moves)
		}
		if topics > 1 && c.node.Image().TopicCount() > topics {
			t.Errorf("the plan waited until all %d topics were created", topics)
		}
		for p := range c.node.Image().PartitionsOf(2) {
			if move, ok := c.node.Image().PlannedMove(p.Topic, p.Index); !ok || slices.Contains(move.Replicas, 2) {
				t.Errorf("%d topics: %v stays on the drained node", topics, p)
			}
		}
	}
}

func TestCancelRevertsStartedAndPendingMoves(t *testing.T) {
	w := withEmptyNode(t, 8)
	mustBalance(w, wire.BalanceRequest{Action: wire.BalanceEven})
	w.until("a move starts", func() bool { return w.nodes[4].node.Image().ReassigningCount() > 0 })
	mustBalance(w, wire.BalanceRequest{Action: wire.BalanceCancel})
	awaitPlacement(w, [4]int{8, 8, 8, 0})
}

func TestCancelledMoveStopsCopying(t *testing.T) {
	// A new controller does not know whether the replica was in sync, so it keeps it until a verification.
	for name, failover := range map[string]bool{"dropped": false, "kept after a failover": true} {
		t.Run(name, func(t *testing.T) {
			w := withEmptyNode(t, 1)
			copied := func() int64 { return w.nodes[4].node.Stats().ReplicatedBatches }
			configure(w, "", fmt.Sprint("pawl.rebalance.rate=", len(batchOf(1))))
			mustBalance(w, wire.BalanceRequest{Action: wire.BalanceReplicas, Topic: "t", Factor: 4})
			w.until("the copy begins", func() bool { return copied() > 0 })
			if old := w.controller(); failover {
				old.kill()
				old.start()
				w.ready()
			}
			before := copied()
			mustBalance(w, wire.BalanceRequest{Action: wire.BalanceCancel})
			if kept := w.controller().node.Image().ReassigningCount() > 0; kept != failover {
				t.Errorf("the abandoned replica is kept: %t", kept)
			}
			awaitPlacement(w, [4]int{1, 1, 1, 0})
			if more := copied() - before; more > 1 {
				t.Errorf("copied %d batches after the cancellation", more)
			}
		})
	}
}

func TestRejectedPlansAndDryRunsChangeNothing(t *testing.T) {
	w := withEmptyNode(t, 2)
	before := w.controller().node.Image().Hash()
	for want, r := range map[string]wire.BalanceRequest{
		"t/0 needs 3 replicas": {Action: wire.BalanceDrain, Nodes: []metadata.NodeID{1, 2}},
		"no such node":         {Action: wire.BalanceDrain, Nodes: []metadata.NodeID{1, 9}},
		"too few nodes":        {Action: wire.BalanceReplicas, Topic: "t", Factor: 5},
		"min.insync.replicas":  {Action: wire.BalanceReplicas, Topic: "t", Factor: 1},
		"INVALID_REPLICATION":  {Action: wire.BalanceReplicas, Topic: "t", Factor: -1},
		"UNKNOWN_TOPIC":        {Action: wire.BalanceReplicas, Topic: "u", Factor: 1},
		"unknown rebalance":    {},
		"<nil>":                {Action: wire.BalanceDrain, Nodes: []metadata.NodeID{1}, DryRun: true},
	} {
		if _, err := balance(w, r); !strings.Contains(fmt.Sprint(err), want) || w.controller().node.Image().Hash() != before {
			t.Errorf("%+v: got %v, want %s and no change", r, err, want)
		}
	}
}

func TestADrainedNodeStaysCordoned(t *testing.T) {
	w := withEmptyNode(t, 2)
	mustBalance(w, wire.BalanceRequest{Action: wire.BalanceDrain, Nodes: []metadata.NodeID{2}})
	awaitPlacement(w, [4]int{2, 0, 2, 2})
	w.nodes[2].kill()
	w.nodes[2].start()
	w.ready()
	w.controller().create("u", 2)
	mustBalance(w, wire.BalanceRequest{Action: wire.BalanceEven})
	awaitPlacement(w, [4]int{4, 0, 4, 4})
	configure(w, "2", "cordoned.log.dirs=")
	mustBalance(w, wire.BalanceRequest{Action: wire.BalanceEven})
	awaitPlacement(w, [4]int{3, 3, 3, 3})
}

func TestContinuousModeFillsNewNodesAndReplacesDeadOnes(t *testing.T) {
	w := withEmptyNode(t, 4)
	configure(w, "", "pawl.rebalance.interval.ms=500", "pawl.rebalance.dead.node.timeout.ms=8000")
	elapse(w, 2*time.Second)
	awaitPlacement(w, [4]int{4, 4, 4, 0})
	configure(w, "", "pawl.rebalance.continuous=true")
	awaitPlacement(w, [4]int{3, 3, 3, 3})
	w.nodes[1].kill()
	elapse(w, 7*time.Second)
	awaitPlacement(w, [4]int{3, 3, 3, 3})
	awaitPlacement(w, [4]int{0, 4, 4, 4})
}

func TestInternalTopicsGrow(t *testing.T) {
	w := newTestCluster(t, 3, 4)
	w.ready()
	for _, node := range []string{"1", "2", "3"} {
		configure(w, node, "cordoned.log.dirs=*")
	}
	w.controller().roundTrip(wire.Request{Body: &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}})
	awaitPlacement(w, [4]int{0, 0, 0, 50})
	configure(w, "1", "cordoned.log.dirs=")
	awaitPlacement(w, [4]int{50, 0, 0, 50})
	configure(w, "2", "cordoned.log.dirs=")
	awaitPlacement(w, [4]int{50, 50, 0, 50})
}

func TestThrottlesLimitOnlyReplicasThatCatchUp(t *testing.T) {
	for rate, replicas := range map[string][]string{
		"leader.replication.throttled.rate":   {"leader.replication.throttled.replicas=*"},
		"follower.replication.throttled.rate": {"follower.replication.throttled.replicas=0:1, 0:2, 0:3, 0:4"},
		"pawl.rebalance.rate":                 nil,
	} {
		t.Run(rate, func(t *testing.T) {
			w, batch := withEmptyNode(t, 1), len(batchOf(1))
			configure(w, "t", replicas...)
			configure(w, "", fmt.Sprint(rate, "=", 2*batch))
			mustBalance(w, wire.BalanceRequest{Action: wire.BalanceReplicas, Topic: "t", Factor: 4})
			elapse(w, 5*time.Second)
			if got := w.nodes[4].node.Stats().ReplicatedBatches; got < 9 || got > 12 {
				t.Errorf("copied %d batches in 5 s at 2 per second", got)
			}
			begun := w.now
			for range 10 {
				w.produce("t", 0)
			}
			if took := w.now.Sub(begun); took > 200*time.Millisecond {
				t.Errorf("ten produce requests took %v of simulated time", took)
			}
			configure(w, "", fmt.Sprint(rate, "=", int64(math.MaxInt64)))
			elapse(w, 200*time.Millisecond)
			if got := w.nodes[4].node.Stats().ReplicatedBatches; got != 30 {
				t.Errorf("copied %d of 30 batches after the limit was lifted", got)
			}
		})
	}
}

func TestStaleHighWatermarkDoesNotLiftTheFollowerThrottle(t *testing.T) {
	w := withEmptyNode(t, 1)
	configure(w, "t", "follower.replication.throttled.replicas=*", "min.insync.replicas=3")
	configure(w, "", fmt.Sprint("follower.replication.throttled.rate=", len(batchOf(1))))
	mustBalance(w, wire.BalanceRequest{Action: wire.BalanceReplicas, Topic: "t", Factor: 4})
	copied := func() int64 { return w.nodes[4].node.Stats().ReplicatedBatches }
	w.until("the copy begins", func() bool { return copied() > 0 })
	for id := range metadata.NodeID(3) {
		w.nodes[id+1].kill()
	}
	// Without node 3 the ISR is below its minimum, so the high watermark stays that of the checkpoint.
	w.nodes[1].start()
	w.nodes[2].start()
	w.until("the copy resumes", func() bool { return copied() >= 4 })
	elapse(w, 5*time.Second)
	if got := copied(); got > 12 {
		t.Errorf("copied %d batches in about 5 s at 1 per second", got-4)
	}
}

func TestThrottlesExemptAFollowerThatCommitsWaitFor(t *testing.T) {
	for _, side := range []string{"leader", "follower"} {
		t.Run(side, func(t *testing.T) {
			w := withEmptyNode(t, 1)
			configure(w, "t", side+".replication.throttled.replicas=*")
			configure(w, "", fmt.Sprint(side+".replication.throttled.rate=", 20*len(batchOf(1))))
			mustBalance(w, wire.BalanceRequest{Action: wire.BalanceReplicas, Topic: "t", Factor: 4})
			copied := func(batches int64) {
				w.until("the new replica copies", func() bool { return w.nodes[4].node.Stats().ReplicatedBatches >= batches })
				elapse(w, time.Duration(5*latency)) // for its report
			}
			// The new replica reaches the log end of its previous report, so it holds back the high watermark.
			copied(19)
			w.produce("t", 0)
			copied(20)
			begun := w.now
			w.produce("t", 0)
			if took := w.now.Sub(begun); took > 40*time.Millisecond {
				t.Errorf("a produce request took %v of simulated time", took)
			}
		})
	}
}

func TestFewerReplicasAwaitAVerificationThatEnds(t *testing.T) {
	w := withEmptyNode(t, 1)
	configure(w, "", "pawl.rebalance.rate=200")
	tieredCluster{testCluster: w}.reassign(1, 2)
	w.nodes[1].kill() // the verifier
	w.nodes[1].start()
	w.until("the plan names the verification", func() bool {
		w.until("there is a controller", func() bool { return w.controller() != nil })
		plan := mustBalance(w, wire.BalanceRequest{Action: wire.BalanceStatus, Manual: true})
		return strings.Contains(fmt.Sprint(plan.Moves), "verification of the log on node 1")
	})
	awaitPlacement(w, [4]int{1, 1, 0, 0})
}
