package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

func init() { handle(handleWriteTxnMarkers) }

func handleWriteTxnMarkers(n *Node, r *Request, req *kmsg.WriteTxnMarkersRequest) {
	c := &n.cluster
	c.transactions.markers.Write(req, r.Peer == wire.NoPeer, n.Image(), n.moment(), func(resp kmsg.Response) {
		n.reply(r.Caller, resp)
	})
}
