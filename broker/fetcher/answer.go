package fetcher

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file handles the responses to Fetch requests. handleResponse checks a response against its request,
// advances the fetch session, and passes each partition to its link.
//
// After a failed Fetch, the follower cannot rely on the state of the leader's session. It therefore sets the
// session epoch to fullEpoch, so that the next request is a full fetch, which creates a new session
// (KIP-227).

// errBadResponse means that a response is inconsistent with its request.
var errBadResponse = errors.New("fetch response does not match the request")

// handleFailure handles a call that got no usable response.
func (l *leader) handleFailure(f *Fetcher, err error, now clock.Instant, out *Out) {
	if l.closing { // the request that closes the session is not retried
		l.closed()
		return
	}
	f.Stats.Failures++
	l.sessionEpoch = fullEpoch // keep the id, so that the leader closes the old session
	l.failures++
	l.retryAt = now.Add(f.backoff(l.failures))
	l.logFailure(err, out)
}

// logFailure logs the first of a series of failures to fetch from the leader.
func (l *leader) logFailure(err error, out *Out) {
	if l.failureLogged {
		return
	}
	l.failureLogged = true
	out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "cannot fetch from leader", Attrs: []slog.Attr{
		slog.Int("leader", int(l.node)), slog.Int("partitions", l.followed), slog.String("err", err.Error())}})
}

// handleResponse handles the response to the in-flight Fetch.
func (l *leader) handleResponse(f *Fetcher, seq uint64, resp *wire.Fetched, now clock.Instant, out *Out) {
	if l.closing {
		l.closed()
		return
	}
	if resp.ErrorCode != wire.CodeNone {
		l.handleSessionError(f, resp.ErrorCode, now, out)
		return
	}
	if err := l.verify(seq, resp); err != nil {
		if resp.SessionID != 0 {
			l.sessionID = resp.SessionID // the next Fetch closes this session
		}
		l.handleFailure(f, err, now, out)
		return
	}
	if l.failureLogged {
		out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "resumed fetching from leader", Attrs: []slog.Attr{slog.Int("leader", int(l.node))}})
	}
	l.failures, l.retryAt, l.failureLogged = 0, 0, false
	switch {
	// The leader did not create a session, or has closed it.
	case resp.SessionID == 0:
		l.sessionID, l.sessionEpoch = 0, fullEpoch
	// A new session begins, or the epoch wraps around.
	case l.full || l.sessionEpoch == lastEpoch:
		l.sessionID, l.sessionEpoch = resp.SessionID, firstEpoch
	default:
		l.sessionEpoch++
	}
	f.Stats.Answered += int64(len(resp.Partitions))
	for i := range resp.Partitions {
		p := &resp.Partitions[i]
		l.links[storage.LogID{Topic: p.Topic, Partition: p.Index}].handlePartition(f, p, now, out)
	}
}

// handleSessionError handles a response with a top-level error, which resets the session.
func (l *leader) handleSessionError(f *Fetcher, code int16, now clock.Instant, out *Out) {
	assert.Reached("fetcher: session rejected")
	f.Stats.Failures++
	if code == wire.Code(wire.ErrFetchSessionNotFound) {
		l.sessionID = 0
	}
	l.sessionEpoch = fullEpoch
	l.failures++
	if l.full || l.failures > 1 { // one rejected incremental fetch is retried at once, in full
		l.retryAt = now.Add(f.backoff(l.failures))
		l.logFailure(fmt.Errorf("error code %d", code), out)
	}
}

// verify checks resp against the last Fetch, whose call number is seq. The response may
// list only partitions of the session, each at most once. The response to a full fetch
// must list all of them.
func (l *leader) verify(seq uint64, resp *wire.Fetched) error {
	if !l.full && resp.SessionID != 0 && resp.SessionID != l.sessionID {
		return fmt.Errorf("%w: session %d, want %d", errBadResponse, resp.SessionID, l.sessionID)
	}
	for i := range resp.Partitions {
		p := &resp.Partitions[i]
		log := storage.LogID{Topic: p.Topic, Partition: p.Index}
		k := l.links[log]
		if k == nil || !k.inSession {
			return fmt.Errorf("%w: partition %v was not requested", errBadResponse, log)
		}
		if k.lastResponse == seq {
			return fmt.Errorf("%w: duplicate partition %v", errBadResponse, log)
		}
		k.lastResponse = seq // detects a second occurrence in this response
	}
	if l.full && len(resp.Partitions) != l.listed {
		return fmt.Errorf("%w: %d partitions, requested %d", errBadResponse, len(resp.Partitions), l.listed)
	}
	return nil
}

// handlePartition passes one partition of a response to the caller, in out.Received.
//
// It discards the data instead if the partition has stopped being fetchable, or its position has changed,
// since the request was sent. The leader would not send that data again on its own, so needsResend makes a
// later request list the partition.
func (k *link) handlePartition(f *Fetcher, p *wire.FetchedPartition, now clock.Instant, out *Out) {
	if !k.active() || !k.sent.same(k.want) {
		k.needsResend = true
		k.changed(f, now)
		return
	}
	// moved means that the response appends to or truncates the log, so that the fetch position changes.
	// p.Bad reports a batch that failed validation.
	moved := len(p.Batches) > 0 || p.Diverging.Epoch != record.NoEpoch
	switch {
	case p.Err != nil || p.Bad != nil && !moved:
		// Back off after an error, or after an invalid batch if no valid one preceded it.
		k.failures++
		k.retryAt = now.Add(f.backoff(k.failures))
		f.retries.Add(k.retryAt, k)
	case moved:
		// Stop fetching until the caller has applied the response and passed the new position to Follow.
		k.failures, k.awaitingFollow = 0, true
		// Let the other partitions go first in the next full fetch, so that none starves.
		k.leader.order.MoveToBack(&k.orderLink)
	default:
		k.failures = 0
	}
	k.changed(f, now)
	out.Received = append(out.Received, Received{k.leader.node, k.want.leaderEpoch, *p})
}
