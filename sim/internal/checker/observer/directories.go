package observer

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage"
)

// dirAssignmentChecker checks that nodes keep their replicas where the metadata says.
type dirAssignmentChecker struct{ base }

// ImageChanged checks that each of the node's open replicas is in the directory that its own
// metadata assigns. If that metadata is the newest, it also checks that no node still has a
// replica open that is marked offline, since the controller may already have elected another
// leader.
func (c dirAssignmentChecker) ImageChanged(m *cluster.Machine) {
	if m.DiskCount() == 1 {
		return
	}
	image := m.Node.Image()
	m.Node.Table().Summaries(func(status partition.Summary) {
		if status.Removed && status.Leader == metadata.NoNode { // it has no assignment, and serves nothing
			return
		}
		if dir, ok := m.AssignedDir(image, status.Log); !ok || dir != status.Dir {
			c.Check.Violate("replicas are open only in their assigned directories", "%s-%d is on disk %d of %s, and assigned to %s",
				status.Topic, status.Log.Partition, status.Dir, m.Name, image.AssignedDir(m.NodeID(), status.Log.Topic, status.Log.Partition))
		}
	})
	newest := c.Check.Newest()
	if image.Offset() < newest.Offset() {
		return
	}
	for _, other := range c.Machines {
		// Skip a node that is down, or that still has the metadata of a quorum that was lost.
		if other.Node == nil || c.Check.BeforeRecovery(other.Node.Image().Offset()) {
			continue
		}
		// A fenced node has no lease. Its registration may be a late one of its previous process, which lacked a disk.
		if b, ok := newest.Broker(other.NodeID()); ok && b.Fenced {
			continue
		}
		for p := range newest.PartitionsOf(other.NodeID()) {
			if newest.Offline(other.NodeID(), p) && other.Node.Table().IsOpen(storage.LogID{Topic: p.Topic, Partition: p.Index}) {
				c.Check.Violate("offline replicas are closed", "%s has %v open", other.Name, p)
			}
		}
	}
}
