package controller

import (
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

var (
	handlers     api.Registry[func(*Controller, metadata.Image, kmsg.Request, *rand.Rand) Result]
	viewHandlers api.Registry[func(*View, kmsg.Request) kmsg.Response]
)

// handle registers the handler of an API with the route api.Controller.
func handle[R kmsg.Request](h func(*Controller, metadata.Image, R) Result) {
	handleWithRand(func(c *Controller, image metadata.Image, req R, _ *rand.Rand) Result { return h(c, image, req) })
}

// handleWithRand is handle for a handler that draws random numbers.
func handleWithRand[R kmsg.Request](h func(*Controller, metadata.Image, R, *rand.Rand) Result) {
	//pawl:allow global only init functions register handlers
	handlers.Register(api.KeyOf[R](), func(c *Controller, image metadata.Image, req kmsg.Request, rng *rand.Rand) Result {
		return h(c, image, req.(R), rng)
	})
}

// handleView registers a read-only handler. With the route api.Image it runs on the
// node that received the request, with api.Controller on the active controller.
func handleView[R kmsg.Request, S kmsg.Response](h func(*View, R) S) {
	//pawl:allow global only init functions register handlers
	viewHandlers.Register(api.KeyOf[R](), func(v *View, req kmsg.Request) kmsg.Response { return h(v, req.(R)) })
}

// Decide runs the handler of a request that may change the metadata. It reports false
// if there is none.
func (c *Controller) Decide(image metadata.Image, req kmsg.Request, rng *rand.Rand) (Result, bool) {
	h, ok := handlers.Lookup(req)
	if !ok {
		return Result{}, false
	}
	if fence, ok := linkwire.FenceOf(req); ok {
		if err := fence.Check(image); err != nil {
			return Result{Response: wire.ErrorResponse(req, err)}, true
		}
		c = new(*c)
		c.fence = fence
	}
	return h(c, image, req, rng), true
}

// Answer runs the read-only handler of a request. It reports false if there is none.
func (v *View) Answer(req kmsg.Request) (kmsg.Response, bool) {
	h, ok := viewHandlers.Lookup(req)
	if !ok {
		return nil, false
	}
	return h(v, req), true
}
