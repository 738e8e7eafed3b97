package storage

import "github.com/pawlbroker/pawl/storage/record"

// ExpiredBelow returns the offset up to which retention may delete a prefix of the first segment.
// Records may be deleted if they are older than before, or if the log keeps at least retainBytes without
// them. A negative value disables that limit. The result is the first offset of an index entry, and may
// be below the log start.
func (v View) ExpiredBelow(before record.Timestamp, retainBytes int64) (record.Offset, error) {
	if v.Start() == v.End() || v.state.damage != nil {
		return v.Start(), nil
	}
	p := v.state.segmentAt(0)
	size := v.Size()
	// exceedsSize reports whether the log keeps at least retainBytes without the bytes before pos.
	exceedsSize := func(pos int64) bool { return retainBytes >= 0 && size-pos >= retainBytes }
	// An entry has the greatest timestamp so far, so both conditions are monotonic.
	ix := p.newIndexReader()
	i, firstKept, err := ix.firstWhere(func(e indexEntry) bool {
		tooOld := before >= 0 && e.maxTime < before
		return !tooOld && !exceedsSize(e.end())
	})
	if err != nil || i == 0 || i == ix.numEntries() { // a segment that has expired whole needs no search
		return v.Start(), p.goneOr(err)
	}
	lastExpired, err := ix.entry(i - 1)
	if err != nil {
		return v.Start(), p.goneOr(err)
	}
	// Records without timestamps do not expire by time here. Only the size limit can remove them.
	if lastExpired.maxTime < 0 && !exceedsSize(firstKept.pos) {
		return v.Start(), nil
	}
	return firstKept.firstOffset, nil
}
