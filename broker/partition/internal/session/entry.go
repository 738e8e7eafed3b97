package session

import (
	"github.com/pawlbroker/pawl/broker/internal/list"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Topic is a topic as a Fetch identifies it: by id, or by name below version 13.
type Topic struct {
	topicKey
	entries map[int32]*Entry // by partition index; only in cached sessions
}

// topicKey holds either a topic's id or its name. The other field is zero.
type topicKey struct {
	ID   metadata.TopicID
	Name string
}

func keyOf(version int16, id metadata.TopicID, name string) topicKey {
	if version >= topicIDVersion {
		return topicKey{ID: id}
	}
	return topicKey{Name: name}
}

// FetchParams holds the fetch parameters of one partition.
type FetchParams struct {
	Offset           record.Offset
	LogStart         record.Offset // a follower's log start offset, or -1
	MaxBytes         int32
	LeaderEpoch      record.LeaderEpoch // the current leader epoch as the fetcher knows it, or NoEpoch
	LastFetchedEpoch record.LeaderEpoch // of the record before Offset, or NoEpoch
	Throttled        bool               // the follower wants records only if commits wait for it; see fetcher.Follow
}

// capacity returns the limit on record bytes. It is at least 1, because the first batch is
// returned regardless of the limit.
func (a *FetchParams) capacity() int64 { return max(int64(a.MaxBytes), 1) }

// sentOffsets holds a partition's offsets as last sent to the fetcher.
type sentOffsets struct {
	highWatermark record.Offset
	logStart      record.Offset
}

// invalidate sets impossible offsets, so that the next response includes the partition. It uses -2 because -1
// is the protocol's value for an unknown offset.
func (t *sentOffsets) invalidate() { t.highWatermark, t.logStart = -2, -2 }

// Entry is one partition of a session. It is ready if it may have changed, so that the next response must
// examine it, and otherwise idle.
type Entry struct {
	FetchParams
	// Found is the number of bytes available for the entry while its fetch is delayed. The
	// fetch handler maintains it.
	Found int64
	// HeldAtEnd is the leader's log end when a stream last held the entry after records, or 0.
	HeldAtEnd record.Offset

	session   *Session // nil after removal
	topic     *Topic
	queueLink list.Link[Entry] // in the session's ready or idle list
	watch     *Watch           // of the partition, or nil if the entry is not subscribed
	watchLink list.Link[Entry] // in watch.entries
	sent      sentOffsets
	index     int32 // the partition index
	ready     bool  // the entry is in the session's ready list
	held      bool  // it stays idle until a request lists it
	advanced  bool  // Advance has set its position, rather than a request
	busy      bool  // its last turn in a stream was large; see turns.go
	promoted  bool  // it has moved to the front of the ready list since that turn
}

// Topic returns the partition's topic.
func (e *Entry) Topic() *Topic { return e.topic }

// Index returns the partition index.
func (e *Entry) Index() int32 { return e.index }

// Session returns the entry's session, or nil if the entry was removed.
func (e *Entry) Session() *Session { return e.session }

// Watched reports whether the entry is in a partition's Watch.
func (e *Entry) Watched() bool { return e.watch != nil }

// OffsetsChanged reports whether the offsets differ from those last sent to the fetcher.
func (e *Entry) OffsetsChanged(highWatermark, logStart record.Offset) bool {
	return e.sent.highWatermark != highWatermark || e.sent.logStart != logStart
}

// OnlyHighWatermarkChanged reports whether the fetcher has been sent this log start offset, but not this high watermark.
func (e *Entry) OnlyHighWatermarkChanged(highWatermark, logStart record.Offset) bool {
	return e.sent.highWatermark != highWatermark && e.sent.logStart == logStart
}

// Advance moves the fetch position past records that were streamed.
func (e *Entry) Advance(next record.Offset, lastEpoch record.LeaderEpoch) {
	e.Offset, e.LastFetchedEpoch, e.advanced = next, lastEpoch, true
}

// Advanced reports whether Advance was called since a request listed the entry.
func (e *Entry) Advanced() bool { return e.advanced }

// Hold makes a ready entry idle until a request lists it, whatever happens to its partition.
func (e *Entry) Hold() {
	e.session.MarkIdle(e)
	e.held, e.Found = true, 0
}

// MarkSent records that the current response includes the partition with these offsets and no error. An entry
// that returned records moves to the back of the session's ready queue, so that the other partitions get
// their turn when responses are full.
func (e *Entry) MarkSent(highWatermark, logStart record.Offset, hasRecords bool) {
	assert.That(e.ready, "session: response includes an entry that is not ready")
	e.sent.highWatermark, e.sent.logStart = highWatermark, logStart
	if hasRecords {
		e.session.ready.MoveToBack(&e.queueLink)
	}
}

// MarkFailed records that the current response has an error for the partition. The entry stays
// ready, and is included in the next response.
func (e *Entry) MarkFailed() { e.sent.invalidate() }

// update replaces the fetch parameters and makes the entry ready. If a follower's offset did not advance, or
// its leader epoch changed, it has discarded the last response, so the offsets are sent again.
func (e *Entry) update(params FetchParams) {
	isFollower := e.session.peer != noPeer
	if isFollower && (params.LeaderEpoch != e.LeaderEpoch || params.Offset <= e.Offset) {
		e.sent.invalidate()
	}
	e.session.capacity += params.capacity() - e.capacity()
	e.FetchParams = params
	e.held, e.advanced = false, false
	e.session.markReady(e)
}

// Watch is the set of entries that fetch one partition. The partition owns it. The zero
// value is empty.
type Watch struct{ entries list.List[Entry] }

// Empty reports whether no session fetches the partition.
func (w *Watch) Empty() bool { return w.entries.Front() == nil }

// Add subscribes e to the partition's changes.
func (w *Watch) Add(e *Entry) {
	assert.That(e.watch == nil && e.session != nil, "session: entry is already watched or has no session")
	e.watch = w
	w.entries.PushBack(e, &e.watchLink)
}

// Adopt makes w the entry's watch. It may have had another, if its topic name has passed to another topic.
func (w *Watch) Adopt(e *Entry) {
	if e.watch != w {
		e.unwatch()
		w.Add(e)
	}
}

func (e *Entry) unwatch() {
	if e.watch != nil {
		e.watch.entries.Remove(&e.watchLink)
		e.watch = nil
	}
}

// Notify signals that the partition has changed, which makes its entries ready. It appends those whose fetch is
// waiting for data to woken, and returns that slice. followersOnly is for uncommitted appends, which
// consumers cannot see.
func (w *Watch) Notify(followersOnly bool, woken []*Entry) []*Entry {
	for e := w.entries.Front(); e != nil; e = e.watchLink.Next() {
		s := e.session
		if e.held || followersOnly && s.peer == noPeer {
			continue
		}
		s.markReady(e)
		s.promoteIfQuiet(e)
		if s.delayed {
			woken = append(woken, e)
		}
	}
	return woken
}

// Clear unsubscribes all entries, when the partition is closed.
func (w *Watch) Clear() {
	for w.entries.Front() != nil {
		w.entries.Front().unwatch()
	}
}
