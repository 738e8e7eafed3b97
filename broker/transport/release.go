package transport

import (
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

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

// park frees the frame of a request that waits for other nodes, directly or behind an
// earlier request, and moves the rest of its charge to waitPool.
func (a *admission) park(r *pendingRequest) {
	if r.held == (charge{}) || r.held[waitPool] > 0 {
		return
	}
	assert.Reached("transport: waiting request gives up its frame")
	freed, kept := r.held, charge{}
	if wait := &a.pools[waitPool]; r.stateBytes <= max(wait.size-wait.used, maxOverdraftBytes) {
		kept[waitPool] = r.stateBytes
		wait.used += r.stateBytes
	} else {
		for id, rest := 0, r.stateBytes; id < len(kept); id++ {
			kept[id] = min(freed[id], rest)
			freed[id], rest = freed[id]-kept[id], rest-kept[id]
		}
	}
	r.held, r.produce = kept, nil
	a.release(freed)
}

// inFlightLimit ends pipelining while waitPool is full. That stops the connections that
// wait, and bounds the overdraft without stopping the others.
func (s *Server) inFlightLimit() int {
	if wait := &s.admission.pools[waitPool]; wait.used >= wait.size {
		return 1
	}
	return s.cfg.InFlight
}
