package partition

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/move"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// DescribeLogDirs (key 35), versions 1 to 5.
//
// Behaviour:
//   - Lists each data directory with the sizes, in bytes, of its replicas' logs, and how far
//     their ends are behind the high watermark. A directory that is only for the metadata log is
//     omitted, and an offline one has KAFKA_STORAGE_ERROR.
//   - A replica that is moving, or waits to move, is also a future replica in its target. Its lag
//     there is the offsets that are not copied yet.
//   - A null topic list requests all replicas. Unknown partitions are omitted.
//   - A client gets a topic in the trash only by its name there, or with wire.TagTrashReplicas.
//   - With wire.TagVerified, the controller has logs verified.
//
// Versions: 2 is flexible, 3 adds an error for the whole, 4 the size of the
// volume (KIP-827), or -1 if it is unknown. The usable bytes exclude the reserve
// and are 0 while the disk is full. 5 says whether a directory is cordoned (KIP-1066).

// LogDir is a data directory. If Total is -1, the table reports its own measurement of the volume.
type LogDir struct {
	Path          string
	Total, Usable int64 // bytes of the volume, and how many of them are free
	Cordoned      bool  // new replicas are placed elsewhere
}

// DescribeLogDirs handles a DescribeLogDirs request. first describes the node's first directory;
// its Cordoned applies to all.
func (t *Table) DescribeLogDirs(c wire.Caller, req *wire.Request, first LogDir, out *Output) {
	body := req.Body.(*kmsg.DescribeLogDirsRequest)
	dirs := make([]kmsg.DescribeLogDirsResponseDir, len(t.catalog.Dirs))
	for i, d := range t.catalog.Dirs {
		dirs[i] = describeDir(d, first)
		dirs[i].IsCordoned = first.Cordoned || d.Cordoned(t.catalog.Image, t.catalog.Node.Self)
	}
	requested := map[string]map[int32]bool{}
	for i := range body.Topics {
		reqTopic := &body.Topics[i]
		if requested[reqTopic.Topic] == nil {
			requested[reqTopic.Topic] = map[int32]bool{}
		}
		for _, index := range reqTopic.Partitions {
			requested[reqTopic.Topic][index] = true
		}
	}
	// A partition may have both a running and a queued move. The running one comes first, and is reported.
	moves := map[*local.Partition]move.Future{}
	for p, m := range t.mover.Futures {
		if _, ok := moves[p]; !ok {
			moves[p] = m
		}
	}
	_, withTrash := wire.GetTag(&body.UnknownTags, wire.TagTrashReplicas)
	withTrash = withTrash || body.Topics != nil || req.Peer != wire.NoPeer
	for _, p := range t.catalog.SortedPartitions() {
		if body.Topics != nil && !requested[p.Topic.Name][p.Index] || p.Topic.InTrash && !withTrash {
			continue
		}
		r := &p.Replica
		lag := r.HighWatermark() - r.LogEnd()
		addReplica(&dirs[p.Dir], p, p.View.Size(), lag, false)
		if m, ok := moves[p]; ok && m.Target.Online() {
			futureLag := r.LogEnd() - max(m.End, r.LogStart())
			addReplica(&dirs[m.Target.Index], p, m.SizeBytes, futureLag, true)
		}
	}
	if d := t.catalog.Dirs[0]; d.MetadataOnly && d.Replicas == 0 {
		dirs = dirs[1:]
	}
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	resp.Version, resp.Dirs = body.Version, dirs
	if logs, ok := wire.GetTagBytes(&body.UnknownTags, wire.TagVerified); ok && req.Peer != wire.NoPeer {
		wire.SetTagBytes(&resp.UnknownTags, wire.TagVerified, t.repairer.Verify(wire.DecodeVerified(logs)))
	}
	sendReply(c, wire.Response{Body: resp}, out)
}

// describeDir returns the response entry of a directory, without its replicas. The sizes of a new entry are -1.
func describeDir(d *local.Directory, first LogDir) kmsg.DescribeLogDirsResponseDir {
	respDir := kmsg.NewDescribeLogDirsResponseDir()
	respDir.Dir = d.Path
	if d.Index == 0 {
		respDir.Dir = first.Path
		respDir.TotalBytes = first.Total
		respDir.UsableBytes = first.Usable
	}
	if respDir.TotalBytes < 0 && d.Space.Total() > 0 {
		respDir.TotalBytes, respDir.UsableBytes = d.Space.Total(), d.Space.Usable()
	}
	if !d.Online() {
		respDir.ErrorCode = wire.Code(wire.ErrStorage)
	}
	return respDir
}

// addReplica adds a replica to a directory. Those of a topic must be added consecutively.
func addReplica(respDir *kmsg.DescribeLogDirsResponseDir, p *local.Partition, size int64, lag record.Offset, future bool) {
	if n := len(respDir.Topics); n == 0 || respDir.Topics[n-1].Topic != p.Topic.Name {
		respDir.Topics = append(respDir.Topics, kmsg.DescribeLogDirsResponseDirTopic{Topic: p.Topic.Name})
	}
	respTopic := &respDir.Topics[len(respDir.Topics)-1]
	respTopic.Partitions = append(respTopic.Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{
		Partition: p.Index, Size: size, OffsetLag: max(0, int64(lag)), IsFuture: future,
	})
}
