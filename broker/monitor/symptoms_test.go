package monitor

import (
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// awaitFollower gives the leader, node 3, uncommitted records that node 1 lacks.
func (c *testCluster) awaitFollower() *telemetry.Partition {
	c.nodes[3].sample.Partitions = []telemetry.Partition{{
		Topic: "orders", TopicID: ordersID, Leader: true, Waiting: true, LogEnd: 1000,
		Followers: []telemetry.Follower{{Node: 1, InSync: true, Lag: 1000}, {Node: 2, InSync: true}},
	}}
	return &c.nodes[3].sample.Partitions[0]
}

func (c *testCluster) expectCause(kind health.Kind, want string) {
	c.t.Helper()
	if got := c.problem(kind).Cause; !strings.Contains(got, want) {
		c.t.Errorf("the cause of %s is %q, want %q", kind, got, want)
	}
}

func (c *testCluster) stall(node metadata.NodeID) {
	s := &c.nodes[node].sample
	s.Disk.Stalled, s.Dirs = true, []telemetry.Dir{{Stalled: true, StalledFor: time.Minute}}
}

func TestWaitingWritesAreAProblemAndGainACause(t *testing.T) {
	c := newCluster(t, 1)
	c.awaitFollower()
	c.expect(10 * time.Second)
	c.expectCause(health.RequestsFailing, "node 3 waits for its followers 1")
	c.tell(c.nodes[1], health.HostReport{PeerFailures: []health.PeerFailure{{Node: 3, Error: "no such host"}}})
	c.expect(2 * time.Second)
	c.expectCause(health.RequestsFailing, "node 1 cannot connect to node 3 (no such host)")
	c.expect(time.Minute, "requests-failing/cluster firing")
	if c.setISR(2, 3); c.reports(health.RequestsFailing) {
		t.Error("the symptom outlasts its ISR")
	}
}

func TestBusyPartitionIsHealthy(t *testing.T) {
	c := newCluster(t, 1)
	for p := c.awaitFollower(); p.HighWatermark < 30; p.HighWatermark++ {
		if c.expect(4 * time.Second); c.reports(health.RequestsFailing) {
			t.Fatalf("%+v", c.problem(health.RequestsFailing))
		}
	}
}

func TestFailingRequestsNeedNoKnownCause(t *testing.T) {
	c := newCluster(t, 1)
	c.nodes[3].sample.Partitions = []telemetry.Partition{{Topic: "orders", TopicID: ordersID, Failure: "Produce: odd"}}
	c.expect(5 * time.Second)
	c.expectCause(health.RequestsFailing, "Produce: odd")
}

func TestHungDiskIsOneAlert(t *testing.T) {
	c := newCluster(t, 1)
	p := c.awaitFollower()
	c.stall(3)
	c.expect(long, "disk-stalled/node 3 firing")
	c.expectCause(health.RequestsFailing, "the disk of node 3 has stopped")
	p.Waiting = false
	c.setISR(1, 2)
	c.fence(3, true)
	c.expect(long)
}

func TestHungDisksExplainAMissingController(t *testing.T) {
	c := newCluster(t, 1)
	for _, node := range (ids{1, 2, 3}) {
		c.stall(node)
	}
	c.controller = metadata.NoNode
	c.expect(5 * time.Second)
	c.expectCause(health.NoController, "the disks of voters 1,2,3")
}

func TestBreakingConnectionsExplainAMissingFollower(t *testing.T) {
	c := newCluster(t, 1)
	c.setISR(2, 3)
	c.tell(c.nodes[1], health.HostReport{PeerFailures: []health.PeerFailure{{Node: 3, Established: true}}})
	c.expect(5 * time.Second)
	c.expectCause(health.UnderReplicated, "MTU")
}

func TestOnlyLastingRefusalsOfASilentNodeMeanThatItIsNotRunning(t *testing.T) {
	c := newCluster(t, 1)
	c.setISR(2, 3)
	c.fence(1, true)
	c.nodes[1].stopped = true
	c.nodes[2].PeerDown(1, c.now)
	c.expectCause(health.NodeFenced, "is not running")
	c.expect(5 * time.Second)
	c.expectCause(health.NodeFenced, "does not respond")
	for range 2 { // its messages arrive, but a firewall rejects connections to it
		c.tick(c.nodes[1])
		c.nodes[2].PeerDown(1, c.now)
	}
	c.expectCause(health.NodeFenced, "does not respond")
}

func TestReplacedLeaderBlamesNoFollower(t *testing.T) {
	c := newQuorumCluster(t)
	c.awaitFollower().Followers[0].TrailsBy = time.Second
	c.expect(5 * time.Second)
	c.problem(health.ReplicaTrailing)
	c.change(func(p *metadata.Partition) { p.Leader, p.LeaderEpoch, p.Quorum = 2, 1, metadata.QuorumCommit{} })
	if c.reports(health.ReplicaTrailing) {
		t.Errorf("%+v", c.problem(health.ReplicaTrailing))
	}
}

func TestStallingLoopExplainsWaitingWritesAndFencing(t *testing.T) {
	c := newCluster(t, 1)
	c.awaitFollower()
	c.tell(c.nodes[1], health.HostReport{Problems: []health.Problem{{Kind: health.LoopStalling, Cause: "a checkpoint"}}})
	c.expect(10 * time.Second)
	const want = "the event loop of node 1 keeps stalling; a checkpoint"
	c.expectCause(health.RequestsFailing, want)
	c.setISR(2, 3)
	c.fence(1, true)
	c.expectCause(health.NodeFenced, want)
}

func TestEveryBrokenLinkOfAPartitionIsNamed(t *testing.T) {
	c := newCluster(t, 1)
	c.setISR(3)
	for _, follower := range []metadata.NodeID{1, 2} {
		c.tell(c.nodes[follower], health.HostReport{PeerFailures: []health.PeerFailure{{Node: 3, Established: true}}})
	}
	c.expect(5 * time.Second)
	c.expectCause(health.UnderReplicated, "from node 1 to node 3")
	c.expectCause(health.UnderReplicated, "from node 2 to node 3")
}
