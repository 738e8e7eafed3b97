package quorum

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/broker/access/secret"
	"github.com/pawlbroker/pawl/internal/assert"
)

// A large snapshot travels in chunks, so that it neither exceeds the frame limit
// nor delays heartbeats. The leader splits the marshalled MsgSnap and keeps one
// chunk in flight; the follower acknowledges each with the offset that it needs
// next. After an election timeout without progress the leader reports a failure
// to raft, which sends the snapshot again. If that is the same snapshot, the
// first acknowledgement skips what the follower already has.

// partialSnapshotTimeouts is how many election timeouts a follower keeps an
// incomplete snapshot without receiving a chunk.
const partialSnapshotTimeouts = 10

// transferID identifies a marshalled MsgSnap.
type transferID struct{ term, index, size, checksum uint64 }

// chunk is the body of a msgChunk or a msgChunkAck.
type chunk struct {
	id         transferID
	offset     uint64
	data       []byte // of a chunk
	nextOffset uint64 // of an acknowledgement: the bytes that the follower has
}

// outgoingSnapshot is the leader's side of a transfer.
type outgoingSnapshot struct {
	to        uint64
	id        transferID
	data      []byte
	offset    uint64 // of the chunk in flight
	idleTicks int
}

// incomingSnapshot is the follower's side. The zero value means none.
type incomingSnapshot struct {
	id        transferID
	data      []byte
	idleTicks int
}

// transfers sends and receives snapshots.
type transfers struct {
	self *localNode

	outgoing []*outgoingSnapshot // at most one per member
	incoming incomingSnapshot
}

// SnapshotBytesSent returns how much of a snapshot in transfer a member has acknowledged, or 0 if there is none.
func (q *Quorum) SnapshotBytesSent(node NodeID) int64 {
	for _, s := range q.transfers.outgoing {
		if nodeOf(s.to) == node {
			return int64(s.offset)
		}
	}
	return 0
}

// sendSnapshot sends a MsgSnap, in place of any transfer to the same member. It goes as one message if it is
// small.
func (t *transfers) sendSnapshot(m Message, out *Output) {
	to, snapshot := m.raftMessage.GetTo(), m.raftMessage.GetSnapshot()
	t.outgoing = slices.DeleteFunc(t.outgoing, func(s *outgoingSnapshot) bool { return s.to == to })
	chunkBytes := t.self.cfg.SnapshotChunkBytes
	if chunkBytes == 0 || len(snapshot.GetData()) <= chunkBytes {
		// Tell raft at once that it has arrived. If it is lost, the follower rejects the next append and gets
		// another.
		t.self.raft.ReportSnapshot(to, raft.SnapshotFinish)
		out.Messages = append(out.Messages, m)
		return
	}
	s := &outgoingSnapshot{to: to, data: m.Marshal()}
	s.id = transferID{
		term:     m.raftMessage.GetTerm(),
		index:    snapshot.GetMetadata().GetIndex(),
		size:     uint64(len(s.data)),
		checksum: uint64(crc32.ChecksumIEEE(s.data)),
	}
	t.outgoing = append(t.outgoing, s)
	t.sendChunk(s, out)
}

func (t *transfers) sendChunk(s *outgoingSnapshot, out *Output) {
	end := min(s.offset+uint64(t.self.cfg.SnapshotChunkBytes), s.id.size)
	// NextBoundary extends the chunk so that it does not split a credential. A node can record its messages
	// for debugging, and that recording redacts the credentials in each chunk separately.
	data := s.data[s.offset:secret.NextBoundary(s.data, int(end))]
	next := chunk{id: s.id, offset: s.offset, data: data}
	t.self.sendControl(nodeOf(s.to), &controlMessage{kind: msgChunk, id: t.self.id, chunk: next}, out)
}

// handleChunk stores and acknowledges a chunk. After the last it returns the whole MsgSnap.
func (t *transfers) handleChunk(m Message, out *Output) (Message, bool) {
	c := m.control.chunk
	in := &t.incoming
	// Accept chunks only from the current leader, in its term.
	if st := t.self.raft.BasicStatus(); st.Lead != m.control.id || st.GetTerm() != c.id.term {
		return Message{}, false
	}
	if c.id != in.id {
		if c.id.term == in.id.term && c.id.index < in.id.index {
			return Message{}, false // a late chunk of an older snapshot
		}
		*in = incomingSnapshot{id: c.id}
	}
	in.idleTicks = 0
	// A chunk at any other offset is not stored, but its acknowledgement tells the leader where to continue.
	if c.offset == uint64(len(in.data)) {
		in.data = append(in.data, c.data...)
	}
	data := in.data
	ack := chunk{id: c.id, offset: c.offset, nextOffset: uint64(len(data))}
	t.self.sendControl(m.From, &controlMessage{kind: msgChunkAck, id: t.self.id, chunk: ack}, out)
	if uint64(len(data)) < c.id.size {
		return Message{}, false
	}
	*in = incomingSnapshot{}
	// A snapshot that is corrupt, or is not the sender's MsgSnap, is dropped like a lost message.
	if uint64(crc32.ChecksumIEEE(data)) != c.id.checksum {
		return Message{}, false
	}
	whole, err := UnmarshalMessage(data)
	if err != nil || whole.raftMessage.GetType() != raftpb.MsgSnap || whole.raftMessage.GetFrom() != m.control.id {
		return Message{}, false
	}
	assert.Reached("quorum: snapshot received in chunks")
	return whole, true
}

// handleChunkAck continues a transfer at the offset that the follower needs, or finishes it. It ignores an
// acknowledgement that is not for the chunk in flight.
func (t *transfers) handleChunkAck(c *controlMessage, out *Output) {
	ack := c.chunk
	i := slices.IndexFunc(t.outgoing, func(s *outgoingSnapshot) bool { return s.to == c.id && s.id == ack.id && s.offset == ack.offset })
	if i < 0 {
		return
	}
	s := t.outgoing[i]
	s.offset = ack.nextOffset
	s.idleTicks = 0
	if s.offset < s.id.size {
		t.sendChunk(s, out)
		return
	}
	t.outgoing = slices.Delete(t.outgoing, i, i+1)
	t.self.raft.ReportSnapshot(s.to, raft.SnapshotFinish)
}

// tick abandons stalled transfers.
func (t *transfers) tick() {
	t.incoming.idleTicks++
	if t.incoming.idleTicks > partialSnapshotTimeouts*t.self.cfg.ElectionTicks {
		t.incoming = incomingSnapshot{}
	}
	t.outgoing = slices.DeleteFunc(t.outgoing, func(s *outgoingSnapshot) bool {
		s.idleTicks++
		if s.idleTicks <= t.self.cfg.ElectionTicks {
			return false
		}
		t.self.raft.ReportSnapshot(s.to, raft.SnapshotFailure)
		return true
	})
}

func (c chunk) String() string {
	return fmt.Sprintf("term=%d index=%d size=%d offset=%d", c.id.term, c.id.index, c.id.size, c.offset)
}

func (c chunk) appendTo(b []byte) []byte {
	for _, v := range [...]uint64{c.id.term, c.id.index, c.id.size, c.id.checksum, c.offset, c.nextOffset, uint64(len(c.data))} {
		b = binary.AppendUvarint(b, v)
	}
	return append(b, c.data...)
}

// chunk decodes a chunk. It copies the data, since messages outlive their frames.
func (d *decoder) chunk(ack bool) chunk {
	id := transferID{term: d.uvarint(), index: d.uvarint(), size: d.uvarint(), checksum: d.uvarint()}
	c := chunk{id: id, offset: d.uvarint(), nextOffset: d.uvarint()}
	if c.id.size > math.MaxInt32 || c.offset >= c.id.size || c.nextOffset > c.id.size {
		d.fail()
	}
	c.data = slices.Clone(d.bytes(c.id.size - c.offset))
	// A chunk must have data, and an acknowledgement must have none.
	if ack != (len(c.data) == 0) {
		d.fail()
	}
	return c
}
