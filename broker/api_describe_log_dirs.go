package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/partition"
)

func init() { handle(handleDescribeLogDirs) }

// handleDescribeLogDirs adds whether the broker is cordoned.
// It also answers health requests, which travel in this API.
func handleDescribeLogDirs(n *Node, r *Request, _ *kmsg.DescribeLogDirsRequest) {
	if n.monitor != nil && health.IsRequest(r.Body) {
		n.reply(r.Caller, n.monitor.Describe(n.monitorInput()).Response(r.Body))
		return
	}
	dir := partition.LogDir{Path: n.cfg.DataDir, Total: -1, Usable: -1, Cordoned: n.Image().Cordoned(n.cfg.ID)}
	n.table.DescribeLogDirs(r.Caller, &r.Request, dir, &n.out)
}
