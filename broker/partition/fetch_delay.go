package partition

// Delayed fetches and the events that complete them. A fetch's session has one entry per partition, and each
// partition's watch lists the entries that fetch it. An entry is ready while it may have something to
// report, and is settled once it has not.

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
)

// expiry refers to a fetch from the deadline queue. It is cleared on completion, so
// that the queue does not retain the fetch's memory.
type expiry struct{ fetch *fetch }

// delay makes a fetch wait for changes to its partitions.
func (h *fetchHandler) delay(f *fetch) {
	clear(f.parts)
	f.parts = f.parts[:0]
	f.session.Wait(true) // from now on, watch.News returns the session's entries
	if f.tracked {       // it was delayed before
		return
	}
	h.track(f)
	h.byConn[f.caller.Conn] = append(h.byConn[f.caller.Conn], f)
	f.expiry = &expiry{f}
	h.deadlines.Add(f.deadline, f.expiry)
}

// track indexes a fetch that cannot be completed at once.
func (h *fetchHandler) track(f *fetch) {
	f.tracked = true
	h.bySession[f.session] = f
	if f.peer != wire.NoPeer {
		h.byPeer[f.peer] = f
	}
}

// untrack removes a fetch from the indexes.
func (h *fetchHandler) untrack(f *fetch) {
	if !f.tracked {
		return
	}
	f.tracked = false
	if f.expiry != nil {
		f.expiry.fetch = nil
	}
	delete(h.bySession, f.session)
	if h.byPeer[f.peer] == f {
		delete(h.byPeer, f.peer)
	}
	fs := h.byConn[f.caller.Conn]
	for i, g := range fs {
		if g != f {
			continue
		}
		if len(fs) == 1 {
			delete(h.byConn, f.caller.Conn)
			return
		}
		h.byConn[f.caller.Conn] = append(fs[:i], fs[i+1:]...)
		return
	}
}

// notify re-examines the fetches that wait for a partition. appended means that only the log end has moved,
// which concerns followers but not consumers.
func (h *fetchHandler) notify(p *Partition, appended bool, at Moment, out *Out) {
	if p.watch.Empty() {
		return
	}
	// News makes the partition's entries ready, and returns those whose fetch is delayed.
	woken := p.watch.News(appended, h.woken[:0])
	for _, e := range woken {
		s := e.Session()
		if s == nil { // completing an earlier entry's fetch has ended this session
			continue
		}
		f := h.bySession[s]
		// Read only this partition, and replace its share of the bytes that the fetch has found.
		v := h.table.reader.read(e, &f.fetchParams, f.maxBytes, at, out)
		f.found += v.bytes() - e.Found
		e.Found = v.bytes()
		if v.needsLease {
			h.awaitLease(f)
		}
		// Try to respond if the result cannot wait, needs a read job (cold), or brings the fetch to its min
		// bytes. Otherwise settle the entry if it has nothing to report, except in a full fetch, whose
		// response must list every partition.
		if v.immediate || v.cold || f.found >= f.minBytes {
			h.tryComplete(f, at, out)
		} else if v.blocked == nil && !s.Full() && !v.reportable(e) {
			s.Settle(e)
		}
	}
	clear(woken)
	h.woken = woken[:0]
}

// completeNow ends the delay of a fetch, which may be nil.
func (h *fetchHandler) completeNow(f *fetch, at Moment, out *Out) {
	if f != nil && f.state == waiting {
		f.deadline = at.Now
		h.tryComplete(f, at, out)
	}
}

// expire completes the fetches whose deadline is at most due.
func (h *fetchHandler) expire(due clock.Instant, at Moment, out *Out) {
	for x, ok := h.deadlines.Due(due); ok; x, ok = h.deadlines.Due(due) {
		h.completeNow(x.fetch, at, out)
	}
}

// awaitLease queues a fetch to be retried when the broker's leadership is next confirmed, by a lease from
// the controller or by the other replicas. It prunes completed fetches whenever the list has doubled.
func (h *fetchHandler) awaitLease(f *fetch) {
	if f.needsLease {
		return
	}
	if len(h.awaitingLease) >= h.pruneAt {
		kept := h.awaitingLease[:0]
		for _, g := range h.awaitingLease {
			if g.state == waiting {
				kept = append(kept, g)
			}
		}
		clear(h.awaitingLease[len(kept):])
		h.awaitingLease, h.pruneAt = kept, 2*len(kept)+8
	}
	f.needsLease = true
	h.awaitingLease = append(h.awaitingLease, f)
}

// leaseRenewed retries the fetches that awaitLease has queued.
func (h *fetchHandler) leaseRenewed(at Moment, out *Out) {
	fetches := h.awaitingLease
	h.awaitingLease = nil
	for _, f := range fetches {
		f.needsLease = false
		h.tryComplete(f, at, out)
	}
}

// ConnClosed cancels the delayed fetches of a connection.
func (t *Table) ConnClosed(conn uint64, out *Out) { t.fetches.connClosed(conn, out) }

// connClosed gives each fetch an empty reply, which releases its memory.
func (h *fetchHandler) connClosed(conn uint64, out *Out) {
	fs := h.byConn[conn]
	delete(h.byConn, conn)
	for _, f := range fs {
		s := f.session
		h.finish(f)
		s.Wait(false)
		if s.Full() { // the fetcher never received the session id
			h.dropSession(s)
		}
		out.reply(f.caller, wire.Response{})
	}
}

// confirm holds a consumer's fetch, beyond its max wait if necessary, until the confirmer has established
// that this broker still leads its partitions.
func (h *fetchHandler) confirm(f *fetch, at Moment, out *Out) {
	var partitions []*Partition
	for e := range f.session.Entries() {
		// A partition that this broker follows counts too, if the consumer may read from followers. Only a
		// lease can confirm such a partition.
		if p, _ := h.table.entryOf(e, f.version); p != nil && (p.replica.Leading() || f.anyReplica) {
			partitions = append(partitions, p)
		}
	}
	f.state = reading
	h.track(f)
	h.table.confirmer.await(slices.Clone(partitions), at, out, func(at Moment, out *Out) {
		if f.state == completed {
			return
		}
		// Make the entries of the unconfirmed partitions ready, so that they are examined and get an error. A
		// settled entry would be omitted, as if it had no new records.
		for _, p := range partitions {
			if !h.table.confirmer.current(p, f.arrived) {
				h.notify(p, false, at, out)
			}
		}
		h.untrack(f)
		f.state = waiting
		h.tryComplete(f, at, out)
	})
}
