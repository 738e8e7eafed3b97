package cleanup

import (
	"sort"

	"github.com/pawlbroker/pawl/storage/record"
)

// State says what a committed record means to a read_committed consumer.
type State uint8

// The states. Only Open changes, when a high watermark passes the producer's next marker.
const (
	Visible State = iota // not transactional, or in a committed transaction
	Open
	Aborted
	Marker
)

// track sets the State of a record of batch b that the high watermark has just passed. A marker also ends
// its producer's open transaction: the open records become Aborted, or Visible if it is a commit marker.
func (l *Log) track(b record.Batch, r *Record) {
	id := b.ProducerID()
	switch marker, isMarker := b.Marker(); {
	case isMarker:
		r.State = Marker
		for _, pending := range l.open[id] {
			if pending.State = Aborted; marker.Commit {
				l.reveal(pending)
			}
		}
		delete(l.open, id)
	case b.Transactional():
		r.State, l.open[id] = Open, append(l.open[id], r)
	default:
		l.reveal(r)
	}
}

// reveal makes r visible to read_committed consumers, and the latest record of its key unless a
// later one is visible.
func (l *Log) reveal(r *Record) {
	r.State = Visible
	if last := l.latest[string(r.Key)]; r.Key != nil && (last == nil || last.Offset < r.Offset) {
		l.latest[string(r.Key)] = r
	}
}

// From returns the committed records from an offset on. The log must not have diverged.
func (l *Log) From(offset record.Offset) []*Record {
	return l.committed[sort.Search(len(l.committed), func(i int) bool { return l.committed[i].Offset >= offset }):]
}

// End returns the high watermark.
func (l *Log) End() record.Offset {
	if len(l.committed) == 0 {
		return 0
	}
	return l.committed[len(l.committed)-1].Offset + 1
}

// LastStable returns the offset of the first open record from start on, or else End.
func (l *Log) LastStable(start record.Offset) record.Offset {
	stable := l.End()
	for _, records := range l.open { //pawl:unordered a minimum
		for _, r := range records {
			if r.Offset >= start {
				stable = min(stable, r.Offset)
			}
		}
	}
	return stable
}
