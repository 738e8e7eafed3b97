package fetcher

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file handles the responses to Fetch requests. handleResponse checks a response against its request,
// advances the fetch session, and passes each partition's data to its partitionState.
//
// After a failed Fetch, the follower cannot rely on the state of the leader's session. It therefore sets the
// session epoch to initialEpoch, so that the next request is a full fetch, which creates a new session
// (KIP-227).

// errBadResponse means that a response is inconsistent with its request.
var errBadResponse = errors.New("fetch response does not match the request")

// handleFailure handles a call that got no usable response.
func (l *leaderState) handleFailure(f *Fetcher, err error, now clock.Instant, out *Output) {
	if l.closing { // the request that closes the session is not retried
		l.sessionClosed()
		return
	}
	f.Stats.Failures++
	l.resetSession() // keep the id, so that the leader closes the old session
	l.failures++
	l.retryAt = now.Add(f.backoff(l.failures))
	l.logFailure(err, out)
}

// logFailure logs the first of a series of failures to fetch from the leader.
func (l *leaderState) logFailure(err error, out *Output) {
	if l.failureLogged {
		return
	}
	l.failureLogged = true
	out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelWarn, Text: "cannot fetch from leader", Attrs: []slog.Attr{
		slog.Int("leader", int(l.node)), slog.Int("partitions", l.followedCount), slog.String("err", err.Error())}})
}

// handleResponse handles a response to an in-flight Fetch.
func (l *leaderState) handleResponse(f *Fetcher, seq uint64, resp *wire.Fetched, now clock.Instant, out *Output) {
	if l.closing {
		l.sessionClosed()
		return
	}
	if resp.ErrorCode != wire.CodeNone {
		l.handleSessionError(f, resp.ErrorCode, now, out)
		return
	}
	streamed := len(l.stream.calls) > 0
	f.responses++
	err := l.validateResponse(f.responses, resp, streamed)
	if err == nil && streamed {
		err = l.stream.receive(seq, resp, &l.window, now)
	}
	if err != nil {
		if resp.SessionID != 0 {
			l.sessionID = resp.SessionID // the next Fetch closes this session
		}
		l.handleFailure(f, err, now, out)
		return
	}
	if l.failureLogged {
		out.LogEntries = append(out.LogEntries, LogEntry{
			Level: slog.LevelInfo,
			Text:  "resumed fetching from leader",
			Attrs: []slog.Attr{slog.Int("leader", int(l.node))},
		})
	}
	l.failures = 0
	l.retryAt = 0
	l.failureLogged = false
	l.mayStream = resp.MayStream
	switch {
	// The leader did not create a session, or has closed it.
	case resp.SessionID == 0:
		l.sessionClosed()
	case streamed: // the epoch has advanced with the request
	// A new session begins, or the epoch wraps around.
	case l.fullFetch || l.sessionEpoch == lastEpoch:
		l.sessionID, l.sessionEpoch = resp.SessionID, firstEpoch
	default:
		l.sessionEpoch++
	}
	f.Stats.Answered += int64(len(resp.Partitions))
	out.Received = slices.Grow(out.Received, len(resp.Partitions))
	for i := range resp.Partitions {
		p := &resp.Partitions[i]
		if ps := l.partitions[storage.LogID{Topic: p.Topic, Partition: p.Index}]; !streamed {
			ps.handleResponse(f, p, now, out)
		} else if ps != nil {
			ps.handleStreamed(f, seq, p, now, out)
		}
	}
}

// handleSessionError handles a response with a top-level error, which resets the session.
func (l *leaderState) handleSessionError(f *Fetcher, code int16, now clock.Instant, out *Output) {
	assert.Reached("fetcher: session rejected")
	f.Stats.Failures++
	if code == wire.Code(wire.ErrFetchSessionNotFound) {
		l.sessionID = 0
	}
	l.resetSession()
	l.failures++
	if l.fullFetch || l.failures > 1 { // one rejected incremental fetch is retried at once, in full
		l.retryAt = now.Add(f.backoff(l.failures))
		l.logFailure(fmt.Errorf("error code %d", code), out)
	}
}

// validateResponse checks resp against the last Fetch. The response may list only partitions of the session, each at
// most once, but a streamed one may predate their removal. The response to a full fetch must list all of them.
func (l *leaderState) validateResponse(number uint64, resp *wire.Fetched, streamed bool) error {
	if !l.fullFetch && resp.SessionID != 0 && resp.SessionID != l.sessionID {
		return fmt.Errorf("%w: session %d, want %d", errBadResponse, resp.SessionID, l.sessionID)
	}
	for i := range resp.Partitions {
		p := &resp.Partitions[i]
		log := storage.LogID{Topic: p.Topic, Partition: p.Index}
		ps := l.partitions[log]
		if ps == nil && streamed {
			continue
		}
		if ps == nil || !ps.inSession && !streamed {
			return fmt.Errorf("%w: partition %v was not requested", errBadResponse, log)
		}
		if ps.lastResponse == number {
			return fmt.Errorf("%w: duplicate partition %v", errBadResponse, log)
		}
		ps.lastResponse = number // detects a second occurrence in this response
	}
	if l.fullFetch && len(resp.Partitions) != l.listedCount {
		return fmt.Errorf("%w: %d partitions, requested %d", errBadResponse, len(resp.Partitions), l.listedCount)
	}
	return nil
}

// handleResponse passes one partition of a response to the caller, in out.Received, and reports whether it has.
//
// It discards the data instead if the partition has stopped accepting it, or its position has changed,
// since the request was sent. The leader would not send that data again on its own, so needsResend makes a
// later request list the partition.
func (ps *partitionState) handleResponse(f *Fetcher, data *wire.FetchedPartition, now clock.Instant, out *Output) bool {
	if !ps.accepting() || !ps.sentPosition.equivalent(ps.wantedPosition) {
		ps.needsResend = true
		ps.stateChanged(f, now)
		return false
	}
	changesLog := len(data.Batches) > 0 || data.Diverging.Epoch != record.NoEpoch || data.Start != nil
	switch {
	case data.Err != nil || (data.Bad != nil && !changesLog):
		// Back off after an error, or after an invalid batch if no valid one preceded it.
		ps.failures++
		ps.retryAt = now.Add(f.backoff(ps.failures))
		f.retries.Add(ps.retryAt, ps)
	case changesLog:
		// Stop fetching until the caller has applied the response and passed the new position to Follow.
		ps.failures = 0
		ps.awaitingFollow = true
		// Let the other partitions go first in the next full fetch, so that none starves.
		ps.leader.order.MoveToBack(&ps.orderLink)
	default:
		ps.failures = 0
	}
	ps.stateChanged(f, now)
	out.Received = append(out.Received, Received{ps.leader.node, ps.wantedPosition.leaderEpoch, *data})
	return true
}
