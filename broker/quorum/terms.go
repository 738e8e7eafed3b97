package quorum

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Two metadata logs have forked if they have committed different entries at the same index (fork.go). This file has
// what nodes compare to detect that: a log's term history, and the summary that carries it to another node.

// termStart identifies the entries of one term. A majority that was restored from old copies uses terms and
// indexes again, so each leader also writes a term marker: an entry with the random nonce of its process.
// Two logs whose nonces differ in one term have forked.
type termStart struct {
	term       uint64
	firstIndex uint64 // the index of the term's first entry
	nonce      uint64 // from the term marker, or 0 before it
}

// termHistory lists a log's terms, oldest first, like PostgreSQL's timeline history.
// It starts at the log's first term marker, is part of every snapshot, and is never
// changed in place.
type termHistory []termStart

// maxTerms is how many of the latest terms a history keeps.
const maxTerms = 512

// withEntry returns the history of the log with e appended, and whether it differs.
func (h termHistory) withEntry(e *raftpb.Entry) (termHistory, bool) {
	next := termStart{term: e.GetTerm(), firstIndex: e.GetIndex()}
	if e.GetType() == raftpb.EntryConfChangeV2 {
		c, _, err := decodeChange(e.GetData())
		assertNoError(err) // validated when it was received or read
		next.nonce = c.nonce
	}
	// next.nonce is 0 unless e is a term marker.
	sameTerm := len(h) > 0 && h[len(h)-1].term == next.term
	switch {
	// An ordinary entry adds nothing to a term that is listed, and cannot start a history.
	case next.nonce == 0 && (sameTerm || len(h) == 0):
		return h, false
	// A marker replaces its term's element with one that has the nonce, and the same first index.
	case sameTerm:
		next.firstIndex = h[len(h)-1].firstIndex
		h = h[:len(h)-1]
	case len(h) == maxTerms: // a new term displaces the oldest
		h = h[1:]
	}
	return append(slices.Clip(h), next), true
}

// hasMarker reports whether the history ends with the marker of term.
func (h termHistory) hasMarker(term uint64) bool {
	return len(h) > 0 && h[len(h)-1].term == term && h[len(h)-1].nonce != 0
}

// knownFrom returns the index before which the history may have dropped terms.
func (h termHistory) knownFrom() uint64 {
	if len(h) < maxTerms {
		return 0
	}
	return h[0].firstIndex
}

// agrees reports whether two logs may be equal up to and including index, and no
// term has had two leaders in them.
func (h termHistory) agrees(other termHistory, index uint64) bool {
	from := max(h.knownFrom(), other.knownFrom())
	// Walk both histories in the order of their terms.
	for len(h) > 0 || len(other) > 0 {
		var unmatched termStart // a term that one log lacks
		switch {
		case len(other) == 0 || (len(h) > 0 && h[0].term < other[0].term):
			unmatched, h = h[0], h[1:]
		case len(h) == 0 || other[0].term < h[0].term:
			unmatched, other = other[0], other[1:]
		default:
			// Both logs have this term. It must start at the same index, and have the same nonce if both have
			// its marker.
			a, b := h[0], other[0]
			differentLeaders := a.nonce != 0 && b.nonce != 0 && a.nonce != b.nonce
			if a.firstIndex != b.firstIndex || differentLeaders {
				return false
			}
			h, other = h[1:], other[1:]
			continue
		}
		// A term that one log lacks is a difference if it starts within the compared range. Before from, it
		// may just have been dropped from a full history.
		if from <= unmatched.firstIndex && unmatched.firstIndex <= index {
			return false
		}
	}
	return true
}

// appendTo writes the number of terms, and each one's term, first index and nonce,
// as uvarints.
func (h termHistory) appendTo(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(h)))
	for _, t := range h {
		b = appendUvarints(b, t.term, t.firstIndex, t.nonce)
	}
	return b
}

func (d *decoder) termHistory() (h termHistory) {
	var previous termStart
	for range d.count(maxTerms) {
		t := termStart{d.uvarint(), d.uvarint(), d.uvarint()}
		if t.term <= previous.term || t.firstIndex <= previous.firstIndex {
			d.fail()
			return nil
		}
		h = append(h, t)
		previous = t
	}
	return h
}

// termMarker returns the leader's term marker, and whether it is due. The marker has the form of a membership change
// that changes no member. It is due once per term. A sole member
// needs none, as it has no log to compare its own with.
func (r *reconfigurer) termMarker(*Output) (change, bool) {
	due := !r.self.isSoleMember() && !r.self.members.terms.hasMarker(uint64(r.self.leader.Term))
	return change{kind: keepMembers, id: r.self.id, nonce: r.self.nonce}, due
}

// recordTerm adds a committed entry to the term history.
func (n *localNode) recordTerm(e *raftpb.Entry) {
	if terms, changed := n.members.terms.withEntry(e); changed {
		n.members.terms = terms
		n.membershipHistory = append(n.membershipHistory, membershipAt{Index(e.GetIndex()), n.members})
	}
}

// position is the term and index of an entry.
type position struct{ term, index uint64 }

// before is raft's order of logs by their last entries.
func (p position) before(other position) bool {
	return p.term < other.term || (p.term == other.term && p.index < other.index)
}

// logSummary describes a node's durable log to another node.
type logSummary struct {
	applied, last position
	terms         termHistory // up to last
}

func (n *localNode) lastPosition() position {
	term, err := n.store.Term(n.lastIndex())
	assertNoError(err)
	return position{term, n.lastIndex()}
}

// summary describes this node's log. The membership has the term history only up to the applied index, so the
// later entries are added to it.
func (n *localNode) summary() *logSummary {
	s := &logSummary{
		applied: position{uint64(n.appliedTerm), uint64(n.applied)},
		last:    n.lastPosition(),
		terms:   n.members.terms,
	}
	for _, e := range n.unapplied() {
		s.terms, _ = s.terms.withEntry(e)
	}
	return s
}

func (s *logSummary) appendTo(b []byte) []byte {
	return s.terms.appendTo(appendUvarints(b, s.applied.term, s.applied.index, s.last.term, s.last.index))
}

func (d *decoder) logSummary() *logSummary {
	return &logSummary{
		applied: position{term: d.uvarint(), index: d.uvarint()},
		last:    position{term: d.uvarint(), index: d.uvarint()},
		terms:   d.termHistory(),
	}
}
