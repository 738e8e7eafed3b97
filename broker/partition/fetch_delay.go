package partition

// A consumer's fetch that arrives without a lease waits for confirmation in up to two stages:
//
//   - awaitConfirmation holds the whole fetch before anything is read, and has the confirmer ask the other replicas.
//     This lasts until the confirmer succeeds or gives up, whatever the fetch's max wait.
//   - awaitLease applies if a read then finds a partition still unconfirmed. It sends nothing. The fetch is delayed as
//     usual, up to its max wait, and is retried if a lease or a replica's confirmation arrives.

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/wire"
)

// deadlineEntry refers to a fetch from the deadline queue. It is cleared on completion, so
// that the queue does not retain the fetch's memory.
type deadlineEntry struct{ fetch *pendingFetch }

// delay makes a fetch wait for changes to its partitions.
func (h *fetchHandler) delay(f *pendingFetch) {
	h.releasePartitions(f)
	f.session.SetDelayed(true)
	if f.tracked { // it was delayed before
		return
	}
	h.track(f)
	h.byConn[f.caller.Conn] = append(h.byConn[f.caller.Conn], f)
	f.deadlineEntry = &deadlineEntry{f}
	h.deadlines.Add(f.deadline, f.deadlineEntry)
}

// track indexes a fetch that cannot be completed at once.
func (h *fetchHandler) track(f *pendingFetch) {
	f.tracked = true
	h.bySession[f.session] = f
	if f.peer != wire.NoPeer {
		h.byPeer[f.peer] = f
	}
}

func (h *fetchHandler) untrack(f *pendingFetch) {
	if !f.tracked {
		return
	}
	f.tracked = false
	if f.deadlineEntry != nil {
		f.deadlineEntry.fetch = nil
	}
	if f.stream != nil {
		h.streams = slices.DeleteFunc(h.streams, func(other *pendingFetch) bool { return other == f })
		f.session.SetDelayed(false)
	}
	delete(h.bySession, f.session)
	if h.byPeer[f.peer] == f {
		delete(h.byPeer, f.peer)
	}
	connFetches := h.byConn[f.caller.Conn]
	i := slices.Index(connFetches, f)
	if i < 0 {
		return
	}
	if len(connFetches) == 1 {
		delete(h.byConn, f.caller.Conn)
		return
	}
	h.byConn[f.caller.Conn] = append(connFetches[:i], connFetches[i+1:]...)
}

// notifyAll re-examines the fetches of both followers and consumers that wait for a partition.
func (h *fetchHandler) notifyAll(p *local.Partition, at EventTime, out *Output) {
	const followersOnly = false
	h.notify(p, followersOnly, at, out)
}

// notify re-examines the fetches that wait for a partition. followersOnly is for a change of only the log
// end, which does not concern consumers.
func (h *fetchHandler) notify(p *local.Partition, followersOnly bool, at EventTime, out *Output) {
	// Share partitions read the log without these fetches, and learn of changes through LogChanged.
	if logChanged := h.table.LogChanged; logChanged != nil && !followersOnly {
		logChanged(p.LogID())
	}
	if p.Watch.Empty() {
		return
	}
	// Make the partition's entries ready. woken has those whose fetch is delayed.
	woken := p.Watch.Notify(followersOnly, h.woken[:0])
	for _, e := range woken {
		s := e.Session()
		if s == nil { // completing an earlier entry's fetch has ended this session
			continue
		}
		f := h.bySession[s]
		// Read only this partition, and replace its share of the bytes that the fetch has found.
		result := h.table.reader.read(e, &f.fetchParams, f.maxBytes, at, out)
		f.availableBytes += result.availableBytes() - e.Found
		e.Found = result.availableBytes()
		if result.needsLease {
			h.awaitLease(f)
		}
		// The entry stays ready while it is blocked or loading, and in a full fetch.
		hasResponse := result.respondNow || result.needsReadJob || f.availableBytes >= f.minBytes
		hasResponse = hasResponse || e.Found >= f.minBytes // the sum omits the entries behind one that waits for room
		if hasResponse && f.stream != nil {
			f.stream.sendBy(at.Now)
		} else if hasResponse {
			h.tryComplete(f, at, out)
		} else if result.blockedErr == nil && !result.awaitsRemote && !s.Full() && !result.reportable(e) {
			s.MarkIdle(e)
		}
	}
	clear(woken)
	h.woken = woken[:0]
}

// completeNow ends the delay of a fetch, which may be nil.
func (h *fetchHandler) completeNow(f *pendingFetch, at EventTime, out *Output) {
	if f != nil && f.state == fetchWaiting {
		f.deadline = at.Now
		h.tryComplete(f, at, out)
	}
}

// expire completes the fetches whose deadline is at or before the time due.
func (h *fetchHandler) expire(due clock.Instant, at EventTime, out *Output) {
	for {
		entry, ok := h.deadlines.PopDue(due)
		if !ok {
			return
		}
		h.completeNow(entry.fetch, at, out)
	}
}

// awaitLease queues a fetch to be retried when the broker's leadership is next confirmed, by a lease from
// the controller or by the other replicas. It prunes completed fetches whenever the list has doubled.
func (h *fetchHandler) awaitLease(f *pendingFetch) {
	if f.needsLease {
		return
	}
	if len(h.awaitingLease) >= h.pruneAt {
		h.awaitingLease = slices.DeleteFunc(h.awaitingLease, func(queued *pendingFetch) bool { return queued.state != fetchWaiting })
		h.pruneAt = 2*len(h.awaitingLease) + 8
	}
	f.needsLease = true
	h.awaitingLease = append(h.awaitingLease, f)
}

// leaseRenewed retries the fetches that awaitLease has queued. It is called for a new lease, and also for a replica's
// confirmation.
func (h *fetchHandler) leaseRenewed(at EventTime, out *Output) {
	fetches := h.awaitingLease
	h.awaitingLease = nil
	for _, f := range fetches {
		f.needsLease = false
		h.tryComplete(f, at, out)
	}
}

// ConnClosed cancels the delayed fetches of a connection.
func (t *Table) ConnClosed(conn uint64, out *Output) {
	t.followerConns.closed(conn)
	t.fetchOffsets.ConnClosed(conn)
	t.fetches.connClosed(conn, out)
}

// connClosed gives each fetch an empty reply, which releases its memory.
func (h *fetchHandler) connClosed(conn uint64, out *Output) {
	connFetches := h.byConn[conn]
	delete(h.byConn, conn)
	for _, f := range connFetches {
		s := f.session
		h.finish(f)
		s.SetDelayed(false)
		if s.Full() { // the fetcher never received the session id
			h.dropSession(s)
		}
		sendReply(f.caller, wire.Response{}, out)
	}
}

// awaitConfirmation holds a consumer's newly arrived fetch, beyond its max wait if necessary, until the confirmer has
// established that this broker still leads its partitions, or has given up.
func (h *fetchHandler) awaitConfirmation(f *pendingFetch, at EventTime, out *Output) {
	var partitions []*local.Partition
	for e := range f.session.Entries() {
		// A partition that this broker follows counts too, if the consumer may read from followers. Only a
		// lease can confirm such a partition.
		if p, _ := h.table.reader.findByEntry(e, f.version); p != nil && (p.Replica.Leading() || f.mayReadFollower) {
			partitions = append(partitions, p)
		}
	}
	// In this state, as during a read job, neither new records nor the deadline complete the fetch.
	f.state = fetchReading
	h.track(f)
	h.table.confirmer.await(slices.Clone(partitions), at, out, func(at EventTime, out *Output) {
		if f.state == fetchCompleted {
			return
		}
		// Make the entries of the unconfirmed partitions ready, so that they are examined and get an error. An
		// idle entry would be omitted, as if it had no new records.
		for _, p := range partitions {
			if !h.table.confirmer.confirmedSince(p, f.arrived) {
				h.notifyAll(p, at, out)
			}
		}
		h.untrack(f)
		f.state = fetchWaiting
		h.tryComplete(f, at, out)
	})
}
