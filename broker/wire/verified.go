package wire

import (
	"encoding/binary"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// VerifiedLog identifies a log in a value of TagVerified.
type VerifiedLog struct {
	Topic metadata.TopicID
	Index int32
}

// AppendVerified appends a log to a value of TagVerified.
func AppendVerified(b []byte, id VerifiedLog) []byte {
	return binary.BigEndian.AppendUint32(append(b, id.Topic[:]...), uint32(id.Index))
}

// DecodeVerified returns the logs in a value of TagVerified.
func DecodeVerified(b []byte) map[VerifiedLog]bool {
	const size = 16 + 4
	logs := make(map[VerifiedLog]bool, len(b)/size)
	for ; len(b) >= size; b = b[size:] {
		logs[VerifiedLog{Topic: [16]byte(b), Index: int32(binary.BigEndian.Uint32(b[16:]))}] = true
	}
	return logs
}
