package fetcher

// Once a session exists, each Fetch grants the leader a stream (wire.StreamGrant), and gets any number of responses.
// The next Fetch does not wait for the last of them, but replaces the stream. It is sent to update the session, to move
// the window on, or after Config.MaxWait.
//
// Both sides advance a partition's position in the session past the records of each response. Responses arrive in
// order, so the positions agree, except in those that the leader sent before it saw the partition's latest update.

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

const (
	// maxStreamCalls bounds the requests to one leader that await their last response.
	maxStreamCalls = 16
	// minRenewal is the shortest time after which an unchanged stream is replaced.
	minRenewal = 10 * time.Millisecond
	// eagerPeriod is how long high watermarks are requested at once, after a partition had consumers.
	eagerPeriod = 10 * time.Second
)

// streamState is the state of the streams of one fetch session.
type streamState struct {
	calls         []streamCall  // await their last response, oldest first
	receivedBytes int64         // of records, in all responses
	renewAt       clock.Instant // when to replace the newest call
}

type streamCall struct {
	wire.StreamGrant
	seq               uint64
	sentAt, expiresAt clock.Instant // its max wait does not end before expiresAt
	receivedBytes     int64         // of the streamState, at sentAt
	windowBytes       int64         // likewise, of the window
}

// nextRenewal returns when a stream is due to be replaced.
func (l *leaderState) nextRenewal() clock.Instant {
	switch {
	case l.fetchableCount == 0 || len(l.stream.calls) == maxStreamCalls:
		return clock.Never
	case l.staleCount > 0:
		return 0
	}
	return l.stream.renewAt
}

// sendStreaming sends an incremental Fetch with a grant.
func (l *leaderState) sendStreaming(f *Fetcher, req *kmsg.FetchRequest, now clock.Instant, out *Output) {
	s := &l.stream
	period := max(f.cfg.MaxWait, minRenewal)
	maxWait := 2 * period // so that it lasts until its replacement arrives
	call := streamCall{
		StreamGrant: wire.StreamGrant{LimitBytes: s.receivedBytes, Eager: now < l.eagerUntil},
		sentAt:      now, expiresAt: now.Add(maxWait), receivedBytes: s.receivedBytes, windowBytes: l.window.bytes,
	}
	s.renewAt = now.Add(period)
	if !l.window.draining {
		call.LimitBytes += l.window.bytes
	} else if len(s.calls) == 0 { // this empty grant measures the round trip, and the next need not wait for it
		l.window.draining, s.renewAt = false, 0
	}
	call.Attach(req)
	req.MaxWaitMillis = int32(maxWait.Milliseconds())
	req.MaxBytes = int32((l.window.bytes + 1) / 2) // one response travels while the grant for the other returns
	call.seq = f.sendRequest(l.node, req, out)
	s.calls = append(s.calls, call)
	l.sessionEpoch = l.sessionEpoch%lastEpoch + 1
}

// requestEager asks the leader to send new high watermarks at once.
func (l *leaderState) requestEager(now clock.Instant) {
	if now >= l.eagerUntil {
		l.stream.renewAt = 0
	}
	l.eagerUntil = now.Add(eagerPeriod)
}

// awaits reports whether seq is one of the calls.
func (s *streamState) awaits(seq uint64) bool {
	return len(s.calls) > 0 && seq >= s.calls[0].seq
}

// receive checks that a response is the next one and fits its window, and counts it.
func (s *streamState) receive(seq uint64, resp *wire.Fetched, w *window, now clock.Instant) error {
	call, newest := s.calls[0], s.calls[len(s.calls)-1]
	if seq != call.seq {
		return fmt.Errorf("%w: an earlier response is missing", errBadResponse)
	}
	batches := 0
	for i := range resp.Partitions {
		batches += len(resp.Partitions[i].Batches)
	}
	room := max(call.LimitBytes-s.receivedBytes, 0)
	if resp.RecordBytes > room && (room == 0 || batches > 1) {
		return fmt.Errorf("%w: %d bytes exceed the window of %d", errBadResponse, resp.RecordBytes, room)
	}
	s.receivedBytes += resp.RecordBytes
	if 4*(s.receivedBytes-newest.receivedBytes) >= newest.windowBytes {
		s.renewAt = 0
	}
	if !resp.Partial {
		s.measure(resp, w, now)
		s.calls = s.calls[1:]
	}
	return nil
}

// measure takes the last response of the oldest call. Unless the call has expired, the leader has sent it because the
// call's window was full, or else because the next call had arrived.
func (s *streamState) measure(resp *wire.Fetched, w *window, now clock.Instant) {
	cause := s.calls[0]
	if s.receivedBytes < cause.LimitBytes {
		if len(s.calls) == 1 || now >= cause.expiresAt && now.Sub(s.calls[1].sentAt) < w.roundTrip {
			return
		}
		cause = s.calls[1]
	}
	d := delivery{took: now.Sub(cause.sentAt), bytes: s.receivedBytes - cause.receivedBytes, windowBytes: cause.windowBytes}
	for i := range resp.Partitions {
		for _, b := range resp.Partitions[i].Batches {
			d.batchBytes = max(d.batchBytes, int64(len(b)))
		}
	}
	w.observe(d, now)
}

// handleStreamed is handleResponse for one partition of a response to the streaming call seq.
func (ps *partitionState) handleStreamed(f *Fetcher, seq uint64, data *wire.FetchedPartition, now clock.Instant, out *Output) {
	if ps.listedSeq == 0 || seq < ps.listedSeq {
		assert.Reached("fetcher: streamed response for an earlier position")
		return
	}
	accepted := ps.handleResponse(f, data, now, out)
	if !accepted || data.Held || data.Bad != nil {
		ps.listedSeq, ps.needsResend = 0, true
	} else if n := len(data.Batches); n > 0 {
		ps.sentPosition.advance(data.Batches[n-1])
		ps.wantedPosition.advance(data.Batches[n-1]) // the next Follow takes this back if the append is rejected
	}
	ps.stateChanged(f, now)
}
