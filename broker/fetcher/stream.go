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
	"github.com/pawlbroker/pawl/storage/assert"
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
	seq uint64
}

// SetStreaming sets whether all leaders can stream.
func (f *Fetcher) SetStreaming(enabled bool) { f.streaming = enabled }

// windowBytes is the size of the records that may be on their way from one leader.
func (f *Fetcher) windowBytes() int64 { return max(int64(f.cfg.MaxBytes), 1) }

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
func (l *leaderState) sendStreaming(f *Fetcher, req *kmsg.FetchRequest, now clock.Instant, out *Out) {
	s := &l.stream
	grant := wire.StreamGrant{LimitBytes: s.receivedBytes + f.windowBytes(), Eager: now < l.eagerUntil}
	grant.Attach(req)
	period := max(f.cfg.MaxWait, minRenewal)
	req.MaxWaitMillis = int32(2 * period.Milliseconds()) // so that it lasts until its replacement arrives
	s.renewAt = now.Add(period)
	s.calls = append(s.calls, streamCall{grant, f.sendRequest(l.node, req, out)})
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
func (s *streamState) receive(seq uint64, resp *wire.Fetched, windowBytes int64) error {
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
	if newest.LimitBytes-s.receivedBytes <= windowBytes*3/4 {
		s.renewAt = 0
	}
	if !resp.Partial {
		s.calls = s.calls[1:]
	}
	return nil
}

// handleStreamed is handleResponse for one partition of a response to the streaming call seq.
func (ps *partitionState) handleStreamed(f *Fetcher, seq uint64, data *wire.FetchedPartition, now clock.Instant, out *Out) {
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
