package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"go.etcd.io/raft/v3/raftpb"
)

// A quorum saves a sequence of records of five kinds:
//
//	hard state  1, term, vote (0 for none), commit
//	entry       2, term, index, data up to the record's end
//	identity    4, format version, the node's raft id
//	snapshot    5, index, term, membership, data up to the record's end
//	change      6, term, index, raft's ConfChangeV2 up to the record's end; also an entry
//
// The kind is a byte, numbers are minimal uvarints, and membership.appendTo defines the
// membership. The journal adds each record's length and checksum. A first record of kind 3
// marks format version 1, which supported only a single node and is rejected.
//
// The first record is the identity. A snapshot can only be the second. A node without one
// belongs to no quorum yet and has no entries. A new quorum starts with a snapshot at index 1
// and term 1, which lists the voters and has no data. The last hard state wins; a snapshot
// implies one with its term, its index as commit, and no vote. An entry replaces the entry at
// its index and all later ones.
//
// A crash leaves a prefix of the records that includes every completed Save. Each such prefix
// is a valid sequence.
const (
	kindHardState  = 1
	kindEntry      = 2
	kindSnapshotV1 = 3
	kindIdentity   = 4
	kindSnapshot   = 5
	kindChange     = 6
)

// A sequence whose snapshot has a term history is of version 3, so that an older release
// reports the version and not corruption.
const (
	formatVersion      = 2
	formatVersionTerms = 3
)

// The position of the bootstrap snapshot. The index is not 0, so that a node which joins later
// cannot replay the log from its start and must get a snapshot, which has the membership.
const (
	bootstrapIndex = 1
	bootstrapTerm  = 1
)

// maxTerm and maxIndex bound the values accepted from disk or from another node. No quorum
// reaches them.
const (
	maxTerm  = math.MaxInt64 / 2
	maxIndex = math.MaxInt64 / 2
)

// ErrOldFormat means that the records have a format version that this release cannot read.
var ErrOldFormat = errors.New("the metadata log was written by another version of pawl")

type hardState struct{ term, vote, commit uint64 }

func hardStateOf(h *raftpb.HardState) hardState {
	return hardState{h.GetTerm(), h.GetVote(), h.GetCommit()}
}

func (h hardState) proto() *raftpb.HardState {
	return &raftpb.HardState{Term: &h.term, Vote: &h.vote, Commit: &h.commit}
}

func (h hardState) encode() []byte {
	b := binary.AppendUvarint([]byte{kindHardState}, h.term)
	return binary.AppendUvarint(binary.AppendUvarint(b, h.vote), h.commit)
}

func encodeEntry(e *raftpb.Entry) []byte {
	b := make([]byte, 0, 1+2*binary.MaxVarintLen64+len(e.GetData()))
	kind := byte(kindEntry)
	if e.GetType() != raftpb.EntryNormal {
		kind = kindChange
	}
	b = binary.AppendUvarint(append(b, kind), e.GetTerm())
	b = binary.AppendUvarint(b, e.GetIndex())
	return append(b, e.GetData()...)
}

func encodeIdentity(id uint64) []byte {
	return binary.AppendUvarint([]byte{kindIdentity, formatVersion}, id)
}

type snapshotRecord struct {
	index, term uint64
	members     membership
	data        []byte
}

func bootstrapSnapshot(ms membership) snapshotRecord {
	return snapshotRecord{index: bootstrapIndex, term: bootstrapTerm, members: ms}
}

// proto returns the snapshot in raft's form. Its data is the full membership, of which raft's
// ConfState has only a part, followed by the caller's data.
func (s snapshotRecord) proto() *raftpb.Snapshot {
	return &raftpb.Snapshot{Data: append(s.members.appendTo(nil), s.data...), Metadata: &raftpb.SnapshotMetadata{
		Index: &s.index, Term: &s.term, ConfState: s.members.confState()}}
}

// snapshotRecordOf is the reverse of proto. It shares the bytes of s.
func snapshotRecordOf(s *raftpb.Snapshot) (snapshotRecord, error) {
	m := s.GetMetadata()
	d := decoder{b: s.GetData()}
	r := snapshotRecord{m.GetIndex(), m.GetTerm(), d.membership(), nil}
	r.data = d.b
	switch {
	case d.bad:
		return snapshotRecord{}, fmt.Errorf("a snapshot of %d bytes has no membership", len(s.GetData()))
	case r.index < bootstrapIndex || r.term < bootstrapTerm || r.index > maxIndex || r.term > maxTerm:
		return snapshotRecord{}, fmt.Errorf("a snapshot at index %d of term %d", r.index, r.term)
	case !r.members.matches(m.GetConfState()):
		return snapshotRecord{}, fmt.Errorf("a snapshot with two memberships: %v, and %v", r.members, m.GetConfState().GetVoters())
	}
	return r, nil
}

func (s snapshotRecord) encode() []byte {
	b := make([]byte, 0, 1+(4+2*len(s.members.members))*binary.MaxVarintLen64+len(s.data))
	b = binary.AppendUvarint(append(b, kindSnapshot), s.index)
	b = binary.AppendUvarint(b, s.term)
	return append(s.members.appendTo(b), s.data...)
}

// records returns the start of a sequence with this snapshot.
func (s snapshotRecord) records(id uint64) [][]byte {
	identity := encodeIdentity(id)
	if len(s.members.terms) > 0 {
		identity[1] = formatVersionTerms // the version is the byte after the kind
	}
	return [][]byte{identity, s.encode()}
}

// savedState is the result of replaying a sequence of records.
//
// Invariants: entries follow the snapshot without gaps, and there are none without a snapshot;
// their terms never decrease and are at most hard.term; hard.commit is at most the last index.
type savedState struct {
	id       uint64 // 0 if there are no records
	snapshot snapshotRecord
	hard     hardState
	entries  []*raftpb.Entry
}

// replay decodes and validates saved records. The result shares no bytes with them.
func replay(records [][]byte) (savedState, error) {
	var p savedState
	for i, r := range records {
		if i == 0 && len(r) > 0 && r[0] == kindSnapshotV1 {
			return savedState{}, fmt.Errorf("%w: format version 1, want version %d", ErrOldFormat, formatVersion)
		}
		if err := p.add(r, i); err != nil {
			if errors.Is(err, ErrOldFormat) {
				return savedState{}, err
			}
			return savedState{}, fmt.Errorf("%w: record %d of %d: %w", ErrDamaged, i+1, len(records), err)
		}
	}
	p.hard.commit = max(p.hard.commit, p.impliedCommit())
	return p, nil
}

// impliedCommit returns the index of the second to last membership change, or 0. A leader proposes a change
// only after it has applied all earlier ones, so that entry is committed even if the saved commit index
// lags. Raft relies on this: a node whose membership is two changes old could be elected by a majority that
// does not intersect the current one.
func (p *savedState) impliedCommit() uint64 {
	var previous, last uint64
	for _, e := range p.entries {
		if e.GetType() == raftpb.EntryConfChangeV2 {
			previous, last = last, e.GetIndex()
		}
	}
	return previous
}

func (p *savedState) bootstrapped() bool { return p.snapshot.index > 0 }

func (p *savedState) last() (index, term uint64) {
	if n := len(p.entries); n > 0 {
		return p.entries[n-1].GetIndex(), p.entries[n-1].GetTerm()
	}
	return p.snapshot.index, p.snapshot.term
}

// add validates and applies one record. at is its position in the sequence, from 0.
func (p *savedState) add(r []byte, at int) error {
	if len(r) == 0 {
		return fmt.Errorf("empty record")
	}
	switch kind := r[0]; {
	case (kind == kindIdentity) != (at == 0):
		return fmt.Errorf("unexpected kind %d: the identity must be the first record only", kind)
	case kind == kindSnapshot && at != 1:
		return fmt.Errorf("a snapshot must be the second record")
	}
	d := decoder{b: r[1:]}
	switch r[0] {
	case kindHardState:
		h := hardState{d.next(), d.next(), d.next()}
		if d.bad || len(d.b) > 0 {
			return fmt.Errorf("a hard state of %d bytes is malformed", len(r))
		}
		return p.addHardState(h)
	case kindEntry, kindChange:
		term, index := d.next(), d.next()
		if d.bad {
			return fmt.Errorf("an entry of %d bytes is malformed", len(r))
		}
		return p.addEntry(r[0], term, index, append([]byte(nil), d.b...))
	case kindIdentity:
		version := d.next()
		if !d.bad && version != formatVersion && version != formatVersionTerms {
			return fmt.Errorf("%w: format version %d, want version %d", ErrOldFormat, version, formatVersion)
		}
		if p.id = d.next(); d.bad || len(d.b) > 0 || !isRaftID(p.id) {
			return fmt.Errorf("an identity of %d bytes is malformed", len(r))
		}
		return nil
	case kindSnapshot:
		s := snapshotRecord{index: d.next(), term: d.next(), members: d.membership()}
		if d.bad || s.index == 0 || s.term == 0 || s.index > maxIndex || s.term > maxTerm {
			return fmt.Errorf("a snapshot of %d bytes is malformed", len(r))
		}
		s.data = append([]byte(nil), d.b...)
		p.snapshot = s
		p.hard = hardState{term: s.term, commit: s.index}
		return nil
	}
	return fmt.Errorf("unknown record kind %d", r[0])
}

func (p *savedState) addHardState(h hardState) error {
	old := p.hard
	last, lastTerm := p.last()
	switch {
	case h.term < old.term || h.commit < old.commit:
		return fmt.Errorf("term %d and commit %d go back from %d and %d", h.term, h.commit, old.term, old.commit)
	case h.term == old.term && old.vote != 0 && h.vote != old.vote:
		return fmt.Errorf("two votes in term %d: %#x and %#x", h.term, old.vote, h.vote)
	case h.vote != 0 && !isRaftID(h.vote):
		return fmt.Errorf("vote for invalid id %#x", h.vote)
	case h.commit > last:
		return fmt.Errorf("committed up to %d, but the log ends at %d", h.commit, last)
	case h.term < lastTerm || h.term == 0 || h.term > maxTerm:
		return fmt.Errorf("term %d, after an entry of term %d", h.term, lastTerm)
	}
	p.hard = h
	return nil
}

func (p *savedState) addEntry(kind byte, term, index uint64, data []byte) error {
	last, _ := p.last()
	switch {
	case !p.bootstrapped():
		return fmt.Errorf("entry %d precedes the bootstrap snapshot", index)
	case index <= p.snapshot.index || index > last+1:
		return fmt.Errorf("entry %d is outside (%d, %d]", index, p.snapshot.index, last)
	case index <= p.hard.commit:
		return fmt.Errorf("entry %d overwrites a committed entry", index)
	}
	// Drop the entries from index on. The new entry's term must then lie between that of the entry before it
	// and the current term.
	p.entries = p.entries[:index-p.snapshot.index-1]
	if _, before := p.last(); term < before || term > p.hard.term || term == 0 {
		return fmt.Errorf("entry %d is of term %d, between terms %d and %d", index, term, before, p.hard.term)
	}
	e := &raftpb.Entry{Term: &term, Index: &index, Data: data}
	if kind == kindChange {
		e.Type = raftpb.EntryConfChangeV2.Enum()
		if _, _, err := decodeChange(data); err != nil {
			return fmt.Errorf("entry %d: %w", index, err)
		}
	}
	p.entries = append(p.entries, e)
	return nil
}

// Describe returns a one-line description of a saved record. The data function describes the
// caller's payload in an entry or snapshot.
func Describe(r []byte, data func([]byte) string) string {
	if len(r) == 0 {
		return "empty record"
	}
	d := decoder{b: r[1:]}
	var line string
	switch r[0] {
	case kindHardState:
		line = fmt.Sprintf("hard state term=%d", d.next())
		if vote := d.next(); vote == 0 {
			line += " vote=none"
		} else {
			line += " vote=" + formatID(vote)
		}
		line += fmt.Sprintf(" commit=%d", d.next())
	case kindEntry, kindChange:
		line = fmt.Sprintf("entry term=%d index=%d", d.next(), d.next())
		switch {
		case r[0] == kindChange:
			c, _, err := decodeChange(d.b)
			if d.bad = d.bad || err != nil; err == nil {
				line += ": " + c.String()
			}
		case len(d.b) > 0:
			line += ": " + data(d.b)
		}
	case kindIdentity:
		line = fmt.Sprintf("identity version=%d", d.next())
		line += " id=" + formatID(d.next())
	case kindSnapshot:
		line = fmt.Sprintf("snapshot index=%d term=%d", d.next(), d.next())
		line += " " + d.membership().String()
		if len(d.b) > 0 {
			line += ": " + data(d.b)
		}
	default:
		return fmt.Sprintf("record of unknown kind %d", r[0])
	}
	if d.bad {
		return line + " (malformed)"
	}
	return line
}

// decoder reads uvarints from the front of b. After the first error, bad is set and every read
// returns 0.
type decoder struct {
	b   []byte
	bad bool
}

func (d *decoder) fail() { d.b, d.bad = nil, true }

// next reads a uvarint. One that ends in a needless zero byte is not minimal, and is an error.
func (d *decoder) next() uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 || n > 1 && d.b[n-1] == 0 {
		d.fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

// count reads the length of a list.
func (d *decoder) count(limit uint64) uint64 {
	n := d.next()
	if n > limit {
		d.fail()
		return 0
	}
	return n
}

func appendUvarints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func (d *decoder) flag() bool {
	v := d.next()
	if v > 1 {
		d.fail()
	}
	return v == 1
}

func (d *decoder) node() NodeID {
	v := d.next()
	if v > math.MaxInt32 {
		d.fail()
		return 0
	}
	return NodeID(v)
}

func (d *decoder) bytes(limit uint64) []byte {
	n := d.next()
	if n > limit || n > uint64(len(d.b)) {
		d.fail()
		return nil
	}
	b := d.b[:n:n]
	d.b = d.b[n:]
	return b
}
