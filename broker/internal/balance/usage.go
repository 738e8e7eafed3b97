package balance

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// Usage is the disk usage that brokers have reported, by node.
type Usage map[metadata.NodeID]Disk

// Disk is one broker's report.
type Disk struct {
	FreeBytes int64 // above the reserve
	logs      map[logName]int64
}

type logName struct {
	topic string
	index int32
}

// DiskOf reads a broker's report. A disk of unknown size counts as unlimited.
func DiskOf(dir *kmsg.DescribeLogDirsResponseDir) Disk {
	d := Disk{FreeBytes: dir.UsableBytes, logs: map[logName]int64{}}
	if d.FreeBytes < 0 {
		d.FreeBytes = math.MaxInt64
	}
	for _, t := range dir.Topics {
		for _, p := range t.Partitions {
			d.logs[logName{t.Topic, p.Partition}] = p.Size
		}
	}
	return d
}

// Bytes returns the size of the largest replica of a partition on the given nodes.
func (u Usage) Bytes(topic string, index int32, nodes ...metadata.NodeID) (size int64) {
	for _, n := range nodes {
		size = max(size, u[n].logs[logName{topic, index}])
	}
	return size
}
