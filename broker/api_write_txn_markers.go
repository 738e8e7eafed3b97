package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

func init() { registerHandler(handleWriteTxnMarkers) }

// handleWriteTxnMarkers appends commit or abort markers to local partitions. The marker writer is told
// whether the request comes from a client, such as an admin tool, or from a transaction coordinator.
func handleWriteTxnMarkers(n *Node, r *Request, req *kmsg.WriteTxnMarkersRequest) {
	c := &n.cluster
	fromClient := r.Peer == wire.NoPeer
	c.transactions.markers.Write(req, fromClient, n.Image(), n.moment(), func(resp kmsg.Response) {
		n.reply(r.Caller, resp)
	})
}
