package wire

import (
	"encoding/binary"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// DamagedLog identifies a log that has lost acknowledged records.
type DamagedLog struct {
	Topic metadata.TopicID
	Index int32 // the partition
	// Epoch is the partition epoch that the node knew when it found the loss. The replica
	// can rejoin the ISR only in a later epoch, with a new log. A registration needs no epoch,
	// since the node has not replicated anything by then. There a negative one says that the
	// records may return with the node's journal volume, which older controllers ignore.
	Epoch metadata.PartitionEpoch
}

// damagedSize is the encoded size of a DamagedLog: topic id, partition index and epoch.
const damagedSize = 16 + 4 + 4

// EncodeDamaged encodes logs as the value of TagDamaged.
func EncodeDamaged(logs []DamagedLog) []byte {
	b := make([]byte, 0, len(logs)*damagedSize)
	for _, d := range logs {
		b = append(b, d.Topic[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(d.Index))
		b = binary.BigEndian.AppendUint32(b, uint32(d.Epoch))
	}
	return b
}

// DecodeDamaged is the inverse of EncodeDamaged. It reports false if b is malformed.
func DecodeDamaged(b []byte) ([]DamagedLog, bool) {
	if len(b)%damagedSize != 0 {
		return nil, false
	}
	logs := make([]DamagedLog, 0, len(b)/damagedSize)
	for ; len(b) > 0; b = b[damagedSize:] {
		logs = append(logs, DamagedLog{
			Topic: metadata.TopicID(b[:16]),
			Index: int32(binary.BigEndian.Uint32(b[16:])),
			Epoch: metadata.PartitionEpoch(binary.BigEndian.Uint32(b[20:])),
		})
	}
	return logs, true
}
