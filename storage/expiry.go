package storage

import "github.com/pawlbroker/pawl/storage/record"

// ExpiredBelow returns the offset up to which retention may delete a prefix of the first segment.
// Records may be deleted if they are older than before, or if the log keeps at least retainBytes without
// them. A negative value disables that limit. The result is the first offset of an index entry, and may
// be below the log start.
func (v View) ExpiredBelow(before record.Timestamp, retainBytes int64) (record.Offset, error) {
	if v.Start() == v.End() || v.s.damage != nil {
		return v.Start(), nil
	}
	p, size := v.s.part(0), v.Size()
	ix := p.reader()
	// An entry has the greatest timestamp so far, so both conditions are monotonic.
	i, e, err := ix.firstWhere(func(e indexEntry) bool {
		return (before < 0 || e.maxTime >= before) && (retainBytes < 0 || size-e.end() < retainBytes)
	})
	if err != nil || i == 0 || i == ix.total() { // a segment that has expired whole needs no search
		return v.Start(), p.unlessGone(err)
	}
	last, err := ix.entry(i - 1)
	// Records without timestamps do not expire by time here. Only the size limit can remove them.
	if undated := last.maxTime < 0 && (retainBytes < 0 || size-e.pos < retainBytes); err != nil || undated {
		return v.Start(), p.unlessGone(err)
	}
	return e.first, nil
}
