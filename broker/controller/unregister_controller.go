package controller

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() { handle((*Controller).UnregisterController) }

// UnregisterController removes the registration of a stopped dedicated controller
// (KIP-1312). A node with both roles has one registration, which UnregisterBroker removes.
func (c *Controller) UnregisterController(image metadata.Image, req *kmsg.UnregisterControllerRequest) Result {
	node := metadata.NodeID(req.ControllerID)
	s := c.newSequence(image)
	b, ok := image.Broker(node)
	var err error
	switch {
	case !ok:
		err = fmt.Errorf("%w: %d", wire.ErrControllerNotRegistered, node)
	case !b.Fenced:
		err = fmt.Errorf("%w: node %d is still running; stop it first", metadata.ErrInvalidRequest, node)
	case !image.DedicatedController(node):
		err = fmt.Errorf("%w: node %d is a broker; unregister it as one", wire.ErrControllerNotRegistered, node)
	default:
		_, err = c.unregisterSafely(s, node)
	}
	if err != nil {
		return Result{Response: wire.ErrorResponse(req, err)}
	}
	return s.result(req.ResponseKind())
}
