package quorum

import (
	"encoding/binary"
	"fmt"
	"strings"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Message is what one node says to another. It never changes, so it may be
// handed over without a copy; between processes it travels as bytes.
type Message struct {
	From, To NodeID
	quorum   uint64          // the sender's; 0 if it belongs to none
	body     *raftpb.Message // raft's own, or nil
	word     *word           // if there is no body
	// A body comes with the nonce of the sender's session, if it has one, and may come
	// with a summary of its log. See stamp.
	nonce uint64
	log   *logSummary
}

// A word is a message that raft does not know.
type word struct {
	kind byte
	id   uint64 // whom it is about: the sender, or who joins
	// seen is, in a hello, the receiver's id as far as the sender knows; in a
	// response, the id of the node that asked.
	seen     uint64
	voters   []NodeID   // in a hello: whom the sender was configured with; in a query: whom to relay it to
	members  membership // in a found
	address  string     // in a join
	why      reason     // in a refuse
	index    uint64     // in a committed
	term     uint64     // of the entry at index
	chunk    chunk      // in a snapshot chunk or its acknowledgement
	nonce    uint64     // in a query and its response
	response *response
}

const (
	raftMessage = 1 // the quorum, raft's message
	helloWord   = 2 // "I am a controller and not in a quorum", or in which
	foundWord   = 3 // "the quorum is founded, and you are in it"
	joinWord    = 4 // "I want to follow", passed on to the leader
	refuseWord  = 5 // "no"
	commitWord  = 6 // "this entry is committed", to who wants to lead

	chunkWord    = 7 // part of a snapshot; see transfer.go
	chunkAckWord = 8

	queryWord    = 9 // see query.go
	responseWord = 10
)

type reason byte

const (
	refusedTwin   reason = 1
	refusedOther  reason = 2
	refusedFull   reason = 3
	lastReason           = refusedFull
	maxAddress           = 1000
	maxConfigured        = 100
)

// String describes the message, the same in every run.
func (m Message) String() string {
	head := fmt.Sprintf("%d>%d ", m.From, m.To)
	if m.body != nil {
		return head + strings.TrimSpace(raft.DescribeMessage(m.body, nil))
	}
	w := m.word
	switch w.kind {
	case helloWord:
		head += fmt.Sprintf("hello id=%s voters=%v", showID(w.id), w.voters)
		if w.seen != 0 {
			head += " seen=" + showID(w.seen)
		}
		if m.quorum != 0 {
			head += " quorum=" + showID(m.quorum)
		}
		return head
	case foundWord:
		return head + "found " + w.members.String()
	case joinWord:
		return head + fmt.Sprintf("join id=%s address=%q", showID(w.id), w.address)
	case chunkWord:
		return head + fmt.Sprintf("snapshot chunk %v bytes=%d", w.chunk, len(w.chunk.data))
	case chunkAckWord:
		return head + fmt.Sprintf("snapshot ack %v next=%d", w.chunk, w.chunk.next)
	case queryWord:
		return head + fmt.Sprintf("query id=%s relay=%v", showID(w.id), w.voters)
	case responseWord:
		r := w.response
		return head + fmt.Sprintf("response id=%s term=%d applied=%d last=%d/%d", showID(w.id), r.term, r.log.applied.index, r.log.last.term, r.log.last.index)
	}
	if w.kind == commitWord {
		return head + fmt.Sprintf("committed index=%d term=%d", w.index, w.term)
	}
	return head + fmt.Sprintf("reject id=%s reason=%d", showID(w.id), w.why)
}

// Marshal returns the message as bytes, the same in every run.
func (m Message) Marshal() []byte {
	if m.body != nil {
		b := binary.AppendUvarint([]byte{raftMessage}, m.quorum)
		b, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, m.body)
		check(err)
		if m.nonce == 0 {
			return b
		}
		stamp := binary.AppendUvarint(nil, m.nonce)
		if m.log != nil {
			stamp = m.log.appendTo(stamp)
		}
		return appendExtension(b, stamp)
	}
	w := m.word
	b := binary.AppendUvarint([]byte{w.kind}, uint64(m.From))
	b = binary.AppendUvarint(b, uint64(m.To))
	b = binary.AppendUvarint(b, m.quorum)
	b = binary.AppendUvarint(b, w.id)
	switch w.kind {
	case helloWord:
		b = appendNodes(binary.AppendUvarint(b, w.seen), w.voters)
	case queryWord:
		b = appendNodes(binary.AppendUvarint(b, w.nonce), w.voters)
	case responseWord:
		b = w.response.appendTo(appendUvarints(b, w.seen, w.nonce))
	case foundWord:
		b = w.members.appendTo(b)
	case joinWord:
		b = append(binary.AppendUvarint(b, uint64(len(w.address))), w.address...)
	case refuseWord:
		b = append(b, byte(w.why))
	case commitWord:
		b = binary.AppendUvarint(binary.AppendUvarint(b, w.index), w.term)
	case chunkWord, chunkAckWord:
		b = w.chunk.appendTo(b)
	}
	return b
}

func appendNodes(b []byte, nodes []NodeID) []byte {
	b = binary.AppendUvarint(b, uint64(len(nodes)))
	for _, n := range nodes {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func (f *fields) nodes(limit uint64) (nodes []NodeID) {
	for range f.count(limit) {
		nodes = append(nodes, f.node())
	}
	return nodes
}

// extensionField is the protobuf field in which pawl adds data to one of raft's types.
// Raft and older releases skip it as unknown.
const extensionField = 1000

func appendExtension(b, data []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, extensionField, protowire.BytesType), data)
}

// takeExtension removes the unknown fields from m, and returns the extension if it was
// the first of them.
func takeExtension(m proto.Message) (f fields, ok bool) {
	unknown := m.ProtoReflect().GetUnknown()
	m.ProtoReflect().SetUnknown(nil)
	number, kind, n := protowire.ConsumeTag(unknown)
	if n < 0 || number != extensionField || kind != protowire.BytesType {
		return f, false
	}
	f.b, n = protowire.ConsumeBytes(unknown[n:])
	return f, n >= 0
}

// SortOf tells marshalled messages apart by what they are for, without reading them.
func SortOf(b []byte) int {
	switch {
	case len(b) == 0:
		return 0
	case b[0] == raftMessage:
		return int(typeOf(b))
	}
	return -int(b[0])
}

// A Vote is of one node for another, or for itself, in a term. They have raft's ids, so that who has
// lost its disk is another.
type Vote struct {
	Voter, Candidate uint64
	Term             Term
}

// Node returns the voter's node.
func (v Vote) Node() NodeID { return nodeOf(v.Voter) }

// VoteOf is the vote that a marshalled message tells of, if it does: who asks for votes has its own.
func VoteOf(b []byte) (v Vote, ok bool) {
	if len(b) == 0 || b[0] != raftMessage {
		return v, false
	}
	t := typeOf(b)
	if t != raftpb.MsgVote && t != raftpb.MsgVoteResp {
		return v, false
	}
	m, err := UnmarshalMessage(b)
	if err != nil || m.body.GetReject() {
		return v, false
	}
	v = Vote{Voter: m.body.GetFrom(), Candidate: m.body.GetTo(), Term: Term(m.body.GetTerm())}
	if t == raftpb.MsgVote {
		v.Candidate = v.Voter
	}
	return v, true
}

// typeOf is the type of a marshalled message of raft's: its first field, after the quorum.
func typeOf(b []byte) raftpb.MessageType {
	f := fields{b: b[1:]}
	f.next()
	f.next() // the field's number
	return raftpb.MessageType(f.next())
}

// UnmarshalMessage reads a message. Bytes that are none, or say what no node
// says, give an error.
func UnmarshalMessage(b []byte) (Message, error) {
	if len(b) == 0 {
		return Message{}, fmt.Errorf("empty quorum message")
	}
	f := fields{b: b[1:]}
	if b[0] == raftMessage {
		m := Message{quorum: f.next(), body: new(raftpb.Message)}
		if f.bad || m.quorum != 0 && !isRaftID(m.quorum) {
			return Message{}, fmt.Errorf("quorum message of %d bytes has an invalid quorum id", len(b))
		}
		if err := proto.Unmarshal(f.b, m.body); err != nil {
			return Message{}, fmt.Errorf("quorum message: %w", err)
		}
		if err := validBody(m.body); err != nil {
			return Message{}, fmt.Errorf("quorum message of type %v: %w", m.body.GetType(), err)
		}
		if stamp, ok := takeExtension(m.body); ok {
			if m.nonce = stamp.next(); len(stamp.b) > 0 {
				m.log = stamp.logSummary()
			}
			if stamp.bad || len(stamp.b) > 0 || m.nonce == 0 {
				return Message{}, fmt.Errorf("quorum message of type %v has a malformed extension", m.body.GetType())
			}
		}
		m.From, m.To = nodeOf(m.body.GetFrom()), nodeOf(m.body.GetTo())
		return m, nil
	}
	w := &word{kind: b[0]}
	m := Message{From: f.node(), To: f.node(), quorum: f.next(), word: w}
	w.id = f.next()
	switch w.kind {
	case helloWord:
		w.seen, w.voters = f.next(), f.nodes(maxConfigured)
		if w.seen != 0 && (!isRaftID(w.seen) || nodeOf(w.seen) != m.To) {
			f.fail()
		}
	case foundWord:
		w.members = f.membership()
	case joinWord:
		w.address = string(f.bytes(maxAddress))
	case refuseWord:
		w.why = reason(f.next())
		if w.why == 0 || w.why > lastReason {
			f.fail()
		}
	case commitWord:
		w.index, w.term = f.next(), f.next()
	case chunkWord, chunkAckWord:
		w.chunk = f.chunk(w.kind == chunkAckWord)
	case queryWord:
		w.nonce, w.voters = f.next(), f.nodes(maxMembers)
	case responseWord:
		w.seen, w.nonce, w.response = f.next(), f.next(), f.response(w.id)
		if !isRaftID(w.seen) || nodeOf(w.seen) == nodeOf(w.id) {
			f.fail()
		}
	default:
		f.fail()
	}
	sender := w.kind != joinWord && w.kind != refuseWord && w.kind != queryWord && w.kind != responseWord
	if f.bad || len(f.b) > 0 || !isRaftID(w.id) || m.quorum != 0 && !isRaftID(m.quorum) || m.From == m.To || sender && nodeOf(w.id) != m.From {
		return Message{}, fmt.Errorf("quorum message of kind %d and %d bytes is malformed", b[0], len(b))
	}
	return m, nil
}
