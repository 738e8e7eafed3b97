package coordination

// This file tracks the requests that have been passed to a shard until they are answered.

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// pendingRequest is a request, or a part of a batched one, that has no response yet.
type pendingRequest struct {
	body  kmsg.Request
	route Route
	// The response goes to done if that is set, and otherwise to caller.
	caller wire.Caller
	done   func(kmsg.Response, *Output)
}

func (r pendingRequest) respond(resp kmsg.Response, out *Output) {
	if r.done != nil {
		r.done(resp, out)
		return
	}
	out.Replies = append(out.Replies, wire.Reply{Caller: r.caller, Response: wire.Response{Body: resp}})
}

func (r pendingRequest) fail(err error, out *Output) {
	r.respond(r.route.ErrorResponse(r.body, err), out)
}

// indexOf returns the partition that a coordinator key hashes to.
func (rt *Runtime) indexOf(key string) int32 {
	// partitionCount is 0 while the topic does not exist. The max avoids a division by zero, and no
	// partition is led then.
	return metadata.GroupPartition(key, max(rt.partitionCount, 1)) // Kafka's hash, for any kind of key
}

// locate returns a partition if it is active, and otherwise the error for the client.
func (rt *Runtime) locate(index int32) (*partition, error) {
	p := rt.ledPartitions[index]
	switch {
	case p == nil || p.load.notLeader:
		return nil, wire.ErrNotCoordinator
	case !p.serving():
		return nil, wire.ErrCoordinatorLoading
	default:
		return p, nil
	}
}

// passToShard passes a request to the shard of a partition. The shard sees a substitute wire.Caller, whose Seq is
// the request's key in partition.requests, so that reply can match the response to the request.
func (rt *Runtime) passToShard(index int32, req pendingRequest, r *wire.Request, at EventTime, out *Output) {
	p, err := rt.locate(index)
	if err != nil {
		req.fail(err, out)
		return
	}
	rt.lastRequestID++
	p.requests[rt.lastRequestID] = req
	p.shard.Handle(wire.Caller{Conn: req.caller.Conn, Seq: rt.lastRequestID}, r, at, &rt.effects)
	rt.applyEffects(p, at, out)
}

// reply sends a shard's response to the request that its substitute caller identifies. It does nothing if
// that request has already been answered.
func (p *partition) reply(r wire.Reply, out *Output) {
	if req, ok := p.requests[r.Caller.Seq]; ok {
		delete(p.requests, r.Caller.Seq)
		req.respond(r.Response.Body.(kmsg.Response), out)
	}
}

// fail answers the request with an error, unless it has already been answered. id is its key in p.requests.
func (p *partition) fail(id uint64, err error, out *Output) {
	if req, ok := p.requests[id]; ok {
		delete(p.requests, id)
		req.fail(err, out)
	}
}

// failAll fails every pending request, connection by connection.
func (p *partition) failAll(err error, out *Output) {
	ids := slices.Sorted(maps.Keys(p.requests))
	slices.SortStableFunc(ids, func(a, b uint64) int { return cmp.Compare(p.requests[a].caller.Conn, p.requests[b].caller.Conn) })
	for _, id := range ids {
		p.fail(id, err, out)
	}
}
