package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire/clientlist"
)

func init() { registerHandler(handleDescribeLogDirs) }

// handleDescribeLogDirs has the partition table describe the data directories, and tells it whether the
// broker is cordoned (closed to new replicas). A DescribeLogDirs request with pawl's health tag asks for
// the cluster's health instead, and gets the monitor's status. Other tags address the link engine or list the clients.
func handleDescribeLogDirs(rt *router, r *Request, req *kmsg.DescribeLogDirsRequest) {
	if m := rt.monitoring; m.monitor != nil && health.IsRequest(r.Body) {
		rt.node.Reply(r.Caller, m.monitor.Describe(m.input()).Response(r.Body))
		return
	}
	if resp := clientlist.Grant(req); resp != nil {
		rt.node.Reply(r.Caller, resp)
		return
	}
	if call, err := linkwire.CallOf(&req.UnknownTags); err != nil {
		rt.node.Fail(r.ref(), err)
		return
	} else if call != nil {
		rt.handleLinkCall(r, *call)
		return
	}
	// The table has the measurements of disk space; -1 means unknown.
	dir := partition.LogDir{Path: rt.cfg.DataDir, Total: -1, Usable: -1, Cordoned: rt.node.Image().Cordoned(rt.node.ID)}
	rt.node.Table.DescribeLogDirs(r.Caller, &r.Request, dir, rt.node.Output)
}
