package wire

import (
	"encoding/binary"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// CorruptLog identifies a log that has lost acknowledged records.
type CorruptLog struct {
	Topic metadata.TopicID
	Index int32 // the partition
	// Epoch is the partition epoch that the node knew when it found the loss. The replica
	// can rejoin the ISR only in a later epoch, with a new log. A registration needs no epoch,
	// since the node has not replicated anything by then. There a negative one says that the
	// records may return with the node's journal volume, which older controllers ignore.
	Epoch metadata.PartitionEpoch
}

// corruptLogSize is the encoded size of a CorruptLog: topic id, partition index and epoch.
const corruptLogSize = 16 + 4 + 4

// EncodeCorrupt encodes logs as the value of TagCorrupt.
func EncodeCorrupt(logs []CorruptLog) []byte {
	b := make([]byte, 0, len(logs)*corruptLogSize)
	for _, d := range logs {
		b = append(b, d.Topic[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(d.Index))
		b = binary.BigEndian.AppendUint32(b, uint32(d.Epoch))
	}
	return b
}

// DecodeCorrupt is the inverse of EncodeCorrupt. It reports false if b is malformed.
func DecodeCorrupt(b []byte) ([]CorruptLog, bool) {
	if len(b)%corruptLogSize != 0 {
		return nil, false
	}
	logs := make([]CorruptLog, 0, len(b)/corruptLogSize)
	for ; len(b) > 0; b = b[corruptLogSize:] {
		logs = append(logs, CorruptLog{
			Topic: metadata.TopicID(b[:16]),
			Index: int32(binary.BigEndian.Uint32(b[16:])),
			Epoch: metadata.PartitionEpoch(binary.BigEndian.Uint32(b[20:])),
		})
	}
	return logs, true
}
