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
// The first record is the identity. A snapshot can only be the second. A node without a snapshot belongs to no quorum
// yet and has no entries. A new quorum starts with a snapshot at index 1 and term 1, which lists the voters and has
// no data. The last hard state wins; a snapshot implies one with its term, its index as commit, and no vote. An entry
// replaces the entry at its index and all later ones.
//
// A crash leaves a prefix of the records that includes every completed write (Save). Each such prefix is a valid
// sequence.
const (
	kindHardState  = 1
	kindEntry      = 2
	kindSnapshotV1 = 3
	kindIdentity   = 4
	kindSnapshot   = 5
	kindChange     = 6
)

// The format versions of the identity record. Version 3 is written if the snapshot's membership includes a term
// history (terms.go). A release that cannot decode that then reports an unsupported version, and not corruption.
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

// ErrUnsupportedVersion means that the records have a format version that this release cannot read.
var ErrUnsupportedVersion = errors.New("the metadata log was written by another version of pawl")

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
	d := decoder{rest: s.GetData()}
	r := snapshotRecord{index: m.GetIndex(), term: m.GetTerm(), members: d.membership()}
	r.data = d.rest
	switch {
	case d.failed:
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
// their terms never decrease and are at most the current term; the commit index is at most the last index.
type savedState struct {
	id        uint64 // 0 if there are no records
	snapshot  snapshotRecord
	hardState hardState
	entries   []*raftpb.Entry
}

// replay decodes and validates saved records. The result shares no bytes with them.
func replay(records [][]byte) (savedState, error) {
	var state savedState
	for i, record := range records {
		if i == 0 && len(record) > 0 && record[0] == kindSnapshotV1 {
			return savedState{}, fmt.Errorf("%w: format version 1, want version %d", ErrUnsupportedVersion, formatVersion)
		}
		if err := state.add(record, i); err != nil {
			if errors.Is(err, ErrUnsupportedVersion) {
				return savedState{}, err
			}
			return savedState{}, fmt.Errorf("%w: record %d of %d: %w", ErrCorrupt, i+1, len(records), err)
		}
	}
	state.hardState.commit = max(state.hardState.commit, state.impliedCommit())
	return state, nil
}

// impliedCommit returns the index of the second to last membership change, or 0. A leader proposes a change
// only after it has applied all earlier ones, so that entry is committed even if the saved commit index
// lags. Raft relies on this: a node whose membership is two changes old could be elected by a majority that
// does not intersect the current one.
func (s *savedState) impliedCommit() uint64 {
	var previous, last uint64
	for _, e := range s.entries {
		if e.GetType() == raftpb.EntryConfChangeV2 {
			previous, last = last, e.GetIndex()
		}
	}
	return previous
}

func (s *savedState) bootstrapped() bool { return s.snapshot.index > 0 }

func (s *savedState) last() (index, term uint64) {
	if n := len(s.entries); n > 0 {
		return s.entries[n-1].GetIndex(), s.entries[n-1].GetTerm()
	}
	return s.snapshot.index, s.snapshot.term
}

// add validates and applies one record. at is its position in the sequence, from 0.
func (s *savedState) add(record []byte, at int) error {
	if len(record) == 0 {
		return fmt.Errorf("empty record")
	}
	kind := record[0]
	switch {
	case (kind == kindIdentity) != (at == 0):
		return fmt.Errorf("unexpected kind %d: the identity must be the first record only", kind)
	case kind == kindSnapshot && at != 1:
		return fmt.Errorf("a snapshot must be the second record")
	}
	d := decoder{rest: record[1:]}
	switch kind {
	case kindHardState:
		h := hardState{d.uvarint(), d.uvarint(), d.uvarint()}
		if !d.done() {
			return fmt.Errorf("a hard state of %d bytes is malformed", len(record))
		}
		return s.addHardState(h)
	case kindEntry, kindChange:
		term, index := d.uvarint(), d.uvarint()
		if d.failed {
			return fmt.Errorf("an entry of %d bytes is malformed", len(record))
		}
		return s.addEntry(kind, term, index, append([]byte(nil), d.rest...))
	case kindIdentity:
		version := d.uvarint()
		if !d.failed && version != formatVersion && version != formatVersionTerms {
			return fmt.Errorf("%w: format version %d, want version %d", ErrUnsupportedVersion, version, formatVersion)
		}
		s.id = d.uvarint()
		if !d.done() || !isRaftID(s.id) {
			return fmt.Errorf("an identity of %d bytes is malformed", len(record))
		}
		return nil
	case kindSnapshot:
		snapshot := snapshotRecord{index: d.uvarint(), term: d.uvarint(), members: d.membership()}
		if d.failed || snapshot.index == 0 || snapshot.term == 0 || snapshot.index > maxIndex || snapshot.term > maxTerm {
			return fmt.Errorf("a snapshot of %d bytes is malformed", len(record))
		}
		snapshot.data = append([]byte(nil), d.rest...)
		s.snapshot = snapshot
		s.hardState = hardState{term: snapshot.term, commit: snapshot.index}
		return nil
	}
	return fmt.Errorf("unknown record kind %d", kind)
}

func (s *savedState) addHardState(h hardState) error {
	old := s.hardState
	last, lastTerm := s.last()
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
	s.hardState = h
	return nil
}

func (s *savedState) addEntry(kind byte, term, index uint64, data []byte) error {
	last, _ := s.last()
	switch {
	case !s.bootstrapped():
		return fmt.Errorf("entry %d precedes the bootstrap snapshot", index)
	case index <= s.snapshot.index || index > last+1:
		return fmt.Errorf("entry %d is outside (%d, %d]", index, s.snapshot.index, last)
	case index <= s.hardState.commit:
		return fmt.Errorf("entry %d overwrites a committed entry", index)
	}
	// Drop the entries from index on. The new entry's term must then lie between that of the entry before it
	// and the current term.
	s.entries = s.entries[:index-s.snapshot.index-1]
	if _, prevTerm := s.last(); term < prevTerm || term > s.hardState.term || term == 0 {
		return fmt.Errorf("entry %d is of term %d, between terms %d and %d", index, term, prevTerm, s.hardState.term)
	}
	e := &raftpb.Entry{Term: &term, Index: &index, Data: data}
	if kind == kindChange {
		e.Type = raftpb.EntryConfChangeV2.Enum()
		if _, _, err := decodeChange(data); err != nil {
			return fmt.Errorf("entry %d: %w", index, err)
		}
	}
	s.entries = append(s.entries, e)
	return nil
}

// Describe returns a one-line description of a saved record. describeData describes the
// caller's payload in an entry or snapshot.
func Describe(record []byte, describeData func([]byte) string) string {
	if len(record) == 0 {
		return "empty record"
	}
	d := decoder{rest: record[1:]}
	var line string
	switch record[0] {
	case kindHardState:
		line = fmt.Sprintf("hard state term=%d", d.uvarint())
		if vote := d.uvarint(); vote == 0 {
			line += " vote=none"
		} else {
			line += " vote=" + formatID(vote)
		}
		line += fmt.Sprintf(" commit=%d", d.uvarint())
	case kindEntry, kindChange:
		line = fmt.Sprintf("entry term=%d index=%d", d.uvarint(), d.uvarint())
		switch {
		case record[0] == kindChange:
			c, _, err := decodeChange(d.rest)
			if err != nil {
				d.failed = true
			} else {
				line += ": " + c.String()
			}
		case len(d.rest) > 0:
			line += ": " + describeData(d.rest)
		}
	case kindIdentity:
		line = fmt.Sprintf("identity version=%d", d.uvarint())
		line += " id=" + formatID(d.uvarint())
	case kindSnapshot:
		line = fmt.Sprintf("snapshot index=%d term=%d", d.uvarint(), d.uvarint())
		line += " " + d.membership().String()
		if len(d.rest) > 0 {
			line += ": " + describeData(d.rest)
		}
	default:
		return fmt.Sprintf("record of unknown kind %d", record[0])
	}
	if d.failed {
		return line + " (malformed)"
	}
	return line
}

// decoder reads uvarints from the front of rest. After the first error, failed is set and every read
// returns 0.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) fail() { d.rest, d.failed = nil, true }

// done reports whether all bytes were decoded without an error.
func (d *decoder) done() bool { return !d.failed && len(d.rest) == 0 }

// uvarint reads a uvarint. One that ends in a needless zero byte is not minimal, and is an error.
func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 || n > 1 && d.rest[n-1] == 0 {
		d.fail()
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

// count reads the length of a list.
func (d *decoder) count(limit uint64) uint64 {
	n := d.uvarint()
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
	v := d.uvarint()
	if v > 1 {
		d.fail()
	}
	return v == 1
}

func (d *decoder) node() NodeID {
	v := d.uvarint()
	if v > math.MaxInt32 {
		d.fail()
		return 0
	}
	return NodeID(v)
}

func (d *decoder) bytes(limit uint64) []byte {
	n := d.uvarint()
	if n > limit || n > uint64(len(d.rest)) {
		d.fail()
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}
