package controller

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/controller/candidate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
)

// Node 1 has restarted, and node 2 is absent.
func TestRestartedReplicaIsElectedOnItsOwnReportOnlyIfNoOtherIsAwaited(t *testing.T) {
	id, one, both := metadata.TopicID{1}, []metadata.NodeID{1}, []metadata.NodeID{1, 2}
	for name, tc := range map[string]struct {
		replicas, elr []metadata.NodeID
		unclean       string
		hasReported   bool
		want          metadata.NodeID
	}{
		"the only replica":                  {one, one, "false", false, 1},
		"sole member without its report":    {both, one, "false", false, metadata.NoNode},
		"sole member":                       {both, one, "false", true, 1},
		"one of two members":                {both, both, "false", true, metadata.NoNode},
		"one of two with unclean elections": {both, both, "true", true, 1},
	} {
		image := applied(someBrokers(t, 2),
			&metadata.AddTopic{ID: id, Name: "t", Configs: []metadata.Config{{Name: "unclean.leader.election.enable", Value: tc.unclean}}},
			&metadata.Partition{Topic: id, Replicas: tc.replicas, ELR: tc.elr, Restarted: one, Leader: metadata.NoNode})
		c, reports := New(DefaultConfig()), new(candidate.Unclean)
		c.CompareUncleanLogs(reports)
		if tc.hasReported {
			reports.Put(1, 1, []candidate.Log{{ID: storage.LogID{Topic: id}}})
		}
		p, _ := applied(image, c.ElectLeaderless(image).Records...).Partition(id, 0)
		if p.Leader != tc.want || p.Recovering {
			t.Errorf("%s: got %v, want leader %d without an unclean election", name, p, tc.want)
		}
	}
}

// Node 2 is in the ISR but is shutting down. It joins the ELR once it is fenced, and its log must then be compared.
func TestRestartedReplicaIsNotTrustedWhileTheISRHasAMember(t *testing.T) {
	id, one := metadata.TopicID{1}, []metadata.NodeID{1}
	for want, isr := range [][]metadata.NodeID{{2}, nil} {
		image := applied(someBrokers(t, 2), &metadata.AddTopic{ID: id, Name: "t"},
			&metadata.Partition{Topic: id, Replicas: []metadata.NodeID{1, 2}, ISR: isr, ELR: one, Restarted: one, Leader: metadata.NoNode})
		var reports candidate.Reports
		reports.Put(1, 1, []candidate.Log{{ID: storage.LogID{Topic: id}}})
		if got := reports.ReadyElections(image, 1, 0); len(got) != want {
			t.Errorf("with the ISR %v: got %d elections, want %d", isr, len(got), want)
		}
	}
}
