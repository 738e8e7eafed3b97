package transport

import (
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

// This file frees the frames of requests that wait for replication, so that slow followers do not use up
// the memory for reading new requests. Such requests are charged to waitPool instead of the admission
// control pools from which they reserved memory to be read and decoded.

// maxOverdraftBytes is the most that one request may add to a full waitPool. It suffices
// for a produce to about 300 partitions.
const maxOverdraftBytes = 64 << 10

// Release takes the node's notice that a pending Produce no longer needs its frame (see
// broker.Releaser). It returns the frame, if any, which the host may overwrite.
func (s *Server) Release(of wire.Caller) (frame []byte) {
	if c := s.conns[of.Conn]; c != nil {
		c.pending.update(of.Seq, func(r *pendingRequest) {
			frame = r.produce
			s.admission.park(r)
		})
	}
	return frame
}

// park frees the frame of a request that waits for other nodes, directly or behind an earlier request. The
// memory that the request still needs moves to waitPool or, if it does not fit there, stays charged to the
// original pools.
func (a *admission) park(r *pendingRequest) {
	// Nothing is to be done for a request that holds no memory, such as a peer's, or that is already in
	// waitPool.
	if r.held == (charge{}) || r.held[waitPool] > 0 {
		return
	}
	assert.Reached("transport: waiting request gives up its frame")
	freed, kept := r.held, charge{}
	// A request fits if waitPool has room for it, or if it is small enough to overdraw the pool.
	if wait := &a.pools[waitPool]; r.stateBytes <= max(wait.size-wait.used, maxOverdraftBytes) {
		kept[waitPool] = r.stateBytes
		wait.used += r.stateBytes
	} else {
		// Keep stateBytes of the present reservations, taking from each pool in turn, and free the rest.
		for id, rest := 0, r.stateBytes; id < len(kept); id++ {
			kept[id] = min(freed[id], rest)
			freed[id], rest = freed[id]-kept[id], rest-kept[id]
		}
	}
	r.held, r.produce = kept, nil
	a.release(freed)
}

// inFlightLimit returns how many requests a connection may have pending. It is 1 while waitPool is full:
// connections with a waiting request then stop reading, which bounds the excess over the pool's size,
// while all other connections continue.
func (s *Server) inFlightLimit() int {
	if wait := &s.admission.pools[waitPool]; wait.used >= wait.size {
		return 1
	}
	return s.cfg.InFlight
}
