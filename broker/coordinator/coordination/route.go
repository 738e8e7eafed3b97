package coordination

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Routing describes how the requests of one API reach their shards. A shard is the state machine of one partition of
// the coordinator's topic. Exactly one of Key and All is set.
type Routing[Req kmsg.Request, Resp kmsg.Response] struct {
	// Key returns the coordinator key, which is hashed to a partition as in Kafka, or
	// the error with which to reject the request.
	Key func(Req) (string, error)
	// Precheck, if set, may answer a client's request for one key from the metadata, on any node.
	Precheck func(Req, metadata.Image) (resp Resp, answered bool)
	// Split is for an API that batches keys. It returns one request for each key, and
	// Merge adds their responses, in order, to an empty one.
	Split func(Req) []Req
	Merge func(whole, part Resp)
	// All is for an API without a key, such as ListGroups. It returns the response without entries, and the Lister
	// whose entries Merge adds for all shards of this node. With a nil Lister the response is complete. Unlike other
	// responses, this one waits neither for writes to commit nor for proof that the node is still the leader.
	All func(Req, EventTime) (Resp, Lister[Resp])
	// Index, if set beside All, reports whether a request names one partition, whose shard then serves it.
	Index func(Req) (int32, bool)
	// MapError, if set, replaces errors of the runtime that clients of the API do not expect.
	MapError func(error) error
}

// Lister adds the next slice of a shard's entries to part, and reports whether it was the last. It changes no shard.
type Lister[Resp kmsg.Response] func(s Shard, sweep *component.Sweep, budget *component.Budget, part Resp) (ended bool)

const (
	// MaxRequestKeys bounds the groups, transactional ids or share partitions of one request. They are served in slices,
	// but a request is split and authorized in one step.
	MaxRequestKeys = 250_000
	// itemsPerKey is what one key of a request costs the budget.
	itemsPerKey = 2
)

var errTooManyKeys = fmt.Errorf("%w: more than %d groups, ids or partitions", metadata.ErrInvalidRequest, MaxRequestKeys)

// Route is a *Routing of any API.
type Route interface {
	// ErrorResponse returns the response with which the runtime rejects req.
	ErrorResponse(req kmsg.Request, err error) kmsg.Response

	dispatch(rt *Runtime, caller wire.Caller, r *wire.Request, at EventTime, out *Output)
}

// ErrorResponse implements Route.
func (ro *Routing[Req, Resp]) ErrorResponse(req kmsg.Request, err error) kmsg.Response {
	if ro.MapError != nil {
		err = ro.MapError(err)
	}
	return wire.ErrorResponse(req, err)
}

// HandleRequest serves a request of one of the coordinator's APIs.
func (rt *Runtime) HandleRequest(caller wire.Caller, r *wire.Request, at EventTime, out *Output) {
	rt.def.Route(r.Body).dispatch(rt, caller, r, at, out)
}

func (ro *Routing[Req, Resp]) dispatch(rt *Runtime, caller wire.Caller, r *wire.Request, at EventTime, out *Output) {
	req := pendingRequest{caller: caller, body: r.Body, route: ro}
	if ro.Index != nil {
		if index, ok := ro.Index(r.Body.(Req)); ok {
			rt.passToShard(index, req, r, at, out)
			return
		}
	}
	if ro.All != nil {
		ro.dispatchToAll(rt, req, at, out)
		return
	}
	if ro.Split != nil {
		if parts := ro.Split(r.Body.(Req)); len(parts) != 1 {
			ro.dispatchToMany(rt, req, *r, parts, at, out)
			return
		}
	}
	ro.dispatchToOne(rt, req, r, at, out)
}

// dispatchToOne passes a request that has a single key to the shard of that key.
func (ro *Routing[Req, Resp]) dispatchToOne(rt *Runtime, req pendingRequest, r *wire.Request, at EventTime, out *Output) {
	if ro.Precheck != nil && r.Peer == wire.NoPeer {
		if resp, answered := ro.Precheck(r.Body.(Req), rt.image); answered {
			req.respond(resp, out)
			return
		}
	}
	key, err := ro.Key(r.Body.(Req))
	if err != nil {
		req.fail(err, out)
		return
	}
	rt.passToShard(rt.indexOf(key), req, r, at, out)
}

// dispatchToMany passes each part of a split request to its shard, in slices, and responds to the whole request with
// the merged responses once all have arrived.
func (ro *Routing[Req, Resp]) dispatchToMany(rt *Runtime, whole pendingRequest, r wire.Request, parts []Req, at EventTime, out *Output) {
	resp := whole.body.ResponseKind().(Resp)
	switch {
	case len(parts) == 0:
		whole.respond(resp, out)
		return
	case len(parts) > MaxRequestKeys:
		whole.fail(errTooManyKeys, out)
		return
	}
	responses := make([]kmsg.Response, len(parts))
	dispatched, merged := 0, 0
	receive := func(i int, part kmsg.Response, out *Output) {
		for responses[i] = part; merged < len(parts) && responses[merged] != nil; merged++ {
			ro.Merge(resp, responses[merged].(Resp))
			responses[merged] = nil
		}
		if merged == len(parts) {
			whole.respond(resp, out)
		}
	}
	rt.runInSlices(func(at EventTime, out *Output) bool {
		for more := true; more && dispatched < len(parts); more = at.Budget.Spend(itemsPerKey) {
			i, part := dispatched, r
			dispatched++
			part.Body = parts[i]
			done := func(resp kmsg.Response, out *Output) { receive(i, resp, out) }
			ro.dispatchToOne(rt, pendingRequest{body: part.Body, route: ro, done: done}, &part, at, out)
		}
		return dispatched == len(parts)
	}, at, out)
}

// dispatchToAll answers a request with ro.All, in slices. It fails the request if any shard is still loading, or is
// unloaded before it has been listed.
func (ro *Routing[Req, Resp]) dispatchToAll(rt *Runtime, req pendingRequest, at EventTime, out *Output) {
	remaining := slices.Collect(rt.sortedPartitions)
	if slices.ContainsFunc(remaining, func(p *partition) bool { return !p.serving() }) {
		req.fail(wire.ErrCoordinatorLoading, out)
		return
	}
	resp, list := ro.All(req.body.(Req), at)
	if list == nil {
		req.respond(resp, out)
		return
	}
	filter := func(kmsg.Response) {}
	if rt.TakeListFilter != nil {
		filter = rt.TakeListFilter(req.caller)
	}
	var sweep component.Sweep
	rt.runInSlices(func(at EventTime, out *Output) bool {
		for len(remaining) > 0 {
			if remaining[0].unloaded {
				req.fail(wire.ErrCoordinatorLoading, out)
				return true
			}
			part := req.body.ResponseKind().(Resp)
			ended := list(remaining[0].shard, &sweep, at.Budget, part)
			filter(part)
			ro.Merge(resp, part)
			if !ended {
				return false
			}
			remaining = remaining[1:]
		}
		req.respond(resp, out)
		return true
	}, at, out)
}

// SplitBy helps to implement Routing.Split. keys returns a pointer to a request's list of keys. SplitBy
// returns one shallow copy of req for each element of that list, in which the list holds only that element.
func SplitBy[Req, Key any](req *Req, keys func(*Req) *[]Key) []*Req {
	all := *keys(req)
	parts, copies := make([]*Req, len(all)), make([]Req, len(all))
	for i := range all {
		copies[i] = *req
		parts[i] = &copies[i]
		*keys(parts[i]) = all[i : i+1 : i+1]
	}
	return parts
}
