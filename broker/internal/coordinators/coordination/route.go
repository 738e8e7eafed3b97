package coordination

import (
	"github.com/twmb/franz-go/pkg/kmsg"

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
	// All is for an API without a key, such as ListGroups. It builds the response from all shards of this
	// node, which it must not change. Unlike other responses, this one is sent at once: it waits neither
	// for writes to commit nor for proof that the node is still the leader.
	All func([]Shard, Req, Moment) Resp
	// Index, if set beside All, reports whether a request names one partition, whose shard then serves it.
	Index func(Req) (int32, bool)
	// MapError, if set, replaces errors of the runtime that clients of the API do not expect.
	MapError func(error) error
}

// Route is a *Routing of any API.
type Route interface {
	// ErrorResponse returns the response with which the runtime rejects req.
	ErrorResponse(req kmsg.Request, err error) kmsg.Response

	dispatch(rt *Runtime, caller wire.Caller, r *wire.Request, at Moment, out *Out)
}

// ErrorResponse implements Route.
func (ro *Routing[Req, Resp]) ErrorResponse(req kmsg.Request, err error) kmsg.Response {
	if ro.MapError != nil {
		err = ro.MapError(err)
	}
	return wire.ErrorResponse(req, err)
}

// HandleRequest serves a request of one of the coordinator's APIs.
func (rt *Runtime) HandleRequest(caller wire.Caller, r *wire.Request, at Moment, out *Out) {
	rt.def.Route(r.Body).dispatch(rt, caller, r, at, out)
}

func (ro *Routing[Req, Resp]) dispatch(rt *Runtime, caller wire.Caller, r *wire.Request, at Moment, out *Out) {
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
			ro.dispatchToMany(rt, req, r, parts, at, out)
			return
		}
	}
	ro.dispatchToOne(rt, req, r, at, out)
}

// dispatchToOne passes a request that has a single key to the shard of that key.
func (ro *Routing[Req, Resp]) dispatchToOne(rt *Runtime, req pendingRequest, r *wire.Request, at Moment, out *Out) {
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

// dispatchToMany passes each part of a split request to its shard, and responds to the whole request with the
// merged responses once all have arrived.
func (ro *Routing[Req, Resp]) dispatchToMany(rt *Runtime, whole pendingRequest, r *wire.Request, parts []Req, at Moment, out *Out) {
	responses := make([]Resp, len(parts))
	outstanding := len(parts)
	respondIfComplete := func(out *Out) {
		if outstanding > 0 {
			return
		}
		resp := whole.body.ResponseKind().(Resp)
		for _, part := range responses {
			ro.Merge(resp, part)
		}
		whole.respond(resp, out)
	}
	respondIfComplete(out) // a request without keys
	for i, body := range parts {
		part := *r
		part.Body = body
		done := func(resp kmsg.Response, out *Out) {
			responses[i] = resp.(Resp)
			outstanding--
			respondIfComplete(out)
		}
		ro.dispatchToOne(rt, pendingRequest{body: body, route: ro, done: done}, &part, at, out)
	}
}

// dispatchToAll answers a request with ro.All. It fails the request if any shard is still loading.
func (ro *Routing[Req, Resp]) dispatchToAll(rt *Runtime, req pendingRequest, at Moment, out *Out) {
	var shards []Shard
	for p := range rt.sortedPartitions {
		if !p.active {
			req.fail(wire.ErrCoordinatorLoading, out)
			return
		}
		shards = append(shards, p.shard)
	}
	req.respond(ro.All(shards, req.body.(Req), at), out)
}

// SplitBy helps to implement Routing.Split. keys returns a pointer to a request's list of keys. SplitBy
// returns one shallow copy of req for each element of that list, in which the list holds only that element.
func SplitBy[Req, Key any](req *Req, keys func(*Req) *[]Key) []*Req {
	all := *keys(req)
	parts := make([]*Req, len(all))
	for i := range all {
		part := *req
		*keys(&part) = all[i : i+1 : i+1]
		parts[i] = &part
	}
	return parts
}
