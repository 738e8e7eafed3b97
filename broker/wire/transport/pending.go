package transport

import "github.com/pawlbroker/pawl/broker/wire"

// pendingRequest is what is kept of a request until its response is sent.
type pendingRequest struct {
	reserved     reservation // bytes reserved in each of admission control's pools
	produceFrame []byte      // the frame of a Produce; nil once it was freed early (release.go)
	stateBytes   int64       // the memory that the request needs once its frame is freed
	isProduce    bool        // stays set after produceFrame is cleared
	correlation  int32
	complete     bool // the response is ready
	forwarded    bool // it came in an Envelope (KIP-590), so its response needs one too
	// partial has the responses that precede the final one and have not been taken; see wire.IsPartial.
	partial []wire.Body
}

// pendingRequests tracks the requests of a connection until the host takes their responses to send them. A
// request is complete once the node has responded to it.
//
// Every response leaves through ordered, a FIFO queue that stores the pendingRequest as the tag of each
// entry. Its method Expect adds an entry and returns its sequence number, and Complete stores its response. The queue
// serves two kinds of connection:
//   - On an ordered connection, as Kafka requires, a request joins the queue on arrival.
//   - On an unordered connection (Endpoint.Unordered), a request waits in the map unordered and joins the
//     queue when it completes. Responses are then sent in the order in which they become ready.
type pendingRequests struct {
	total   uint64 // requests ever added; only the reader changes it
	ordered wire.Order[pendingRequest]
	// firstIncomplete is the sequence in ordered below which all requests are complete.
	firstIncomplete uint64
	// unordered has the incomplete requests of an unordered connection, by sequence number. Once a connection
	// of either kind is closed, it has the incomplete produces instead; see dropAll.
	unordered map[uint64]pendingRequest
}

func (p *pendingRequests) len() int { return p.ordered.Len() + len(p.unordered) }

// add registers a request and returns its sequence number.
func (p *pendingRequests) add(r pendingRequest, unordered bool) (seq uint64) {
	p.total++
	if !unordered {
		return p.ordered.Expect(r.correlation, r)
	}
	p.putUnordered(p.total, r)
	return p.total
}

func (p *pendingRequests) putUnordered(seq uint64, r pendingRequest) {
	if p.unordered == nil {
		p.unordered = map[uint64]pendingRequest{}
	}
	p.unordered[seq] = r
}

func (p *pendingRequests) removeUnordered(seq uint64) pendingRequest {
	r := p.unordered[seq]
	delete(p.unordered, seq)
	return r
}

// complete stores the response to a request, and advances firstIncomplete. A request of an unordered
// connection moves to the end of ordered, where it gets a new sequence number.
func (p *pendingRequests) complete(seq uint64, resp wire.Response) {
	if _, ok := p.unordered[seq]; ok {
		r := p.removeUnordered(seq)
		seq = p.ordered.Expect(r.correlation, r)
	}
	p.ordered.Complete(seq, resp)
	p.ordered.Tag(seq).complete = true
	for r := p.ordered.Tag(p.firstIncomplete); r != nil && r.complete; r = p.ordered.Tag(p.firstIncomplete) {
		p.firstIncomplete++
	}
}

// update applies change to a pending request. It does not find a complete request of an unordered
// connection, which has a new sequence number.
func (p *pendingRequests) update(seq uint64, change func(*pendingRequest)) {
	if r, ok := p.unordered[seq]; ok {
		change(&r)
		p.unordered[seq] = r
	} else if r := p.ordered.Tag(seq); r != nil {
		change(r)
	}
}

// hasPartial reports whether the oldest request has a partial response to send.
func (p *pendingRequests) hasPartial() bool {
	oldest := p.ordered.OldestTag()
	return oldest != nil && len(oldest.partial) > 0
}

// pop removes the next response to send, which must exist.
func (p *pendingRequests) pop() Response {
	if !p.hasPartial() {
		r, _ := p.ordered.Pop()
		return Response{request: r.Tag, response: r.Response}
	}
	oldest := p.ordered.OldestTag()
	body := oldest.partial[0]
	oldest.partial = oldest.partial[1:]
	return Response{request: pendingRequest{correlation: oldest.correlation}, response: wire.Response{Body: body}}
}

// isBlocked reports whether a complete request of an ordered connection waits behind an
// incomplete one.
func (p *pendingRequests) isBlocked(seq uint64) bool { return seq >= p.firstIncomplete }

// dropAll is called when the connection closes. It drops the pending requests and returns their memory.
// Incomplete produces are kept in unordered, because the node may still be writing their batches;
// Server.Reply releases them.
func (p *pendingRequests) dropAll() (freed reservation) {
	free := func(r pendingRequest) {
		for id, bytes := range r.reserved {
			freed[id] += bytes
		}
	}
	for seq, r := range p.unordered { //pawl:unordered only sums
		if !r.isProduce {
			free(p.removeUnordered(seq))
		}
	}
	p.ordered.All(func(seq uint64, r pendingRequest, completed bool) {
		if completed || !r.isProduce {
			free(r)
		} else {
			p.putUnordered(seq, r)
		}
	})
	p.ordered = wire.Order[pendingRequest]{}
	return freed
}
