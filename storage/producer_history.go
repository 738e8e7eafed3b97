package storage

// This file selects the batches from which a partition rebuilds its producer state, so that the headers of
// the whole log need not be held in memory. The partition starts from its last snapshot of that state, and
// applies the batches after it. Most of those make no difference. The ones that do are:
//   - The last few data batches of each producer, by which duplicates are detected.
//   - The first batch and the commit or abort marker of each transaction, which give the open and the
//     aborted transactions.
//
// A history is the filter that keeps those batches.

import (
	"errors"
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// Since returns the input for rebuilding a log's producer state: its last partition snapshot, and those
// later batches that affect the state, in order. few is the number of data batches to keep per producer.
// Without a snapshot it reads the whole log.
func (s *Store) Since(id LogID, few int) (snapshot []byte, after []BatchInfo, err error) {
	return s.since(id, history{window: few})
}

// ProducerHistory is like Since, but leaves out the transactions that were committed below the offset
// stable, such as the high watermark. The first batch after the snapshot is always included, because it
// tells where the snapshot ends.
func (s *Store) ProducerHistory(id LogID, few int, stable record.Offset) (snapshot []byte, after []BatchInfo, err error) {
	return s.since(id, history{window: few, stable: stable, keepNext: true})
}

func (s *Store) since(id LogID, h history) ([]byte, []BatchInfo, error) {
	l := s.logs[id]
	if err := s.usable(); err != nil || l == nil {
		return nil, nil, err
	}
	h.producers = map[record.ProducerID]*producerHistory{}
	// Corruption and failed reads affect only this log. Any other error fails the store.
	err := unread(View{l.view}.Batches(max(l.snapshotEnd, l.view.start), h.add))
	if err != nil && !errors.As(err, new(*DamageError)) && !errors.Is(err, ErrUnread) {
		return nil, nil, s.fail(err)
	}
	return l.snapshot, h.batches(), err
}

// A history condenses a log to the batches that give the same producer state.
type history struct {
	window    int           // data batches to keep per producer
	stable    record.Offset // transactions that were committed below it are left out
	keepNext  bool          // set at first to keep the very first batch, whatever it is
	kept      []BatchInfo   // first batches and markers of the transactions that affect the state
	producers map[record.ProducerID]*producerHistory
}

// producerHistory is what a history keeps of one producer.
type producerHistory struct {
	recent  []BatchInfo // the last data batches and the markers between and after them
	earlier BatchInfo   // the last marker that was dropped from recent
	data    int         // data batches in recent
	open    *BatchInfo  // first batch of the open transaction
	settled bool        // the producer's first marker has been seen
}

// add takes the next batch of the log. It always returns true, so that View.Batches continues.
func (h *history) add(b BatchInfo) bool {
	if h.keepNext {
		h.kept, h.keepNext = append(h.kept, b), false
	}
	if b.ProducerID == record.NoProducer {
		return true
	}
	p := h.producers[b.ProducerID]
	if p == nil {
		p = &producerHistory{}
		h.producers[b.ProducerID] = p
	}
	p.recent = append(p.recent, b)
	if !b.IsMarker {
		if b.Transactional && p.open == nil {
			first := b
			p.open = &first
		}
		// Count the new batch, and drop the oldest elements of recent until only window data batches are
		// left.
		for p.data++; p.data > h.window; p.recent = p.recent[1:] {
			if dropped := p.recent[0]; dropped.IsMarker {
				p.earlier = dropped
			} else {
				p.data--
			}
		}
		return true
	}
	// b is a marker, and ends the producer's transaction. Keep it and the transaction's first batch in
	// three cases: it is the producer's first marker, which may end a transaction that is open in the
	// snapshot; it is an abort; or it is not below h.stable.
	if !p.settled || !b.Marker.Commit || b.BaseOffset >= h.stable {
		if h.kept = append(h.kept, b); p.open != nil {
			h.kept = append(h.kept, *p.open)
		}
	}
	p.open, p.settled = nil, true
	return true
}

// batches returns the kept batches in offset order, without duplicates.
func (h *history) batches() []BatchInfo {
	list := h.kept
	for _, p := range h.producers { //pawl:unordered sorted below
		if list = append(list, p.recent...); p.open != nil {
			list = append(list, *p.open)
		}
		if p.earlier.IsMarker {
			list = append(list, p.earlier)
		}
	}
	slices.SortStableFunc(list, func(a, b BatchInfo) int { return compareOffsets(a.BaseOffset, b.BaseOffset) })
	return slices.Compact(list)
}

const (
	// recentBatches is how many of a log's last batches condensedBatches keeps at least.
	recentBatches = 1 << 16
	// producerWindow is how many batches of a producer its state has.
	producerWindow = 5
)

// condensedBatches collects the batches from which recovery rebuilds producer state. A store that was
// rebuilt after corruption may have no snapshots, so the input may be a whole log. To bound its memory, it
// keeps the recent batches as they are, and passes older ones through a history, recentBatches at a time.
type condensedBatches struct {
	older  *history
	recent []BatchInfo
}

func (c *condensedBatches) add(b BatchInfo) {
	if c.recent = append(c.recent, b); len(c.recent) < 2*recentBatches {
		return
	}
	if c.older == nil {
		c.older = &history{window: producerWindow, keepNext: true, producers: map[record.ProducerID]*producerHistory{}}
	}
	for _, b := range c.recent[:recentBatches] {
		c.older.add(b)
	}
	c.recent = slices.Delete(c.recent, 0, recentBatches)
}

func (c *condensedBatches) list() []BatchInfo {
	if c.older == nil {
		return c.recent
	}
	return append(c.older.batches(), c.recent...)
}
