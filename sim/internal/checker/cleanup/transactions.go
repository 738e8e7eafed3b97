package cleanup

import (
	"sort"

	"github.com/pawlbroker/pawl/storage/record"
)

// This file tracks transactions in a Log, the checker's model of one partition. A record is called committed once the
// high watermark has passed it, whatever becomes of its transaction. Record.decidedAt is the offset that settles its
// State: that of its transaction's marker, or else its own.

// State says what a committed record means to a read_committed consumer.
type State uint8

// The states. Only Open changes, when a high watermark passes the producer's next marker.
const (
	Visible State = iota // not transactional, or in a committed transaction
	Open
	Aborted
	Marker
)

// assignState sets the State of a record of batch b that the high watermark has just passed. A marker also ends
// its producer's open transaction: the open records become Aborted, or Visible if it is a commit marker.
func (l *Log) assignState(b record.Batch, r *Record) {
	id := b.ProducerID()
	r.decidedAt = r.Offset
	marker, isMarker := b.Marker()
	switch {
	case isMarker:
		r.State = Marker
		for _, pending := range l.openRecords[id] {
			pending.decidedAt = r.Offset
			if marker.Commit {
				l.makeVisible(pending)
			} else {
				pending.State = Aborted
			}
		}
		delete(l.openRecords, id)
	case b.Transactional():
		r.State = Open
		l.openRecords[id] = append(l.openRecords[id], r)
	default:
		l.makeVisible(r)
	}
}

// VisibleBelow reports whether r is visible in the part of the log below end, which must hold its commit marker too.
func (r *Record) VisibleBelow(end record.Offset) bool { return r.State == Visible && r.decidedAt < end }

// makeVisible makes r visible to read_committed consumers, and the latest record of its key unless a
// later one is visible.
func (l *Log) makeVisible(r *Record) {
	r.State = Visible
	if last := l.latestByKey[string(r.Key)]; r.Key != nil && (last == nil || last.Offset < r.Offset) {
		l.latestByKey[string(r.Key)] = r
	}
}

// CommittedFrom returns the committed records from an offset on. It must not be used after an unclean election
// (Log.Diverged), since they may then be out of offset order.
func (l *Log) CommittedFrom(offset record.Offset) []*Record {
	first := sort.Search(len(l.committed), func(i int) bool { return l.committed[i].Offset >= offset })
	return l.committed[first:]
}

// HighWatermark returns the high watermark.
func (l *Log) HighWatermark() record.Offset {
	if len(l.committed) == 0 {
		return l.sparseEnd
	}
	return max(l.committed[len(l.committed)-1].Offset+1, l.sparseEnd)
}

// LastStable returns the offset of the first open record from start on, or else the high watermark.
func (l *Log) LastStable(start record.Offset) record.Offset {
	stable := l.HighWatermark()
	for _, records := range l.openRecords { //pawl:unordered a minimum
		for _, r := range records {
			if r.Offset >= start {
				stable = min(stable, r.Offset)
			}
		}
	}
	return stable
}
