package broker

import (
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// sampleTiering adds the state of the object store to a sample that the partition table has filled in.
func (n *Node) sampleTiering(s *telemetry.Sample) {
	if !n.objects.enabled() {
		return
	}
	t := &s.Tiering
	stats := n.partitionTable.Tier().Stats()
	t.CacheBytes = stats.CacheBytes
	t.CacheHits, t.CacheLoads = stats.ChunkHits, stats.ChunkLoads
	t.CorruptReads = stats.CorruptObjects
	t.ForeignClaim = n.partitionTable.Tier().ForeignClaim()
	t.Unknown = telemetry.KeptObjects(n.partitionTable.Tier().UnknownObjects())

	status := n.objects.queue.Status(n.env.Clock.Now())
	traffic := status.Traffic
	t.Puts, t.Gets, t.Deletes, t.Lists = traffic.Puts, traffic.Gets, traffic.Deletes, traffic.Lists
	t.PutBytes, t.GetBytes = traffic.PutBytes, traffic.GetBytes
	t.Downloads = telemetry.ObjectTasks(status.Classes[objstore.Download])
	t.Uploads = telemetry.ObjectTasks(status.Classes[objstore.Upload])
	t.Cleanups = telemetry.ObjectTasks(status.Classes[objstore.Cleanup])
	if status.Err == nil {
		return
	}
	t.StoreError = status.Err.Error()
	t.FailingFor = status.FailingFor
	t.StoreRejects = !objstore.Retriable(status.Err)
	// Local retention deletes only what is uploaded. So while the store fails, only the total retention limits
	// a local log.
	for i := range s.Partitions {
		if p := &s.Partitions[i]; p.Remote != nil {
			p.Remote.LocalRetentionMillis, p.Remote.LocalRetentionBytes = p.RetentionMillis, p.RetentionBytes
		}
	}
}
