package partition

// Fetch (key 1), versions 4 to 18, from consumers and followers.
//
//   - A fetch is delayed until it has min bytes or a full response, a partition has
//     an error, or max wait has passed. A follower's fetch also ends when the high
//     watermark changes (KIP-1166) or the follower sends another.
//   - Responses hold whole batches. The first batch may exceed the size limits, so
//     that a fetch always makes progress (KIP-74).
//   - Consumers read below the high watermark; an offset between it and the log end
//     waits. Followers also read what the leader has not synced yet, so that their
//     syncs overlap.
//   - read_committed reads below the last stable offset, and lists the aborted
//     transactions for the consumer to skip.
//   - A leader serves consumers once it is confirmed and its high watermark
//     covers earlier epochs. Until then the fetch waits, and finally gets
//     NOT_LEADER_OR_FOLLOWER or, from version 11, OFFSET_NOT_AVAILABLE.
//   - An in-sync follower serves consumers that name their rack (KIP-392). Its high
//     watermark may be stale by up to about replica.lag.time.max.ms.
//   - The last fetched epoch is checked for divergence (KIP-595).
//   - Records outside the in-memory tail are located and verified by a job.
//     Corruption is KAFKA_STORAGE_ERROR.
//
// Versions: 5 adds the log start offset, 7 sessions (KIP-227), 9 the current leader
// epoch (KIP-320), 11 the rack, 12 the last fetched epoch, 13 topic ids, 15 the
// broker epoch (KIP-903), 16 the current leader (KIP-951). 17 and 18 add fields that
// only Kafka's controllers use (KIP-853, KIP-1166).

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// fetchHandler holds the fetch sessions and the pending Fetch requests.
//
// Every fetch has a session, which is temporary if the fetcher uses none. A session has one entry per
// partition. An entry is ready if its partition may have something to report, and settled once the fetcher is
// up to date with it. A fetch examines only the ready entries.
type fetchHandler struct {
	table     *Table
	sessions  *session.Cache
	bySession map[*session.Session]*fetch // the pending fetch of each session
	byPeer    map[metadata.NodeID]*fetch  // the latest of each follower
	byConn    map[uint64][]*fetch         // delayed fetches only
	reads     map[job.Ticket]read         // outstanding read jobs
	deadlines clock.Deadlines[*expiry]    // of the delayed fetches
	woken     []*session.Entry            // scratch space

	// awaitingLease has the fetches that wait until this broker's leadership is confirmed.
	awaitingLease []*fetch // may include completed fetches
	pruneAt       int      // length at which those are removed
}

// debuggingConsumer is the replica id with which kafka-replica-verification reads every replica.
const debuggingConsumer = -2

// maxFetchWait caps a request's max wait.
const maxFetchWait = 5 * time.Minute

type fetchState uint8

const (
	waiting   fetchState = iota // for data
	reading                     // for jobs, or for the confirmer
	completed                   // the response was sent
)

// fetch is a pending Fetch request.
type fetch struct {
	fetchParams
	caller     wire.Caller
	session    *session.Session
	state      fetchState
	tracked    bool // it is in the handler's maps
	needsLease bool // it is in awaitingLease
	maxBytes   int64
	deadline   clock.Instant
	expiry     *expiry     // set once it is delayed
	found      int64       // bytes available while it is delayed
	parts      []fetchPart // the partitions of the response, as last collected
	jobs       int         // outstanding read jobs
	read       bool        // it has submitted read jobs
}

// fetchParams describes the fetcher.
type fetchParams struct {
	peer metadata.NodeID // NoPeer for a client
	// process is the broker epoch of a follower.
	process  metadata.BrokerEpoch
	version  int16
	rack     string // of a client
	listener string // of a client
	own      bool   // the fetcher is one of this node's coordinators

	client     wire.RequestContext
	asReplica  bool // the request has a replica id
	anyReplica bool // it names a rack or is a debugging consumer, so a follower may serve it

	arrived       clock.Instant
	readCommitted bool
	minBytes      int64 // over all partitions
}

func (a *fetchParams) consumer() bool { return a.peer == wire.NoPeer && !a.own }

// fetchPart is one partition of a response.
type fetchPart struct {
	readResult
	entry *session.Entry // the partition in the session
}

// read is a job that a fetch waits for.
type read struct {
	fetch *fetch
	part  *Partition
	index int // in fetch.parts
}

// Fetch handles a Fetch request.
func (t *Table) Fetch(c wire.Caller, req *wire.Request, at Moment, out *Out) {
	t.fetches.handle(c, req, at, out)
}

// handle resolves the request's session and tries to complete it.
func (h *fetchHandler) handle(c wire.Caller, req *wire.Request, at Moment, out *Out) {
	body := req.Body.(*kmsg.FetchRequest)
	// A client must not use the session of another principal. The request is copied before it is changed.
	if req.Peer == wire.NoPeer && h.sessions.Foreign(body.SessionID, req.Principal) {
		body = new(*body)
		body.SessionID = 0 // as if there were no such session
	}
	h.table.Stats.FetchRequests++
	maxBytes := min(int64(max(body.MaxBytes, 0)), h.table.cfg.FetchMaxBytes)
	f := &fetch{
		fetchParams: fetchParams{
			peer: req.Peer, process: metadata.BrokerEpoch(body.ReplicaState.Epoch), version: body.Version, rack: body.Rack, listener: req.Listener,
			minBytes: min(int64(body.MinBytes), maxBytes), own: req.Own, arrived: at.Now,
			readCommitted: body.IsolationLevel == readCommitted && req.Peer == wire.NoPeer,
			client:        req.Context(), asReplica: replicaID(body) >= 0,
			anyReplica: body.Rack != "" && body.Version >= readReplicaVersion || replicaID(body) == debuggingConsumer,
		},
		caller:   c,
		maxBytes: maxBytes,
		deadline: at.Now.Add(min(time.Duration(max(body.MaxWaitMillis, 0))*time.Millisecond, maxFetchWait)),
	}
	// A new fetch ends the delay of the same follower's previous one, and of one whose session it closes.
	if f.peer != wire.NoPeer {
		h.completeNow(h.byPeer[f.peer], at, out)
	}
	if s := h.sessions.Ending(body, f.peer); s != nil {
		h.completeNow(h.bySession[s], at, out)
	}
	var ended session.Out
	s, err := h.sessions.Begin(body, f.peer, at.Now, &ended)
	h.endSessions(&ended, out)
	if err != nil {
		h.reject(f, err, out)
		return
	}
	// A session has at most one pending fetch.
	if before := h.bySession[s]; before != nil {
		h.reject(before, wire.ErrInvalidSessionEpoch, out)
	}
	// Room is the sum of the partitions' size limits. Waiting for more than that would be in vain.
	f.session, f.minBytes = s, min(f.minBytes, s.Room())
	s.Owner = req.Principal
	if req.Throttled { // the client is far over its quota
		h.respondEmpty(f, out)
		return
	}
	// Without a lease this broker may have been replaced as the leader, so a client waits for confirmation.
	if f.peer == wire.NoPeer && !h.table.leased(at) {
		h.confirm(f, at, out)
		return
	}
	h.tryComplete(f, at, out)
}

// endSessions fails the fetches of evicted sessions.
func (h *fetchHandler) endSessions(ended *session.Out, out *Out) {
	for _, s := range ended.Ended {
		if f := h.bySession[s]; f != nil {
			h.reject(f, wire.ErrFetchSessionNotFound, out)
		}
	}
}

// dropSession closes a session that the fetcher will not use again.
func (h *fetchHandler) dropSession(s *session.Session) {
	var ended session.Out
	h.sessions.Close(s, &ended)
}

// tryComplete responds, starts read jobs or delays the fetch.
func (h *fetchHandler) tryComplete(f *fetch, at Moment, out *Out) {
	if f.state != waiting {
		return
	}
	late := at.Now >= f.deadline
	found, cold, immediate, blocked := h.collect(f, late, at, out)
	// Keep waiting if nothing forces a response, no records need to be read from disk, there are fewer than
	// min bytes, and there is both time left and a partition to wait for.
	if !immediate && cold == 0 && found < f.minBytes && !late && f.session.Size() > 0 {
		h.delay(f)
		return
	}
	if blocked && !late {
		// The response goes out now, so collect again to give the blocked partitions their errors. Omitting a
		// partition would claim that it has no new records.
		_, cold, _, _ = h.collect(f, true, at, out)
	}
	f.session.Wait(false) // the fetch is no longer delayed
	if cold == 0 {
		h.respond(f, out)
		return
	}
	// Submit a read job for each partition whose records are not in memory. Each job may use all the room
	// that the in-memory records leave (budget); respond applies the size limit to the total.
	f.state, f.read = reading, true
	h.track(f)
	budget := f.maxBytes
	for i := range f.parts {
		budget -= f.parts[i].region.Len
	}
	for i := range f.parts {
		fp := &f.parts[i]
		if !fp.cold {
			continue
		}
		h.table.lastTicket++
		h.reads[h.table.lastTicket] = read{f, fp.part, i}
		f.jobs++
		var aborted *storage.AbortIndex
		if f.readCommitted {
			index := fp.part.producers.Aborted()
			aborted = &index
		}
		out.Jobs = append(out.Jobs, job.Read{
			Ticket: h.table.lastTicket, View: fp.part.view, From: fp.entry.Offset, Limit: fp.limit,
			MaxBytes: min(int64(max(fp.entry.MaxBytes, 0)), max(budget, 0)), Consumer: f.consumer(), Aborted: aborted,
		})
	}
}

// collect reads the session's ready entries into f.parts. An incremental fetch skips entries with nothing to
// report, and an entry whose records do not fit stays ready for the next fetch. A partition that cannot be
// served yet (blocked) fails if late is set, and otherwise returns nothing.
//
// collect returns the bytes found, the number of partitions that need a read job (cold), whether the response
// must be sent at once, and whether a partition is blocked and has not failed.
func (h *fetchHandler) collect(f *fetch, late bool, at Moment, out *Out) (found int64, cold int, immediate, blocked bool) {
	// A full fetch, as opposed to an incremental one, must list every partition in its response.
	full := f.session.Full()
	// left is the room in the response, and some is whether the response has records yet.
	left, some := f.maxBytes, false
	f.parts = f.parts[:0]
	for e := range f.session.Ready() {
		v := h.table.reader.read(e, &f.fetchParams, left, at, out)
		e.Found = v.bytes()
		found += e.Found
		switch {
		case v.blocked != nil && !late:
			v.immediate, blocked = false, true
		case v.blocked != nil:
			v.fail(v.blocked, f.version)
		// Only the first records of a response may exceed the limits. These are left for the next fetch.
		case some && v.region.Len > min(left, int64(e.MaxBytes)):
			v.deferred = v.region.Len
			v.region = storage.Region{}
		case v.region.Len > 0:
			left -= v.region.Len
			some = true
		}
		if v.needsLease {
			h.awaitLease(f)
		}
		immediate = immediate || v.immediate
		if v.cold {
			cold++
		}
		// An entry that is left out is settled if it has nothing pending. That requires it to be watched, so
		// that a change of its partition makes it ready again.
		if full || v.reportable(e) {
			f.parts = append(f.parts, fetchPart{v, e})
		} else if v.blocked == nil && v.deferred == 0 && e.Watched() {
			f.session.Settle(e)
		}
		if !full && left <= 0 && some {
			break // the rest is for the next fetch
		}
	}
	f.found = found
	return found, cold, immediate, blocked
}

// readDone takes the result of a read.
func (h *fetchHandler) readDone(j job.Read, res job.Result, at Moment, out *Out) {
	r, ok := h.reads[j.Ticket]
	assert.That(ok, "partition: read completed twice")
	delete(h.reads, j.Ticket)
	// If the partition is still open, readFailed starts a repair after corruption.
	if res.Err != nil && h.table.partition(r.part.log()) == r.part {
		h.table.readFailed(r.part, res.Err, at, out)
	}
	f := r.fetch
	if f.state == completed {
		return
	}
	if fp := &f.parts[r.index]; res.Err != nil {
		fp.fail(res.Err, f.version)
	} else {
		fp.region, fp.aborted = res.Region, res.Aborted
	}
	if f.jobs--; f.jobs == 0 {
		h.dropRevoked(f) // the ACLs may have changed during the reads
		h.respond(f, out)
	}
}
