package partition

// A follower's Fetch with a wire.StreamGrant stays pending after a response. The leader moves each partition's fetch
// offset past the records that it has sent, and responds again when there are more. The stream ends with the follower's
// next Fetch, at the end of its window, or after its max wait.
//
// A partition that cannot go on like that, as after an error, is held until a Fetch lists it again. It is then
// replicated one response at a time, while the others keep streaming.

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// highWatermarkDelay is how long a new high watermark waits for records to travel with.
const highWatermarkDelay = 10 * time.Millisecond

// fetchStream is the additional state of a pending fetch that streams.
type fetchStream struct {
	wire.StreamGrant
	// sendAt is when the next response is due, or clock.Never. Even new records wait for the node's next Wake, which
	// follows the events that have already arrived, so that the appends of one commit group share a response.
	sendAt clock.Instant
	// responseBytes is the request's limit on each response.
	responseBytes int64
}

func (s *fetchStream) sendBy(at clock.Instant) { s.sendAt = min(s.sendAt, at) }

// openStream makes a fetch stream if its request grants that. It reports false if the window is already used up.
func (h *fetchHandler) openStream(f *pendingFetch, body *kmsg.FetchRequest) bool {
	if f.peer == wire.NoPeer || f.session.Full() {
		return true
	}
	grant, ok := wire.StreamGrantOf(body)
	if !ok {
		return true
	}
	f.stream = &fetchStream{StreamGrant: grant, sendAt: clock.Never, responseBytes: f.maxBytes}
	f.minBytes = max(f.minBytes, 1)
	h.streams = append(h.streams, f)
	h.delay(f) // sets its deadline
	return f.fitWindow()
}

// fitWindow limits a stream's next response to the rest of the window, and reports whether there is any.
func (f *pendingFetch) fitWindow() bool {
	room := f.stream.LimitBytes - f.session.StreamedBytes
	f.maxBytes = min(f.maxBytes, room)
	return room > 0
}

// streamContinues reports whether the response that has just been built is partial.
func (f *pendingFetch) streamContinues(now clock.Instant) bool {
	return f.stream != nil && now < f.deadline && f.fitWindow()
}

// continueStream looks for the next response after a partial one.
func (h *fetchHandler) continueStream(f *pendingFetch, at EventTime, out *Output) {
	f.stream.sendAt = clock.Never
	h.tryComplete(f, at, out)
}

// advanceOrHold decides how a partition goes on after a stream's response, and reports whether it is held.
func (h *fetchHandler) advanceOrHold(f *pendingFetch, result *responsePartition, sent *wire.FetchPartition) bool {
	f.session.StreamedBytes += sent.Records.Len
	if sent.Records.Len > 0 {
		result.entry.CountTurn(sent.Records.Len)
	}
	if sent.Records.Len > 0 || sent.ErrorCode != wire.CodeNone {
		releaseStreamRead(result.partition, f.peer)
	}
	switch {
	case sent.ErrorCode != wire.CodeNone || sent.More != nil:
	case sent.Records.Len == 0:
		return false
	case h.mayStream(f, result):
		assert.Reached("partition: records streamed")
		next := sent.Records.Next
		result.entry.Advance(next, result.partition.Replica.EpochOf(next-1))
		return false
	default:
		result.entry.HeldAtEnd = result.limit
	}
	result.entry.Hold()
	return true
}

// mayStream reports whether the records after those of result may follow without a request.
func (h *fetchHandler) mayStream(f *pendingFetch, result *responsePartition) bool {
	follower, p, e, next := f.peer, result.partition, result.entry, result.region.Next
	deletedMeanwhile := p.Replica.EpochOf(next-1) == record.NoEpoch
	if deletedMeanwhile || !p.Replica.MayStream(follower) {
		return false
	}
	isElectable := false
	p.Replica.EachFollower(func(f replica.FollowerStatus) { isElectable = isElectable || f.Node == follower && f.MayLead })
	if isElectable {
		return true
	}
	// A follower applies its own rate limits by delaying its requests.
	if e.Throttled || p.CopyTo(follower) != nil || h.table.copies.hasChosenRate(p) {
		return false
	}
	// A backlog would fill the window, ahead of the records that commits wait for. So it is streamed only if the log
	// grows at least half as fast as single responses copy it, or if the window is too small for full responses.
	isNarrow := f.stream.readBytes() < int64(e.MaxBytes)
	isFull := 2*result.region.Len >= int64(e.MaxBytes) // unlike one at the end of a segment
	gainsSlowly := isFull && e.HeldAtEnd > 0 && 2*(result.limit-e.HeldAtEnd) >= next-e.Offset
	return e.Advanced() || gainsSlowly || isNarrow
}

func (h *fetchHandler) nextStreamResponse() clock.Instant {
	next := clock.Never
	for _, f := range h.streams {
		next = min(next, f.stream.sendAt)
	}
	return next
}

func (h *fetchHandler) sendStreamResponses(at EventTime, out *Output) {
	for _, f := range slices.Clone(h.streams) {
		if f.stream.sendAt <= at.Now {
			h.tryComplete(f, at, out)
		}
	}
}
