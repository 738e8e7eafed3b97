package observer

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage"
)

const checkOpenReplicas = "open replicas match the metadata"

// openReplicasChecker checks that a serving node has opened exactly the replicas that its own metadata assigns to it,
// whether it has applied entries of the metadata log or a snapshot.
type openReplicasChecker struct{ base }

func (c openReplicasChecker) ImageChanged(m *cluster.Machine) {
	if !m.Serving() || isLarge(c.Cluster) {
		return
	}
	image := m.Node.Image()
	m.Node.Table().Summaries(func(status partition.Summary) {
		p, exists := image.Partition(status.Log.Topic, status.Log.Partition)
		// A replica that a reassignment has removed may stay open to keep its records. It serves nothing.
		if !exists || !slices.Contains(p.Replicas, m.NodeID()) && !status.Removed {
			c.Check.Violate(checkOpenReplicas, "a replica is open without an assignment: %s-%d on %s at metadata offset %d",
				status.Topic, status.Log.Partition, m.Name, image.Offset())
		}
	})
	// With several directories, or a replaced one, a replica may wait for the controller to assign it a directory.
	if m.DiskCount() > 1 || image.LogDirs(m.NodeID()) != nil {
		return
	}
	for p := range image.PartitionsOf(m.NodeID()) {
		if !m.Node.Table().IsOpen(storage.LogID{Topic: p.Topic, Partition: p.Index}) {
			c.Check.Violate(checkOpenReplicas, "an assigned replica is not open: %v on %s at metadata offset %d", p, m.Name, image.Offset())
		}
	}
}
