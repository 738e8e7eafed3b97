package storage

import (
	"errors"
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// Since returns the input for rebuilding a log's producer state: its last partition snapshot, and those
// later batches that affect the state, in order. perProducer is how many data batches to keep of each
// producer. Without a snapshot it reads the whole log.
func (lw *logWriter) Since(id LogID, perProducer int) (snapshot []byte, after []BatchInfo, err error) {
	return lw.readHistory(id, historyFilter{batchesPerProducer: perProducer})
}

// ProducerHistory is like Since, but leaves out the transactions that were committed below the offset
// stable, for which the caller passes the high watermark. The first batch after the snapshot is always
// included, because it tells where the snapshot ends.
func (lw *logWriter) ProducerHistory(id LogID, perProducer int, stable record.Offset) (snapshot []byte, after []BatchInfo, err error) {
	return lw.readHistory(id, historyFilter{batchesPerProducer: perProducer, stable: stable, keepNext: true})
}

func (lw *logWriter) readHistory(id LogID, h historyFilter) ([]byte, []BatchInfo, error) {
	l := lw.logs[id]
	if err := lw.checkUsable(); err != nil || l == nil {
		return nil, nil, err
	}
	h.producers = map[record.ProducerID]*producerHistory{}
	// Corruption and failed reads affect only this log. Any other error fails the store.
	err := wrapDiskError(View{l.state}.Batches(max(l.snapshotEnd, l.state.start), h.add))
	if err != nil && !isCorruptionError(err) && !errors.Is(err, ErrUnread) {
		return nil, nil, lw.fail(err)
	}
	return l.snapshot.bytes(), h.batches(), err
}

// A historyFilter condenses a log to the batches that give the same producer state: the last few data batches of each
// producer, by which duplicates are detected, and the first batch and the marker of transactions.
type historyFilter struct {
	batchesPerProducer int           // data batches to keep per producer
	stable             record.Offset // transactions that were committed below it are left out
	keepNext           bool          // set at first to keep the very first batch, whatever it is
	kept               []BatchInfo   // first batches and markers of the transactions that affect the state
	producers          map[record.ProducerID]*producerHistory
}

// producerHistory is what a historyFilter keeps of one producer.
type producerHistory struct {
	recent            []BatchInfo // the last data batches and the markers between and after them
	lastDroppedMarker BatchInfo   // the last marker that was dropped from recent
	numDataBatches    int         // data batches in recent
	openTxn           *BatchInfo  // first batch of the open transaction
	sawMarker         bool        // the producer's first marker has been seen
}

// add takes the next batch of the log. It always returns true, so that View.Batches continues.
func (h *historyFilter) add(b BatchInfo) bool {
	if h.keepNext {
		h.kept = append(h.kept, b)
		h.keepNext = false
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
		if b.Transactional && p.openTxn == nil {
			first := b
			p.openTxn = &first
		}
		p.numDataBatches++
		for p.numDataBatches > h.batchesPerProducer {
			dropped := p.recent[0]
			p.recent = p.recent[1:]
			if dropped.IsMarker {
				p.lastDroppedMarker = dropped
			} else {
				p.numDataBatches--
			}
		}
		return true
	}
	// b is a marker, and ends the producer's transaction. Keep it and the transaction's first batch in
	// three cases: it is the producer's first marker, which may end a transaction that is open in the
	// snapshot; it is an abort; or it is not below h.stable.
	if !p.sawMarker || !b.Marker.Commit || b.BaseOffset >= h.stable {
		h.kept = append(h.kept, b)
		if p.openTxn != nil {
			h.kept = append(h.kept, *p.openTxn)
		}
	}
	p.openTxn = nil
	p.sawMarker = true
	return true
}

// batches returns the kept batches in offset order, without duplicates.
func (h *historyFilter) batches() []BatchInfo {
	list := h.kept
	for _, p := range h.producers { //pawl:unordered sorted below
		list = append(list, p.recent...)
		if p.openTxn != nil {
			list = append(list, *p.openTxn)
		}
		// A producer's state includes its last marker, however many data batches have followed it.
		if p.lastDroppedMarker.IsMarker {
			list = append(list, p.lastDroppedMarker)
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

// condensedBatches collects the batches from which recovery rebuilds producer state. After a salvage that may be a
// whole log, so all but the recent ones pass through a historyFilter.
type condensedBatches struct {
	older  *historyFilter // nil until recent first overflows
	recent []BatchInfo    // not yet passed to older
}

func (c *condensedBatches) add(b BatchInfo) {
	c.recent = append(c.recent, b)
	if len(c.recent) < 2*recentBatches {
		return
	}
	if c.older == nil {
		c.older = &historyFilter{batchesPerProducer: producerWindow, keepNext: true, producers: map[record.ProducerID]*producerHistory{}}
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
