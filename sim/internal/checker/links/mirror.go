package links

import (
	"bytes"
	"slices"

	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage/record"
)

// LocalPrefix begins the value of every local record, and of no other.
const LocalPrefix = "local "

type history = []*cleanup.Record

// Mirror is one partition on both sides.
type Mirror struct {
	Name string
	// Source and Records, the destination's, are in the order in which they were committed.
	Source, Records []*cleanup.Record
	// SourceStart is the offset below which the source may have deleted records.
	SourceStart         record.Offset
	Compacted, Writable bool
}

// histories returns at least one. The last is the current one.
func histories(committed []*cleanup.Record) (all []history) {
	current := make(history, 0, len(committed))
	for _, r := range committed {
		if n := len(current); n > 0 && current[n-1].Offset >= r.Offset {
			all = append(all, current)
			current = slices.DeleteFunc(slices.Clone(current), func(old *cleanup.Record) bool { return old.Offset >= r.Offset })
		}
		current = append(current, r)
	}
	return append(all, current)
}

func isLocal(r *cleanup.Record) bool { return bytes.HasPrefix(r.Value, []byte(LocalPrefix)) }

// split divides the destination's current history at its first local record.
func (m Mirror) split() (copied, rest history) {
	all := histories(m.Records)
	current := all[len(all)-1]
	if i := slices.IndexFunc(current, isLocal); i >= 0 {
		return current[:i], current[i:]
	}
	return current, nil
}

// CopiedEnd returns where the link's part of a log ends.
func (m Mirror) CopiedEnd(highWatermark record.Offset) record.Offset {
	if _, rest := m.split(); len(rest) > 0 {
		return rest[0].Offset
	}
	return highWatermark
}

// Verify checks that the destination has a prefix of one history of the source, followed only by local records. end is
// an offset that its high watermark has reached.
func (m Mirror) Verify(end record.Offset) (failure *Failure) {
	copied, rest := m.split()
	for _, r := range rest {
		if !m.Writable {
			return fail(CheckOneWriter, "a client has written to a read-only mirror: %s at offset %d", m.Name, r.Offset)
		}
		if !isLocal(r) {
			return fail(CheckOneWriter, "a copied record follows a local one: %s at offset %d", m.Name, r.Offset)
		}
	}
	sources, end := histories(m.Source), m.CopiedEnd(end)
	for _, source := range sources {
		if _, failure = m.match(source, copied, end); failure == nil {
			return nil
		}
	}
	if len(sources) > 1 {
		return fail(CheckDivergence, "the mirror splices histories; %s", failure.Text)
	}
	return failure
}

// match returns the visible records that the mirror lacks because the source has deleted them.
func (m Mirror) match(source, copied history, end record.Offset) (lost history, _ *Failure) {
	if n := len(copied); n > 0 {
		end = max(end, copied[n-1].Offset+1)
	}
	if int(end) > len(source) { // the source has a record or a marker at every offset
		return nil, fail(CheckEqual, "the mirror is ahead of the source: %s ends at %d, not %d", m.Name, end, len(source))
	}
	for i, r := range source[:end] {
		switch isCopied := len(copied) > 0 && copied[0].Offset == r.Offset; {
		case isCopied && !sameRecord(r, copied[0]):
			return nil, fail(CheckEqual, "a record differs: %s at offset %d has %q, not %q", m.Name, r.Offset, copied[0].Value, r.Value)
		case isCopied && (r.State != cleanup.Visible || copied[0].State != cleanup.Visible):
			return nil, fail(CheckCommitted, "a record is a marker, aborted or undecided: %s at offset %d", m.Name, r.Offset)
		case isCopied:
			copied = copied[1:]
		case r.State == cleanup.Aborted, r.State == cleanup.Marker, m.Compacted && mayBeCompacted(r, source[i+1:]):
		case r.Offset >= m.SourceStart:
			return nil, fail(CheckComplete, "a record is missing: %s at offset %d", m.Name, r.Offset)
		default:
			lost = append(lost, r)
		}
	}
	return lost, nil
}

func sameRecord(a, b *cleanup.Record) bool {
	same := func(x, y []byte) bool { return bytes.Equal(x, y) && (x == nil) == (y == nil) }
	return a.Timestamp == b.Timestamp && same(a.Key, b.Key) && same(a.Value, b.Value) && bytes.Equal(a.RawHeaders, b.RawHeaders)
}

func mayBeCompacted(r *cleanup.Record, later history) bool {
	supersedes := func(next *cleanup.Record) bool { return next.State == cleanup.Visible && bytes.Equal(next.Key, r.Key) }
	return r.State == cleanup.Visible && (r.Value == nil || slices.ContainsFunc(later, supersedes))
}

// Losses is what a link's status says that a partition may lack.
type Losses struct {
	Offsets    int64
	Below      record.Offset
	Tombstones bool
}

// VerifyLosses checks the status of a mirror that has caught up with a source of one history. Its log begins at start.
func (m Mirror) VerifyLosses(start record.Offset, reported Losses) *Failure {
	copied, _ := m.split()
	lost, failure := m.match(m.Source, copied, record.Offset(len(m.Source)))
	lost = slices.DeleteFunc(lost, func(r *cleanup.Record) bool { return r.Offset < start })
	switch n := len(lost); {
	case failure != nil:
		return failure
	case n > int(reported.Offsets) || n > 0 && lost[n-1].Offset >= reported.Below:
		return fail(CheckComplete, "a loss is not reported: %s lacks %d records up to %d, and reports %+v", m.Name, n, lost[n-1].Offset, reported)
	case reported.Below > m.SourceStart || reported.Offsets > int64(reported.Below) || reported.Tombstones && !m.Compacted:
		return fail(CheckComplete, "a reported loss is impossible: %s reports %+v, and the source starts by %d", m.Name, reported, m.SourceStart)
	case reported.Tombstones:
		return nil
	}
	return m.VerifyLastValues()
}

// VerifyLastValues checks that a compacted mirror has no key that the source had deleted by the mirror's end.
func (m Mirror) VerifyLastValues() *Failure {
	copied, _ := m.split()
	for i, r := range copied {
		upToEnd := m.Source[r.Offset+1 : m.CopiedEnd(record.Offset(len(m.Source)))]
		if m.Compacted && !mayBeCompacted(r, copied[i+1:]) && mayBeCompacted(r, upToEnd) {
			return fail(CheckLastValues, "a value has outlived its tombstone: %q in %s at offset %d", r.Key, m.Name, r.Offset)
		}
	}
	return nil
}

// VerifyAcknowledged checks that a local record is at the offset that its producer was told.
func (m Mirror) VerifyAcknowledged(offset record.Offset, value []byte) *Failure {
	_, rest := m.split()
	if !slices.ContainsFunc(rest, func(r *cleanup.Record) bool { return r.Offset == offset && bytes.Equal(r.Value, value) }) {
		return fail(CheckLocal, "an acknowledged record is missing: %s at offset %d", m.Name, offset)
	}
	return nil
}

// VerifyDeletion checks a link's request to raise the mirror's log start offset.
func (m Mirror) VerifyDeletion(start record.Offset) *Failure {
	if start < 0 || start > m.SourceStart {
		return fail(CheckStart, "the link deletes live records: %s below %d, and the source starts by %d", m.Name, start, m.SourceStart)
	}
	return nil
}
