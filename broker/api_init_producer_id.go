package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() { registerHandler(handleInitProducerID) }

// handleInitProducerID gives an idempotent producer an id from this broker's block.
// A transactional request goes to the coordinator, which draws from the same block.
func handleInitProducerID(n *Node, r *Request, req *kmsg.InitProducerIDRequest) {
	// The previous producer id and epoch must be given together or not at all (KIP-360).
	hasID, hasEpoch := req.ProducerID != -1, req.ProducerEpoch != -1
	if req.Version >= 3 && hasID != hasEpoch {
		n.reply(r.Caller, wire.ErrorResponse(req, metadata.ErrInvalidRequest))
		return
	}
	// Discard the block if the local logs show that its next id may already be in use.
	n.producerIDs.dropUsedBlock()
	if req.TransactionalID == nil {
		if resp, ok := n.producerIDs.block.InitProducerID(req); ok {
			n.reply(r.Caller, resp)
			return
		}
	} else if n.producerIDs.block.Remaining() > 0 {
		n.dispatch(api.TransactionCoordinator, r)
		return
	}
	// No id is left. Request a new block from the controller, and then handle the request again.
	n.producerIDs.refill(func(ok bool) {
		if ok {
			n.handleRequest(*r)
		} else {
			n.reply(r.Caller, controller.NoProducerIDs(req))
		}
	})
}
