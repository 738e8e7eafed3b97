package partition

// DescribeLogDirs (key 35), versions 1 to 5.
//
// Behaviour:
//   - Tells the size, in bytes, of the logs of this node's replicas, and how far
//     their ends are behind the high watermark. There is one data directory, and
//     there are no future replicas.
//   - A null topic list requests all replicas. Unknown partitions are omitted.
//
// Versions: 2 is flexible, 3 adds an error for the whole, 4 the size of the
// volume (KIP-827), or -1 if it is unknown. The usable bytes exclude the reserve
// and are 0 while the disk is full. 5 says whether the broker is cordoned (KIP-1066).

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

// LogDir is a data directory.
type LogDir struct {
	Path          string
	Total, Usable int64 // bytes of the volume, and how many of them are free; -1 for the table's measurement
	Cordoned      bool  // new replicas are placed elsewhere
}

// DescribeLogDirs handles a DescribeLogDirs request about the node's data
// directory.
func (t *Table) DescribeLogDirs(c wire.Caller, req *wire.Request, dir LogDir, out *Out) {
	body := req.Body.(*kmsg.DescribeLogDirsRequest)
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	resp.SetVersion(body.Version)
	rd := kmsg.NewDescribeLogDirsResponseDir()
	rd.Dir, rd.TotalBytes, rd.UsableBytes, rd.IsCordoned = dir.Path, dir.Total, dir.Usable, dir.Cordoned
	if space := &t.dirs[0].Space; dir.Total < 0 && space.Total() > 0 {
		rd.TotalBytes, rd.UsableBytes = space.Total(), space.Usable()
	}
	requested := map[string]map[int32]bool{}
	for i := range body.Topics {
		top := &body.Topics[i]
		if requested[top.Topic] == nil {
			requested[top.Topic] = map[int32]bool{}
		}
		for _, index := range top.Partitions {
			requested[top.Topic][index] = true
		}
	}
	t.Glances(func(g Glance) {
		if body.Topics != nil && !requested[g.Topic][g.Log.Partition] {
			return
		}
		if n := len(rd.Topics); n == 0 || rd.Topics[n-1].Topic != g.Topic {
			rt := kmsg.NewDescribeLogDirsResponseDirTopic()
			rt.Topic = g.Topic
			rd.Topics = append(rd.Topics, rt)
		}
		rp := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		rp.Partition, rp.Size = g.Log.Partition, g.View.Size()
		rp.OffsetLag = max(0, int64(g.HighWatermark-g.LogEnd))
		rt := &rd.Topics[len(rd.Topics)-1]
		rt.Partitions = append(rt.Partitions, rp)
	})
	resp.Dirs = append(resp.Dirs, rd)
	out.reply(c, wire.Response{Body: resp})
}
