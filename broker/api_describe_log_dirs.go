package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/partition"
)

func init() { handle(handleDescribeLogDirs) }

// handleDescribeLogDirs adds the data directory's path, which the partitions do not know.
func handleDescribeLogDirs(n *Node, r *Request, _ *kmsg.DescribeLogDirsRequest) {
	n.table.DescribeLogDirs(r.Caller, &r.Request, partition.LogDir{Path: n.cfg.DataDir, Total: -1, Usable: -1}, &n.out)
}
