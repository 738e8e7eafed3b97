package partition

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// Node 1 has committed a record in epoch 1, which the leader of epoch 2 lacks.
func TestOnlyALaterUncleanElectionGivesUpACommittedRecord(t *testing.T) {
	for name, c := range map[string]struct {
		recovering   bool
		uncleanEpoch record.LeaderEpoch
		truncates    bool
	}{
		"no unclean election":                       {},
		"later election":                            {uncleanEpoch: 2, truncates: true},
		"election that migrated metadata lacks":     {recovering: true, truncates: true},
		"earlier election with a recovering leader": {recovering: true, uncleanEpoch: 1},
	} {
		t.Run(name, func(t *testing.T) {
			cl := newCluster(t)
			cl.script("pass ms=1\nassign nodes=1 leader=1 epoch=1 isr=1 min=1\nproduce\nrun\nassign leader=2 epoch=2 state=1 isr=2 min=1")
			n := cl.nodes[1]
			cl.setImage(n, metadata.Partition{
				Leader: 2, LeaderEpoch: 2, Epoch: 1, Replicas: nodes{1, 2, 3}, ISR: nodes{2}, Recovering: c.recovering, UncleanEpoch: c.uncleanEpoch,
			})
			cl.script("fetch\nrun")
			if truncated := n.table.LogEnd(clusterLog) == 0; truncated != c.truncates {
				t.Errorf("the record is truncated: %t\n%s", truncated, &cl.sb)
			}
		})
	}
}
