package share

// ShareFetch (key 78) and ShareAcknowledge (key 79), versions 1 and 2. Version 2 adds renewal (KIP-1222) and the
// acquire mode (KIP-1206).
//
// Both first apply their acknowledgements and wait until those are stored. A ShareFetch then acquires records; see
// fetch.go. Neither needs membership of the group.
//
// An acknowledgement changes the share partition's window, which holds the delivery status of its records in memory.
// Each change that must be stored raises window.version. The change is stored once window.storedVersion, the latest
// version that the share coordinator has written, has reached that number.
//
// Whatever may let a request complete puts it in a queue. Manager.Flush then runs the queued requests, each of which
// responds or goes on waiting.

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
)

const (
	maxMemberIDBytes = 36 // a UUID, as in Kafka
	maxGroupIDBytes  = math.MaxInt16
	maxFetchWait     = 5 * time.Minute
	// gracePeriod is how long a request may wait beyond its max wait for the share coordinator, the disk or a
	// confirmation of leadership. franz-go allows 5 s.
	gracePeriod = 4 * time.Second
	// Deadlines are rounded down to a multiple of deadlineStep, so that one wake-up serves the timers of many requests.
	// The imprecision matters little, because most requests complete before their deadline.
	deadlineStep = 100 * time.Millisecond

	recordLimitMode = 1 // the ShareAcquireMode other than the default, batch_optimized
)

var errAckTimedOut = fmt.Errorf("%w: the share coordinator has not stored the acknowledgements yet", wire.ErrTimedOut)

// A request is a pending ShareFetch or ShareAcknowledge.
type request struct {
	memberKey
	caller  wire.Caller
	client  wire.RequestContext
	key     kmsg.Key
	version int16

	results     []*result // the partitions of the response
	byLog       map[storage.LogID]*result
	pendingAcks int         // partitions whose acknowledgements are not stored yet
	fetch       *fetchState // nil if the request acquires no records

	deadline clock.Instant // when it completes, whatever it waits for
	wakeAt   clock.Instant // when its timer fires, or clock.Never
	timer    *requestTimer
	queued   bool // it is in requestHandler.queue
	done     bool
}

// requestTimer refers to a request from the queue of timers. It is cleared on completion, so that the queue does not
// retain the request's memory.
type requestTimer struct{ request *request }

// A result is one partition of a response.
type result struct {
	log      storage.LogID
	batches  []ackBatch // the request's acknowledgements, until they are applied
	ackErr   error
	fetchErr error
	acquisition
}

// A pendingAck is the acknowledgements of one partition in a request, which wait for a version of the window to be
// stored.
type pendingAck struct {
	request *request
	result  *result
	version uint64
}

// result returns the result of a partition, and adds it to the response if necessary.
func (r *request) result(id storage.LogID) *result {
	res := r.byLog[id]
	if res == nil {
		res = &result{log: id}
		r.byLog[id] = res
		r.results = append(r.results, res)
	}
	return res
}

// requestHandler applies requests and completes them.
type requestHandler struct {
	m      *Manager
	queue  []*request // those that the next Flush runs
	timers clock.Deadlines[*requestTimer]
}

func (h *requestHandler) handle(caller wire.Caller, req *wire.Request) {
	r := &request{
		caller: caller, client: req.Context(), key: kmsg.Key(req.Body.Key()), version: req.Body.GetVersion(),
		byLog: map[storage.LogID]*result{}, wakeAt: clock.Never,
	}
	var err error
	switch body := req.Body.(type) {
	case *kmsg.ShareFetchRequest:
		h.m.stats.FetchRequests++
		err = h.handleFetch(r, body, req.Throttled)
	case *kmsg.ShareAcknowledgeRequest:
		h.m.stats.AcknowledgeRequests++
		err = h.handleAcknowledge(r, body)
	}
	if err != nil {
		h.m.out.Replies = append(h.m.out.Replies, wire.Reply{Caller: caller, Response: wire.Response{Body: wire.ErrorResponse(req.Body, err)}})
		return
	}
	waitUntil := h.m.at.Now
	if r.fetch != nil {
		waitUntil = r.fetch.waitUntil
	}
	r.deadline = waitUntil.Add(gracePeriod) / clock.Instant(deadlineStep) * clock.Instant(deadlineStep)
	h.enqueue(r)
}

func newMemberKey(group, member *string) (memberKey, error) {
	switch {
	case group == nil || *group == "" || len(*group) > maxGroupIDBytes:
		return memberKey{}, fmt.Errorf("%w: the group id must have 1 to %d bytes", metadata.ErrInvalidRequest, maxGroupIDBytes)
	case member == nil || *member == "" || len(*member) > maxMemberIDBytes:
		return memberKey{}, fmt.Errorf("%w: the member id must have 1 to %d bytes", metadata.ErrInvalidRequest, maxMemberIDBytes)
	}
	return memberKey{*group, *member}, nil
}

func (h *requestHandler) handleAcknowledge(r *request, req *kmsg.ShareAcknowledgeRequest) (err error) {
	if r.memberKey, err = newMemberKey(req.GroupID, req.MemberID); err != nil {
		return err
	}
	if req.ShareSessionEpoch == openEpoch {
		return fmt.Errorf("%w: only ShareFetch opens a session", wire.ErrShareSessionEpoch)
	}
	s, err := h.m.sessions.begin(r, req.ShareSessionEpoch, nil)
	if err != nil {
		return err
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			res := r.result(storage.LogID{Topic: t.TopicID, Partition: t.Partitions[j].Partition})
			res.batches = append(res.batches, t.Partitions[j].AcknowledgementBatches...)
		}
	}
	h.acknowledgeAll(r, req.IsRenewAck)
	if req.ShareSessionEpoch == closeEpoch {
		h.m.sessions.close(s)
	}
	return nil
}

func (h *requestHandler) handleFetch(r *request, req *kmsg.ShareFetchRequest, throttled bool) (err error) {
	m := h.m
	if r.memberKey, err = newMemberKey(req.GroupID, req.MemberID); err != nil {
		return err
	}
	var named []storage.LogID
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			id := storage.LogID{Topic: t.TopicID, Partition: t.Partitions[j].Partition}
			named = append(named, id)
			for _, b := range t.Partitions[j].AcknowledgementBatches {
				res := r.result(id)
				res.batches = append(res.batches, ackBatch(b))
			}
		}
	}
	if err := validateFetch(req, len(r.results) > 0); err != nil {
		return err
	}
	closing := req.ShareSessionEpoch == closeEpoch
	if closing {
		named = nil
	}
	s, err := m.sessions.begin(r, req.ShareSessionEpoch, named)
	if err != nil {
		return err
	}
	h.acknowledgeAll(r, req.IsRenewAck)
	if closing {
		m.sessions.close(s)
		return nil
	}

	h.cancelFetch(s)
	for _, id := range named {
		if isNew := m.sessions.add(s, id); isNew {
			r.result(id) // the response lists a new partition even if it has no records
		}
	}
	var forgotten []storage.LogID
	for _, t := range req.ForgottenTopicsData {
		for _, index := range t.Partitions {
			forgotten = append(forgotten, storage.LogID{Topic: t.TopicID, Partition: index})
		}
	}
	m.sessions.forget(s, forgotten)
	connClosing := s.retainUntil != 0 // the response would be lost with its records
	if req.MaxRecords > 0 && !throttled && !connClosing {
		r.fetch = m.fetcher.newFetch(s, req)
		s.fetch = r
	}
	return nil
}

func validateFetch(req *kmsg.ShareFetchRequest, hasAcks bool) error {
	hasLimits := req.MaxWaitMillis != 0 || req.MinBytes != 0 || req.MaxBytes != 0 || req.MaxRecords != 0
	switch {
	case req.ShareSessionEpoch == openEpoch && hasAcks:
		return fmt.Errorf("%w: a request that opens a share session cannot acknowledge records", metadata.ErrInvalidRequest)
	case req.IsRenewAck && hasLimits:
		return fmt.Errorf("%w: with IsRenewAck, MaxWaitMs, MinBytes, MaxBytes and MaxRecords must be 0", metadata.ErrInvalidRequest)
	case req.ShareAcquireMode < 0 || req.ShareAcquireMode > recordLimitMode:
		return fmt.Errorf("%w: acquire mode %d", metadata.ErrInvalidRequest, req.ShareAcquireMode)
	}
	return nil
}

// acknowledgeAll applies the acknowledgements of each partition in r.results.
func (h *requestHandler) acknowledgeAll(r *request, mayRenew bool) {
	for _, res := range r.results {
		res.ackErr = h.acknowledge(r, res, mayRenew)
		res.batches = nil
	}
}

// acknowledge applies the acknowledgements of one partition. If they have yet to be stored, it returns errAckTimedOut
// as a provisional result, which completeAcks replaces if the write ends before the request's deadline.
func (h *requestHandler) acknowledge(r *request, res *result, mayRenew bool) error {
	m := h.m
	if err := m.authorize(r, res.log); err != nil {
		return err
	}
	acks, err := parseAcks(res.batches, mayRenew)
	if err != nil {
		return err
	}
	p, _ := m.partitions.find(r.group, res.log)
	if p == nil || len(acks) == 0 {
		if _, err := m.partitions.leaderEpoch(res.log); err != nil || len(acks) == 0 {
			return err
		}
		return fmt.Errorf("%w: the member holds no records of the partition", wire.ErrInvalidRecordState)
	}
	w := &p.window
	before := w.version
	if err := w.acknowledge(r.member, acks, m.groupConfig(r.group), m.at.Now, &m.stats); err != nil {
		return err
	}
	// Success needs proof that this broker still leads the partition. A valid lease from the controller is proof. So is
	// a write, because the share coordinator rejects those of a deposed leader. A renewal has nothing to write, so
	// without a lease the version is raised to force an empty write.
	if w.version == before && !m.hasLease() {
		w.version++
	}
	// Have the next Flush process the partition's changes.
	m.partitions.touch(p)
	// Even an acknowledgement that changed nothing waits for the earlier changes, on which it may depend.
	if w.version == w.storedVersion {
		return nil
	}
	p.acks = slices.DeleteFunc(p.acks, func(a pendingAck) bool { return a.request.done })
	p.acks = append(p.acks, pendingAck{r, res, w.version})
	r.pendingAcks++
	return errAckTimedOut
}

// completeAcks gives the acknowledgements of p up to a version their outcome.
func (h *requestHandler) completeAcks(p *sharePartition, version uint64, err error) {
	for len(p.acks) > 0 && p.acks[0].version <= version {
		a := p.acks[0]
		p.acks = p.acks[1:]
		a.result.ackErr = err
		a.request.pendingAcks--
		h.enqueue(a.request)
	}
	if len(p.acks) == 0 {
		p.acks = nil
	}
}

// authorize applies the ACLs to one partition of a request.
func (m *Manager) authorize(r *request, id storage.LogID) error {
	if m.cfg.Authorize == nil {
		return nil
	}
	t, ok := m.image.LiveTopicByID(id.Topic)
	if !ok {
		return metadata.ErrUnknownTopicID
	}
	return m.cfg.Authorize(r.client, r.key, r.group, t.Name)
}

// cancelFetch makes the session's pending fetch, if any, complete without records.
func (h *requestHandler) cancelFetch(s *session) {
	if r := s.fetch; r != nil {
		r.fetch, s.fetch = nil, nil
		h.enqueue(r)
	}
}

// enqueue makes the next Flush run r.
func (h *requestHandler) enqueue(r *request) {
	if !r.queued && !r.done {
		r.queued, h.m.hasWork = true, true
		h.queue = append(h.queue, r)
	}
}

func (h *requestHandler) wake(now clock.Instant) {
	for h.timers.Len() > 0 && h.timers.Next() <= now {
		timer, _ := h.timers.PopDue(now)
		if r := timer.request; r != nil && r.wakeAt <= now {
			r.wakeAt = clock.Never
			h.enqueue(r)
		}
	}
}

// runQueued runs the queued requests, and reports whether there were any.
func (h *requestHandler) runQueued() bool {
	queue := h.queue
	h.queue = nil
	for _, r := range queue {
		r.queued = false
		h.run(r)
	}
	return len(queue) > 0
}

// run completes r if it can, and otherwise sets its timer.
func (h *requestHandler) run(r *request) {
	if r.done {
		return
	}
	overdue := h.m.at.Now >= r.deadline || h.m.draining
	retryAt, complete := r.deadline, r.pendingAcks == 0
	if complete && r.fetch != nil {
		retryAt, complete = h.m.fetcher.tryAcquire(r, overdue)
	}
	if complete || overdue {
		h.respond(r)
		return
	}
	if retryAt < r.wakeAt {
		if r.timer == nil {
			r.timer = &requestTimer{r}
		}
		r.wakeAt = retryAt
		h.timers.Add(retryAt, r.timer)
	}
}

func (h *requestHandler) respond(r *request) {
	r.done = true
	if r.timer != nil {
		r.timer.request = nil
	}
	if r.fetch != nil {
		r.fetch.session.fetch, r.fetch = nil, nil
	}
	var body wire.Body
	if r.key == kmsg.ShareFetch {
		body = h.m.fetchResponse(r)
	} else {
		body = h.m.acknowledgeResponse(r)
	}
	h.m.out.Replies = append(h.m.out.Replies, wire.Reply{Caller: r.caller, Response: wire.Response{Body: body}})
}
