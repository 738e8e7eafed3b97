package wire

import (
	"encoding/binary"
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage"
)

// Errors of ShareFetch and ShareAcknowledge (KIP-932).
var (
	// ErrInvalidRecordState means that an acknowledgement names a record that its member does not hold.
	ErrInvalidRecordState = errors.New("invalid record state")
	// ErrShareSessionNotFound means that the member has no share session with this broker.
	ErrShareSessionNotFound = errors.New("share session not found")
	// ErrShareSessionEpoch means that the request's epoch is not the one that its share session expects.
	ErrShareSessionEpoch = errors.New("invalid share session epoch")
	// ErrShareSessionLimit means that the broker has no room for another share session.
	ErrShareSessionLimit = errors.New("share session limit reached")
)

// ShareFetchResponse is a ShareFetch response whose records are file regions. Only Frame.Append encodes them.
type ShareFetchResponse struct {
	kmsg.ShareFetchResponse // the Records of its partitions are unused
	// Regions has the records of each partition, in the order of the response. A region may be empty.
	Regions []storage.Region
}

// appendShareFetch encodes resp without its records, and returns their total size. For each partition's records it adds
// a Hole, a position in f.Bytes at which a file region is to be sent. Versions 1 and 2 have the same encoding.
func (f *Frame) appendShareFetch(resp *ShareFetchResponse) (regionBytes int64) {
	const noTags, compact = 0, true
	regions := resp.Regions
	buf := append(f.Bytes, noTags) // of the header
	buf = kbin.AppendInt32(buf, resp.ThrottleMillis)
	buf = appendError(buf, resp.ErrorCode, resp.ErrorMessage)
	buf = kbin.AppendInt32(buf, resp.AcquisitionLockTimeoutMillis)
	buf = appendLength(buf, len(resp.Topics), compact)
	for i := range resp.Topics {
		t := &resp.Topics[i]
		buf = append(buf, t.TopicID[:]...)
		buf = appendLength(buf, len(t.Partitions), compact)
		for j := range t.Partitions {
			p, region := &t.Partitions[j], regions[0]
			regions = regions[1:]
			buf = kbin.AppendInt32(buf, p.Partition)
			buf = appendError(buf, p.ErrorCode, p.ErrorMessage)
			buf = appendError(buf, p.AcknowledgeErrorCode, p.AcknowledgeErrorMessage)
			buf = kbin.AppendInt32(buf, p.CurrentLeader.LeaderID)
			buf = append(kbin.AppendInt32(buf, p.CurrentLeader.LeaderEpoch), noTags)
			buf = appendLength(buf, int(region.Len), compact)
			if region.Len > 0 {
				f.Holes = append(f.Holes, Hole{len(buf), region})
				regionBytes += region.Len
			}
			buf = appendLength(buf, len(p.AcquiredRecords), compact)
			for k := range p.AcquiredRecords {
				a := &p.AcquiredRecords[k]
				buf = kbin.AppendInt64(buf, a.FirstOffset)
				buf = kbin.AppendInt64(buf, a.LastOffset)
				buf = append(kbin.AppendInt16(buf, a.DeliveryCount), noTags)
			}
			buf = append(buf, noTags)
		}
		buf = append(buf, noTags)
	}
	buf = appendLength(buf, len(resp.NodeEndpoints), compact)
	for i := range resp.NodeEndpoints {
		n := &resp.NodeEndpoints[i]
		buf = kbin.AppendInt32(buf, n.NodeID)
		buf = kbin.AppendCompactString(buf, n.Host)
		buf = kbin.AppendInt32(buf, n.Port)
		buf = append(kbin.AppendCompactNullableString(buf, n.Rack), noTags)
	}
	f.Bytes = append(buf, noTags)
	return regionBytes
}

func appendError(buf []byte, code int16, message *string) []byte {
	return kbin.AppendCompactNullableString(binary.BigEndian.AppendUint16(buf, uint16(code)), message)
}
