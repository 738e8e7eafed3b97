package partition

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// A retried deletion of an earlier replica's log would run after the reset, and remove the new log.
func TestALogIsInUseDuringItsReset(t *testing.T) {
	c := newCluster(t)
	table := c.nodes[2].table
	state := &metadata.Partition{Topic: clusterTopic.ID, Leader: 1, Replicas: []metadata.NodeID{1, 2}, ISR: []metadata.NodeID{1}}
	var out Output
	table.Assign(Assignment{Topic: clusterTopic, Partition: state, MinISR: 1}, nil, c.at, &out)
	logs := dirLogs{Directory: table.catalog.Dirs[0], table: table}
	if written, writing := logs.InUse(clusterLog); written || writing {
		t.Errorf("before the reset: written %t, writing %t", written, writing)
	}
	table.follower.reset(table.catalog.Partition(clusterLog), 33, &out)
	if written, writing := logs.InUse(clusterLog); written || !writing {
		t.Errorf("during the reset: written %t, writing %t", written, writing)
	}
}
