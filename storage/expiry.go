package storage

import "github.com/pawlbroker/pawl/storage/record"

// ExpiredBelow returns the offset in the first segment below which all records are older than
// before, or from which the log still has retainBytes. A negative limit does not apply. The result
// is the start of an index run, and may be below the log start.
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
	if undated := last.maxTime < 0 && (retainBytes < 0 || size-e.pos < retainBytes); err != nil || undated {
		return v.Start(), p.unlessGone(err)
	}
	return e.first, nil
}
