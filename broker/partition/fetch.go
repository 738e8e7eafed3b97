package partition

// Fetch (key 1), versions 4 to 18, from consumers and followers.
//
//   - A fetch is delayed until it has min bytes or a full response, a partition has
//     an error, or max wait has passed. A follower's fetch also ends when the high
//     watermark changes (KIP-1166) or the follower sends another, unless it streams (fetch_stream.go).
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
//   - Before version 12, a fetch that finds only a final gap batch waits; see fetch_final_gap.go.
//   - The last fetched epoch is checked for divergence (KIP-595).
//   - Records outside the in-memory tail are located and verified by a job.
//     Corruption is KAFKA_STORAGE_ERROR.
//   - A leader serves the uploaded records of a tiered topic from its cache (KIP-405). While it loads them, the
//     partition has no records.
//   - A consumer's fetch of one partition never ends empty below the readable end; see fetch_false_gap.go.
//
// Versions: 5 adds the log start offset, 7 sessions (KIP-227), 9 the current leader
// epoch (KIP-320), 11 the rack, 12 the last fetched epoch, 13 topic ids, 15 the
// broker epoch (KIP-903), 16 the current leader (KIP-951). 17 and 18 add fields that
// only Kafka's controllers use (KIP-853, KIP-1166).

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/grouplag"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/session"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// fetchHandler holds the fetch sessions and the pending Fetch requests.
type fetchHandler struct {
	*local.Catalog
	table           *Table
	sessions        *session.Cache
	bySession       map[*session.Session]*pendingFetch // the pending fetch of each session
	byPeer          map[metadata.NodeID]*pendingFetch  // the latest of each follower
	byConn          map[uint64][]*pendingFetch         // delayed fetches only
	streams         []*pendingFetch                    // the pending fetches that stream
	reads           map[job.Ticket]fetchRead           // outstanding read jobs
	sparePartitions []responsePartition                // an empty slice for the next pendingFetch.partitions
	onRead          local.ResultFunc                   // readDone, bound once so that a read allocates no closure
	deadlines       clock.Deadlines[*deadlineEntry]    // of the delayed fetches
	woken           []*session.Entry                   // scratch space for notify

	// awaitingLease has the fetches that wait until this broker's leadership is confirmed.
	awaitingLease []*pendingFetch // may include completed fetches
	pruneAt       int             // length at which those are removed
}

// debuggingConsumer is the replica id with which kafka-replica-verification reads every replica.
const debuggingConsumer = -2

// maxFetchWait caps a request's max wait.
const maxFetchWait = 5 * time.Minute

type fetchState uint8

const (
	fetchWaiting   fetchState = iota // for data
	fetchReading                     // for jobs, or for the confirmer
	fetchCompleted                   // the response was sent
)

// pendingFetch is a pending Fetch request.
type pendingFetch struct {
	fetchParams
	caller         wire.Caller
	session        *session.Session
	state          fetchState
	tracked        bool // it is in the handler's maps
	needsLease     bool // it is in awaitingLease
	maxBytes       int64
	deadline       clock.Instant
	deadlineEntry  *deadlineEntry      // set once it is delayed
	availableBytes int64               // bytes available while it is delayed
	partitions     []responsePartition // the partitions of the response, as last collected
	pendingJobs    int                 // outstanding read jobs
	usedReadJobs   bool                // it has submitted read jobs
}

// fetchParams describes the fetcher.
type fetchParams struct {
	peer metadata.NodeID // NoPeer for a client
	// brokerEpoch is the broker epoch of a follower.
	brokerEpoch metadata.BrokerEpoch
	stream      *fetchStream // nil unless the follower has granted a stream
	version     int16
	rack        string // of a client
	listener    string // of a client
	internal    bool   // the fetcher is one of this node's coordinators

	client          wire.RequestContext
	asReplica       bool // the request has a replica id
	mayReadFollower bool // it names a rack or is a debugging consumer, so a follower may serve it

	arrived       clock.Instant
	readCommitted bool
	forBackup     bool  // the consumer gets the compaction state too, and the aborted transactions of objects
	minBytes      int64 // over all partitions
	// finalGaps has the entries that are known to have no records below the given limit; see fetch_final_gap.go.
	finalGaps map[*session.Entry]record.Offset
}

func (params *fetchParams) isConsumer() bool { return params.peer == wire.NoPeer && !params.internal }

// responsePartition is one partition of a response.
type responsePartition struct {
	readResult
	entry *session.Entry // the partition in the session
}

// fetchRead is a job that a fetch waits for.
type fetchRead struct {
	fetch     *pendingFetch
	partition *local.Partition
	index     int // in pendingFetch.partitions
}

// Fetch handles a Fetch request.
func (t *Table) Fetch(c wire.Caller, req *wire.Request, at EventTime, out *Output) {
	t.Stats.FetchRequests++
	t.fetches.handle(c, req, at, out)
}

func (h *fetchHandler) handle(c wire.Caller, req *wire.Request, at EventTime, out *Output) {
	body := req.Body.(*kmsg.FetchRequest)
	// A client must not use the session of another principal.
	if req.Peer == wire.NoPeer && h.sessions.OwnedByOther(body.SessionID, req.Principal) {
		body = new(*body)
		body.SessionID = 0 // as if there were no such session
	}
	f := h.newFetch(c, req, body, at)
	if f.isConsumer() {
		h.table.fetchOffsets.Begin(c.Conn, grouplag.ConsumerOf(req.ClientID, req.ClientHost))
	}
	// A new fetch ends the delay of the same follower's previous one, and of one whose session it closes.
	if f.peer != wire.NoPeer {
		h.completeNow(h.byPeer[f.peer], at, out)
	}
	if f.peer != wire.NoPeer && body.SessionEpoch >= 0 { // a fetch without a session only interrupts another
		h.table.followerConns.fetched(f.peer, c.Conn)
		h.table.followerConns.ExpectFetch(f.peer, at.Now.Add(time.Duration(max(body.MaxWaitMillis, 0))*time.Millisecond))
	}
	if s := h.sessions.ClosedBy(body, f.peer); s != nil {
		h.completeNow(h.bySession[s], at, out)
	}
	var ended session.Output
	// After it reports a corrupt log, a follower must fetch the partition again before it can join the ISR. The report may come late
	// from an old connection, and the follower's current session would never name an idle partition again.
	if f.peer != wire.NoPeer && body.SessionEpoch == 0 && reportsCorruptLog(body) {
		h.sessions.CloseFollower(f.peer, &ended)
	}
	s, err := h.sessions.Begin(body, f.peer, at.Now, &ended)
	h.failEndedSessions(&ended, out)
	if err != nil {
		h.reject(f, err, out)
		return
	}
	// A session has at most one pending fetch.
	if previous := h.bySession[s]; previous != nil {
		h.reject(previous, wire.ErrInvalidSessionEpoch, out)
	}
	f.session = s
	// Waiting for more than the sum of the partitions' size limits would be in vain.
	f.minBytes = min(f.minBytes, s.MaxBytes())
	s.Owner = req.Principal

	if req.Throttled || !h.openStream(f, body) { // the client is far over its quota, or the window is full
		h.respondEmpty(f, at, out)
		return
	}
	if f.peer == wire.NoPeer && !h.HasLease(at) {
		h.awaitConfirmation(f, at, out)
		return
	}
	h.tryComplete(f, at, out)
}

func reportsCorruptLog(req *kmsg.FetchRequest) bool {
	isCorrupt := func(p kmsg.FetchRequestTopicPartition) bool { return record.Offset(p.FetchOffset) == corruptLogOffset }
	return slices.ContainsFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return slices.ContainsFunc(t.Partitions, isCorrupt) })
}

// newFetch returns the state of a request that has just arrived, without its session.
func (h *fetchHandler) newFetch(c wire.Caller, req *wire.Request, body *kmsg.FetchRequest, at EventTime) *pendingFetch {
	maxBytes := min(int64(max(body.MaxBytes, 0)), h.table.cfg.FetchMaxBytes)
	maxWait := min(time.Duration(max(body.MaxWaitMillis, 0))*time.Millisecond, maxFetchWait)
	namesRack := body.Rack != "" && body.Version >= readReplicaVersion
	return &pendingFetch{
		fetchParams: fetchParams{
			peer:            req.Peer,
			brokerEpoch:     metadata.BrokerEpoch(body.ReplicaState.Epoch),
			version:         body.Version,
			rack:            body.Rack,
			listener:        req.Listener,
			internal:        req.Own,
			client:          req.Context(),
			asReplica:       replicaID(body) >= 0,
			mayReadFollower: namesRack || replicaID(body) == debuggingConsumer,
			arrived:         at.Now,
			readCommitted:   body.IsolationLevel == readCommitted && req.Peer == wire.NoPeer,
			forBackup:       backupwire.WantCompaction.In(&body.UnknownTags),
			minBytes:        min(int64(body.MinBytes), maxBytes),
		},
		caller:   c,
		maxBytes: maxBytes,
		deadline: at.Now.Add(maxWait),
	}
}

// failEndedSessions fails the fetches of evicted sessions.
func (h *fetchHandler) failEndedSessions(ended *session.Output, out *Output) {
	for _, s := range ended.Ended {
		if f := h.bySession[s]; f != nil {
			h.reject(f, wire.ErrFetchSessionNotFound, out)
		}
	}
}

// dropSession closes a session that the fetcher will not use again.
func (h *fetchHandler) dropSession(s *session.Session) {
	var ended session.Output
	h.sessions.Close(s, &ended)
}

// tryComplete responds, starts read jobs or delays the fetch.
func (h *fetchHandler) tryComplete(f *pendingFetch, at EventTime, out *Output) {
	if f.state != fetchWaiting {
		return
	}
	timedOut := at.Now >= f.deadline
	if timedOut {
		f.finalGaps = nil
	}
	availableBytes, readJobs, respondNow, blocked := h.collect(f, timedOut, at, out)
	if readJobs == 0 && len(f.partitions) == 1 && f.isFalseGap(&f.partitions[0].readResult, f.partitions[0].entry) {
		f.awaitRecords()
		timedOut = at.Now >= f.deadline
	}
	hasResponse := respondNow || readJobs > 0 || availableBytes >= f.minBytes
	if f.stream != nil && f.stream.sendAt <= at.Now {
		f.stream.sendAt = clock.Never
		hasResponse = hasResponse || len(f.partitions) > 0
	}
	if !hasResponse && !timedOut && f.session.Size() > 0 {
		h.delay(f)
		return
	}
	if blocked && !timedOut {
		// The response goes out now, so collect again to give the blocked partitions their errors. Omitting a
		// partition would claim that it has no new records.
		_, readJobs, _, _ = h.collect(f, true, at, out)
	}
	f.session.SetDelayed(false)
	if readJobs == 0 {
		h.respond(f, at, out)
		return
	}
	h.submitReads(f, out)
}

// submitReads submits a read job for each partition whose records are not in memory. Each job may use all the
// room that the in-memory records leave; respond applies the size limit to the total.
func (h *fetchHandler) submitReads(f *pendingFetch, out *Output) {
	f.state = fetchReading
	f.usedReadJobs = true
	h.track(f)
	budget := f.maxBytes
	for i := range f.partitions {
		budget -= f.partitions[i].region.Len
	}
	for i := range f.partitions {
		part := &f.partitions[i]
		if !part.needsReadJob {
			continue
		}
		ticket := h.Events.Await(h.onRead)
		h.reads[ticket] = fetchRead{f, part.partition, i}
		f.pendingJobs++
		view, from := part.partition.View, part.entry.Offset
		abortIndex := part.partition.Producers.Aborted()
		if chunk := part.remote; chunk != nil { // the records come from the object store
			view, from = chunk.View, max(from, chunk.View.Start())
			abortIndex = chunk.Aborted
		}
		var aborted *storage.AbortIndex
		if f.readCommitted || f.forBackup && part.remote != nil {
			aborted = new(abortIndex)
		}
		out.Jobs = append(out.Jobs, job.Read{
			Ticket: ticket, View: view, From: from, Limit: part.limit,
			MaxBytes: min(int64(max(part.entry.MaxBytes, 0)), max(budget, 0)), Consumer: f.isConsumer(), Aborted: aborted,
		})
	}
}

// collect reads the session's ready entries into f.partitions. An incremental fetch skips entries with
// nothing to report, and an entry whose records do not fit stays ready for the next fetch. A partition that
// cannot be served yet (blocked) fails if timedOut is set, and otherwise returns nothing.
//
// collect returns the bytes found, the number of partitions that need a read job, whether the response
// must be sent at once, and whether a partition is blocked and has not failed.
func (h *fetchHandler) collect(
	f *pendingFetch, timedOut bool, at EventTime, out *Output,
) (availableBytes int64, readJobs int, respondNow, blocked bool) {
	full := f.session.Full()
	bytesLeft := f.maxBytes
	hasRecords := false
	if f.partitions == nil {
		f.partitions, h.sparePartitions = h.sparePartitions, nil
	}
	f.partitions = slices.Delete(f.partitions, 0, len(f.partitions))
	for e := range f.session.Ready() {
		result := h.table.reader.read(e, &f.fetchParams, bytesLeft, at, out)
		if result.exceedsRoom && !hasRecords {
			break // the entry keeps its turn until the window has moved on
		}
		if f.isConsumer() && result.errorCode == wire.CodeNone && result.blockedErr == nil {
			h.recordOffset(f, e, &result)
		}
		e.Found = result.availableBytes() // the entry's share of f.availableBytes
		availableBytes += e.Found
		switch {
		case result.blockedErr != nil && !timedOut:
			result.respondNow = false
			blocked = true
		case result.blockedErr != nil:
			result.fail(result.blockedErr, f.version)
		case hasRecords && result.region.Len > min(bytesLeft, int64(e.MaxBytes)):
			result.deferredBytes = result.region.Len
			result.region = storage.Region{}
		case result.region.Len > 0:
			bytesLeft -= result.region.Len
			hasRecords = true
		}
		// The producer state that is sent to an empty follower (remote_follower.go) takes room too.
		if result.more != nil && result.more.Start != nil {
			bytesLeft -= int64(len(result.more.Start.Producers))
		}
		if result.needsLease {
			h.awaitLease(f)
		}
		respondNow = respondNow || result.respondNow
		if result.needsReadJob {
			readJobs++
		}
		// An idle entry must watch its partition, whose next change makes it ready again.
		if full || result.reportable(e) || f.isFalseGap(&result, e) {
			f.partitions = append(f.partitions, responsePartition{result, e})
		} else if result.blockedErr == nil && result.deferredBytes == 0 && !result.awaitsRemote && e.Watched() {
			f.session.MarkIdle(e)
		}
		if !full && bytesLeft <= 0 && hasRecords {
			break // the rest is for the next fetch
		}
	}
	f.availableBytes = availableBytes
	return availableBytes, readJobs, respondNow, blocked
}

// recordOffset notes how far a consumer has read, for the lag of a group that has not committed.
func (h *fetchHandler) recordOffset(f *pendingFetch, e *session.Entry, result *readResult) {
	offset := int64(e.Offset)
	if result.more != nil { // it is redirected to a follower, or has diverged
		offset = grouplag.Unknown
	}
	h.table.fetchOffsets.Record(f.caller.Conn, result.partition.LogID(), offset)
}

// FetchOffset returns how far a group's member has read a partition at this broker, or -1 if that is unknown.
// consumer is that of a telemetry.GroupOffset.
func (t *Table) FetchOffset(consumer uint64, id storage.LogID) int64 {
	return t.fetchOffsets.Offset(grouplag.Consumer(consumer), id)
}

func (h *fetchHandler) readDone(res job.Result, at EventTime, out *Output) {
	ticket := res.Job.(job.Read).Ticket
	r := h.reads[ticket]
	delete(h.reads, ticket)
	h.table.repairer.ReadFailed(r.partition, res.Err, at, out)
	f := r.fetch
	if f.state == fetchCompleted {
		return
	}
	if part := &f.partitions[r.index]; res.Err != nil {
		part.fail(res.Err, f.version)
	} else {
		part.region, part.aborted = res.Region, res.Aborted
	}
	f.pendingJobs--
	if f.pendingJobs == 0 && !h.holdFinalGaps(f, at, out) {
		h.failRevoked(f) // the ACLs may have changed during the reads
		h.respond(f, at, out)
	}
}
