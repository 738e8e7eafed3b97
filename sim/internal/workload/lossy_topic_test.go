package workload

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func newUnsyncedSet() *Set {
	cfg := swarm.Plain()
	cfg.Lossy = int64(swarm.Unsynced)
	return &Set{Cluster: cluster.New(1, cfg)}
}

func TestUnsyncedElectionIsForcedOnlyAsALastResort(t *testing.T) {
	s := newUnsyncedSet()
	s.Boot()
	if !s.RunUntil(cluster.HealLimit, s.AllServing) {
		t.Fatal("the cluster did not start")
	}
	expect := func(situation string, want bool, eligible ...metadata.NodeID) {
		t.Helper()
		if got := needsOperator(s, &metadata.Partition{Leader: metadata.NoNode, ELR: eligible}); got != want {
			t.Errorf("%s: got %t", situation, got)
		}
	}
	expect("no wipes", false)
	s.Config.SetIntervalMillis(swarm.Wipe, 1000)
	expect("no eligible replica", true)
	expect("an eligible replica is online", false, 1)
	s.Machine(1).Kill()
	expect("a node is down", false)
}

func TestBackupCheckOmitsOnlyTheUnsyncedTopic(t *testing.T) {
	s := newUnsyncedSet()
	s.hooks = append(s.hooks, appendLog(s), lossyTopic(s))
	if got := s.durableTopics(); len(s.Topics()) != 2 || !slices.Equal(got, []string{cluster.MainTopic}) {
		t.Errorf("got %v of %v", got, s.Topics())
	}
}

func TestOperatorHelpsOnlyTheUnsyncedKeyedTopic(t *testing.T) {
	cfg := swarm.Plain()
	cfg.Nodes, cfg.Voters, cfg.Replication, cfg.MinISR = 3, 3, 3, 2
	cfg.Commit, cfg.Cleanup.Unsynced = swarm.QuorumByDefault, 1
	s := New(cluster.New(1, cfg))
	synced, unsynced := s.NewTopic("synced", 1), s.NewTopic("unsynced", 1)
	s.makeUnsynced(unsynced)
	bootWithTopics(t, s, synced, unsynced)
	mustRejoinAlone := func(topic string) bool {
		p, _ := cluster.FindPartition(s.Check.Newest(), history.Partition{Topic: topic})
		return s.mustRejoinAlone(s.Machine(1), p)
	}
	if !mustRejoinAlone(synced.Name) {
		t.Error("the operator would help a replica of the synced topic")
	}
	if mustRejoinAlone(unsynced.Name) {
		t.Error("the operator would not help a replica of the unsynced topic")
	}
}
