package transport

import (
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

// This file keeps slow followers from using up the memory for reading new requests. A Produce that waits for
// replication no longer needs its frame once its batches are written, and neither does a request whose
// response is queued behind it. Such a request returns its reservations to the pools of
// admission control (admission.go), and the little memory that it still needs (stateBytes) is charged to
// waitPool, the pool for waiting requests. This charge never waits for memory, so waitPool may be overdrawn.
// inFlightLimit bounds the excess.

// maxOverdraftBytes is the most that one request may add to a full waitPool. It suffices
// for a produce to about 300 partitions.
const maxOverdraftBytes = 64 << 10

// Release takes the node's notice that a pending Produce no longer needs its frame (see
// broker.Releaser). It returns the frame, if any, which the host may overwrite.
func (s *Server) Release(caller wire.Caller) (frame []byte) {
	if c := s.conns[caller.Conn]; c != nil {
		c.pending.update(caller.Seq, func(r *pendingRequest) {
			frame = r.produceFrame
			s.admission.releaseFrame(r)
		})
	}
	return frame
}

// releaseFrame frees a request's frame and moves the rest of its memory to waitPool. If that does not fit, it stays
// charged to the pools that it came from.
func (a *admission) releaseFrame(r *pendingRequest) {
	// Nothing is to be done for a request that holds no memory, such as a peer's, or that is already in
	// waitPool.
	if r.reserved == (reservation{}) || r.reserved[waitPool] > 0 {
		return
	}
	assert.Reached("transport: waiting request gives up its frame")
	freed, kept := r.reserved, reservation{}
	// A request fits if waitPool has room for it, or if it is small enough to overdraw the pool.
	wait := &a.pools[waitPool]
	if r.stateBytes <= max(wait.size-wait.used, maxOverdraftBytes) {
		kept[waitPool] = r.stateBytes
		wait.used += r.stateBytes
	} else {
		// Keep stateBytes of the present reservations, taking from each pool in turn, and free the rest.
		rest := r.stateBytes
		for id := range kept {
			kept[id] = min(freed[id], rest)
			freed[id] -= kept[id]
			rest -= kept[id]
		}
	}
	r.reserved = kept
	r.produceFrame = nil
	a.release(freed)
}

// inFlightLimit returns how many requests a connection may have pending. It is 1 while waitPool is full. A
// connection that already has a pending request then stops reading, so each connection can add at most one
// more request to the pool. Connections without one are still served.
func (s *Server) inFlightLimit() int {
	if wait := &s.admission.pools[waitPool]; wait.used >= wait.size {
		return 1
	}
	return s.cfg.InFlight
}
