package txnnode

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// initProducerID gives an idempotent producer an id from this broker's block.
// A transactional request goes to the coordinator, which draws from the same block.
func (c *Component) initProducerID(r wiring.Request) {
	n, req := c.node, r.Body.(*kmsg.InitProducerIDRequest)
	// The previous producer id and epoch must be given together or not at all (KIP-360).
	hasID, hasEpoch := req.ProducerID != -1, req.ProducerEpoch != -1
	if req.Version >= 3 && hasID != hasEpoch {
		n.Fail(r, metadata.ErrInvalidRequest)
		return
	}
	if req.TransactionalID == nil {
		if resp, ok := c.producerIDs.block.InitProducerID(req); ok {
			n.Reply(r.Caller, resp)
			return
		}
	} else if c.producerIDs.block.Remaining() > 0 {
		c.hosted.Handle(r)
		return
	}
	c.producerIDs.refill(func(ok bool) {
		if ok {
			n.Retry(r)
		} else {
			n.Reply(r.Caller, controller.NoProducerIDs(req))
		}
	})
}

// producerIDAllocator holds this broker's block of producer ids and refills it from
// the active controller, with at most one request in flight.
type producerIDAllocator struct {
	node    *wiring.Node
	block   controller.ProducerIDs
	waiters []func(ok bool) // not empty exactly while a request is in flight
}

// take returns an id. If none is left it reports false and requests a new block.
func (a *producerIDAllocator) take() (record.ProducerID, bool) {
	id, ok := a.block.Take()
	if !ok && len(a.waiters) == 0 {
		a.refill(func(bool) {})
	}
	return id, ok
}

// refill requests a new block and calls done with whether one arrived. Earlier waiters
// may have used it up by then.
func (a *producerIDAllocator) refill(done func(ok bool)) {
	a.waiters = append(a.waiters, done)
	if len(a.waiters) == 1 { // only the first waiter sends a request
		a.requestBlock()
	}
}

func (a *producerIDAllocator) requestBlock() {
	a.node.CallController(&kmsg.AllocateProducerIDsRequest{BrokerID: int32(a.node.ID), BrokerEpoch: int64(a.node.BrokerEpoch())}, a.handleResponse)
}

// handleResponse takes the controller's response, which is nil if there was none, and calls the waiters.
func (a *producerIDAllocator) handleResponse(resp kmsg.Response) {
	if allocated, ok := resp.(*kmsg.AllocateProducerIDsResponse); ok {
		a.block = controller.ProducerIDsOf(allocated)
	}
	waiters, ok := a.waiters, a.block.Remaining() > 0
	a.waiters = nil
	if !ok {
		a.node.Log(slog.LevelWarn, "failed to allocate producer ids from the active controller")
	}
	for _, done := range waiters {
		done(ok)
	}
}
