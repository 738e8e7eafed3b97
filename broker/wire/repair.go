package wire

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Repair is a one-way message between two replicas of a partition, one of which is or may be corrupt.
// Requests and replies are both Repairs, told apart by Kind.
type Repair struct {
	privateAPI
	Node     metadata.NodeID // the sender
	Kind     RepairKind
	ID       uint64 // chosen by the requester, and repeated in the reply
	Log      storage.LogID
	From, To record.Offset // their meaning depends on Kind
	Copy     storage.Copy  // in a RepairCopy: the batches, and the compaction state of their log
}

// RepairKind says what a Repair requests or replies.
type RepairKind int8

// The kinds of Repair.
const (
	// RepairReport tells a leader that its batches at From failed a follower's checks. It has
	// no reply.
	RepairReport RepairKind = iota
	// RepairRead requests the batches of [From, To).
	RepairRead
	// RepairVerify requests the verification of a part of the log, starting at From.
	RepairVerify
	// RepairCopy replies to a RepairRead with a prefix of the requested batches, or with none if the replica
	// lacks them.
	RepairCopy
	// RepairVerified replies to a RepairVerify that the part was intact. From is the offset at which to
	// continue, and To is the log end offset.
	RepairVerified
	// RepairCorrupt replies that the sender's own replica is damaged, so that it cannot serve the request.
	RepairCorrupt
)

// Key implements kmsg.Request.
func (*Repair) Key() int16 { return api.Repair.Int16() }

// ResponseKind implements kmsg.Request. There is no response.
func (*Repair) ResponseKind() kmsg.Response { return nil }

func (*Repair) name() string              { return "Repair" }
func (m *Repair) sender() metadata.NodeID { return m.Node }

// AppendTo implements kmsg.Request.
func (m *Repair) AppendTo(b []byte) []byte {
	b = kbin.AppendInt32(b, int32(m.Node))
	b = kbin.AppendInt8(b, int8(m.Kind))
	b = kbin.AppendInt64(b, int64(m.ID))
	b = kbin.AppendUuid(b, m.Log.Topic)
	b = kbin.AppendInt32(b, m.Log.Partition)
	c := m.Copy.Compaction // three offsets that say how far the sender's log has been compacted
	for _, offset := range [...]record.Offset{m.From, m.To, c.Clean, c.Purged, c.Reach} {
		b = kbin.AppendInt64(b, int64(offset))
	}
	b = kbin.AppendInt32(b, int32(m.Copy.ReachEpoch))
	return kbin.AppendBytes(b, m.Copy.Batches)
}

// ReadFrom implements kmsg.Request. The batches are copied, because a disk job outlives src.
func (m *Repair) ReadFrom(src []byte) error {
	r := kbin.Reader{Src: src}
	m.Node = metadata.NodeID(r.Int32())
	m.Kind = RepairKind(r.Int8())
	m.ID = uint64(r.Int64())
	m.Log = storage.LogID{Topic: r.Uuid(), Partition: r.Int32()}
	c := &m.Copy.Compaction
	for _, offset := range [...]*record.Offset{&m.From, &m.To, &c.Clean, &c.Purged, &c.Reach} {
		*offset = record.Offset(r.Int64())
		if *offset < 0 {
			return fmt.Errorf("offset %d", *offset)
		}
	}
	m.Copy.ReachEpoch = record.LeaderEpoch(r.Int32())
	m.Copy.Batches = nil
	if batches := r.Bytes(); len(batches) > 0 {
		m.Copy.Batches = slices.Clone(batches)
	}
	return r.Complete()
}
