package coordination

// This file sends the requests that shards make to brokers, and batches those to the same broker.

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

const (
	// maxBatchesInFlight is how many batchable requests may be outstanding to one destination. Further calls
	// queue, so batches form only under load and add no delay otherwise.
	maxBatchesInFlight = 8
	// maxCallsPerBatch bounds the size of a combined request.
	maxCallsPerBatch = 256
)

var errBadResponse = errors.New("response does not match the request")

// Batcher combines requests of one API, from any shards, to one broker.
type Batcher interface {
	// Combine returns one request that does the work of all.
	Combine(requests []kmsg.Request) kmsg.Request
	// Separate splits the response into one for each combined request, in order.
	Separate(resp kmsg.Response) []kmsg.Response
}

// PeerCall asks for a request to be sent to a broker, which may be this one.
type PeerCall struct {
	Seq     uint64
	To      metadata.NodeID
	Request kmsg.Request
}

// shardCall is a Call with the partition whose shard made it.
type shardCall struct {
	Call
	from *partition // nil for Runtime.Call
}

// destination identifies the calls that can share a request: those of one API and BatchKey to one broker.
type destination struct {
	broker   metadata.NodeID
	apiKey   int16
	batchKey string
}

func (c Call) destination() destination { return destination{c.To, c.Request.Key(), c.BatchKey} }

// callQueues tracks the shards' calls until their responses arrive.
type callQueues struct {
	lastSeq  uint64
	inFlight map[uint64][]shardCall     // the calls of each request in flight, by PeerCall.Seq
	queues   map[destination]*callQueue // only those with a request in flight
}

// callQueue limits the batchable calls to one destination.
type callQueue struct {
	inFlight int         // requests, each of which may combine several calls
	waiting  []shardCall // not sent yet, oldest first
}

func newCallQueues() callQueues {
	return callQueues{inFlight: map[uint64][]shardCall{}, queues: map[destination]*callQueue{}}
}

// add sends a call at once, unless it has a Batcher and its destination is at the limit of requests in
// flight. It then waits until finish sends it.
func (cq *callQueues) add(c shardCall, out *Output) {
	if c.Batcher != nil {
		q := cq.queues[c.destination()]
		if q == nil {
			q = &callQueue{}
			cq.queues[c.destination()] = q
		}
		if q.inFlight == maxBatchesInFlight {
			q.waiting = append(q.waiting, c)
			return
		}
		q.inFlight++
	}
	cq.send([]shardCall{c}, out)
}

// send emits one request for a batch of calls that have the same destination.
func (cq *callQueues) send(batch []shardCall, out *Output) {
	req := batch[0].Request
	if len(batch) > 1 {
		requests := make([]kmsg.Request, len(batch))
		for i, c := range batch {
			requests[i] = c.Request
		}
		req = batch[0].Batcher.Combine(requests)
	}
	cq.lastSeq++
	cq.inFlight[cq.lastSeq] = batch
	out.Calls = append(out.Calls, PeerCall{cq.lastSeq, batch[0].To, req})
}

// finish returns the calls of a completed request and sends the next batch in its place.
func (cq *callQueues) finish(seq uint64, out *Output) []shardCall {
	batch := cq.inFlight[seq]
	delete(cq.inFlight, seq)
	if len(batch) == 0 || batch[0].Batcher == nil {
		return batch
	}
	q := cq.queues[batch[0].destination()]
	// Drop the waiting calls of shards that have been unloaded. If any others remain, they take over the
	// completed request's slot, so inFlight does not change. Otherwise the slot is released.
	q.waiting = slices.DeleteFunc(q.waiting, func(c shardCall) bool { return c.from != nil && c.from.unloaded })
	if n := min(len(q.waiting), maxCallsPerBatch); n > 0 {
		cq.send(q.waiting[:n], out)
		q.waiting = q.waiting[n:]
		return batch
	}
	q.inFlight--
	if q.inFlight == 0 {
		delete(cq.queues, batch[0].destination())
	}
	return batch
}

// Call sends a request that belongs to no shard. Its Done callback receives nil for the Effects.
func (rt *Runtime) Call(c Call, out *Output) { rt.sendCall(c, nil, out) }

func (rt *Runtime) sendCall(c Call, from *partition, out *Output) {
	if c.To == rt.self {
		c.Batcher = nil // queueing would save nothing
	}
	rt.calls.add(shardCall{c, from}, out)
}

// CallDone takes the result of a PeerCall, and runs the Done callback of each call that the request
// combined. After an error, all of them get that error and a nil response. The callbacks of shards that
// have been unloaded do not run.
func (rt *Runtime) CallDone(seq uint64, resp kmsg.Response, err error, at EventTime, out *Output) {
	batch := rt.calls.finish(seq, out)
	responses := []kmsg.Response{resp}
	if resp != nil && len(batch) > 1 {
		responses = batch[0].Batcher.Separate(resp)
	}
	if err == nil && (resp == nil || len(responses) != len(batch)) {
		err = errBadResponse
	}
	if err != nil {
		responses = make([]kmsg.Response, len(batch))
	}
	for i, c := range batch {
		if c.from == nil {
			c.Done(responses[i], err, at, nil)
		} else if !c.from.unloaded {
			c.Done(responses[i], err, at, &rt.effects)
			rt.applyEffects(c.from, at, out)
		}
	}
}
