package consensus

// This file reads the quorum's messages and journal records, as broker/quorum documents them, with none of its code.

import (
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// raftID names a node together with its data directory.
type raftID uint64

func (id raftID) node() metadata.NodeID { return metadata.NodeID(uint32(id) - 1) }

// position is the term and index of an entry.
type position struct{ term, index uint64 }

func (p position) before(other position) bool {
	return p.term < other.term || p.term == other.term && p.index < other.index
}

// uvarints is the unread rest of a message or record. A read beyond its end returns 0.
type uvarints []byte

func (u *uvarints) next() uint64 {
	v, n := binary.Uvarint(*u)
	*u = (*u)[max(n, 0):]
	return v
}

func (u *uvarints) skip(count uint64) {
	for range count {
		u.next()
	}
}

func (u *uvarints) position() position { return position{u.next(), u.next()} }

// kind is the type of one of Raft's messages, or the negated first byte of a control message.
type kind int

const (
	msgAppendResponse    kind = 4
	msgVote              kind = 5
	msgVoteResponse      kind = 6
	msgHeartbeat         kind = 8
	msgHeartbeatResponse kind = 9
	msgQuery             kind = -9
	msgQueryResponse     kind = -10
	msgPledge            kind = -11
	msgReleased          kind = -13
)

// stamp is a process of a node, and a reading of its clock.
type stamp struct {
	nonce uint64
	at    clock.Instant
}

// message has the fields that the rules need. Its kind determines those in use.
type message struct {
	kind     kind
	quorum   uint64
	from, to raftID // of a relayed query or response, its origin and its destination
	term     uint64
	last     position // the end of the sender's log; an acknowledgement has only the index
	rejects  bool
	context  string // identifies the read that a heartbeat confirms

	nonce   uint64 // of a query, also in its response
	voters  []raftID
	vouches bool

	sent, seen  stamp // of a pledge or its release
	lengthNanos uint64
}

func parseMessage(b []byte) (m message) {
	const firstByteOfRaft = 1
	u := uvarints(b[1:])
	if b[0] == firstByteOfRaft {
		m.quorum = u.next()
		m.parseRaft(u)
		return m
	}
	u.skip(2) // the nodes at the ends of the link
	m.kind, m.quorum, m.from = -kind(b[0]), u.next(), raftID(u.next())
	switch m.kind {
	case msgQuery:
		m.nonce = u.next()
	case msgQueryResponse:
		m.to, m.nonce, m.quorum = raftID(u.next()), u.next(), u.next()
		u.skip(1) // the sender's nonce
		m.term = u.next()
		u.skip(1) // whether it leads
		for range u.next() {
			m.voters = append(m.voters, raftID(u.next()))
		}
		u.skip(2) // its applied position
		m.last = u.position()
		u.skip(3 * u.next()) // its history of terms
		m.vouches = u.next() == 1
	case msgPledge, msgReleased:
		m.sent, m.seen = stamp{u.next(), clock.Instant(u.next())}, stamp{u.next(), clock.Instant(u.next())}
		m.lengthNanos = u.next()
		u.skip(1) // the absent voter
		m.term, m.last = u.next(), u.position()
	}
	return m
}

// parseRaft reads a raftpb.Message without copying its entries.
func (m *message) parseRaft(b []byte) {
	var numbers [11]uint64 // by field
	const contextField = 12
	for len(b) > 0 {
		field, wireType, n := protowire.ConsumeTag(b)
		b = b[n:]
		if int(field) < len(numbers) && wireType == protowire.VarintType {
			numbers[field], _ = protowire.ConsumeVarint(b)
		} else if field == contextField {
			m.context, _ = protowire.ConsumeString(b)
		}
		b = b[protowire.ConsumeFieldValue(field, wireType, b):]
	}
	m.kind, m.to, m.from, m.term = kind(numbers[1]), raftID(numbers[2]), raftID(numbers[3]), numbers[4]
	m.last, m.rejects = position{numbers[5], numbers[6]}, numbers[10] != 0
}

// journal is the durable state of a member.
type journal struct {
	id       raftID
	term     uint64
	vote     raftID
	snapshot position
	terms    []uint64 // of the entries after the snapshot
}

func (j *journal) last() position {
	index := j.snapshot.index + uint64(len(j.terms))
	return position{j.termAt(index), index}
}

// termAt returns the term of an entry or of the snapshot, or 0 if the journal has neither at that index.
func (j *journal) termAt(index uint64) uint64 {
	switch {
	case index == j.snapshot.index:
		return j.snapshot.term
	case index < j.snapshot.index, index > j.snapshot.index+uint64(len(j.terms)):
		return 0
	}
	return j.terms[index-j.snapshot.index-1]
}

// add applies a record, and returns its position if it is an entry or a snapshot.
func (j *journal) add(record []byte) (saved position) {
	const hardState, entry, identity, snapshot, change = 1, 2, 4, 5, 6
	switch u := uvarints(record[1:]); record[0] {
	case identity:
		u.skip(1) // the format version
		j.id = raftID(u.next())
	case hardState:
		j.term, j.vote = u.next(), raftID(u.next())
	case snapshot:
		saved.index, saved.term = u.next(), u.next()
		j.snapshot, j.term = saved, saved.term
	case entry, change:
		saved = u.position()
		kept := min(saved.index-j.snapshot.index-1, uint64(len(j.terms)))
		j.terms = append(j.terms[:kept], saved.term)
	}
	return saved
}

// isMajority reports whether a condition holds for a majority of one of the sets of voters.
func isMajority(holds func(metadata.NodeID) bool, sets ...[]raftID) bool {
	return slices.ContainsFunc(sets, func(voters []raftID) bool {
		count := 0
		for _, id := range voters {
			if holds(id.node()) {
				count++
			}
		}
		return 2*count > len(voters)
	})
}
