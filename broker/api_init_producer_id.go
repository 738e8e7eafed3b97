package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
)

func init() { handle(handleInitProducerID) }

// handleInitProducerID gives an idempotent producer an id from this broker's block.
func handleInitProducerID(n *Node, r *Request, req *kmsg.InitProducerIDRequest) {
	if resp, ok := n.producerIDs.block.InitProducerID(req); ok {
		n.reply(r.Caller, resp)
		return
	}
	n.producerIDs.refill(func(ok bool) {
		if ok {
			n.request(*r)
		} else {
			n.reply(r.Caller, controller.NoProducerIDs(req))
		}
	})
}
