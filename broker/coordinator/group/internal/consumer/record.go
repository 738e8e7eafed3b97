package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
)

// groupEpochValue is a ConsumerGroupMetadataValue: the group epoch, and the hash of the subscribed topics'
// metadata. Kafka 4.1 added the hash, as tagged field 0.
type groupEpochValue struct {
	epoch int32
	hash  int64
}

func (v groupEpochValue) encode() []byte {
	b := kbin.AppendInt32(format.NewValue(), v.epoch)
	if v.hash == 0 {
		return format.EndStruct(b)
	}
	return format.EndStructWithTag0(b, kbin.AppendInt64(nil, v.hash))
}

func decodeGroupEpochValue(b []byte) (v groupEpochValue, err error) {
	err = format.DecodeValue(b, func(r *kbin.Reader) {
		v.epoch = r.Int32()
	}, func(tag uint32, r *kbin.Reader) {
		if tag == 0 {
			v.hash = r.Int64()
		}
	})
	return v, err
}

// encodeMetadata returns a ConsumerGroupMemberMetadataValue.
func (m *member) encodeMetadata() []byte {
	b := format.AppendNullableString(format.NewValue(), m.instance)
	b = format.AppendNullableString(b, m.rack)
	b = format.AppendString(b, m.clientID)
	b = format.AppendString(b, m.clientHost)
	b = format.AppendStrings(b, m.topicNames)
	b = format.AppendString(b, m.regex)
	b = kbin.AppendInt32(b, m.rebalanceTimeoutMillis)
	b = format.AppendNullableString(b, m.assignor)
	if m.classic == nil {
		return format.EndStruct(b)
	}
	// The metadata of a classic member is tagged field 0.
	field := []byte{1} // the nullable struct is present
	field = kbin.AppendInt32(field, m.classic.sessionTimeoutMillis)
	field = format.AppendStructs(field, m.classic.protocols, func(b []byte, p kmsg.JoinGroupRequestProtocol) []byte {
		return kbin.AppendCompactBytes(format.AppendString(b, p.Name), p.Metadata)
	})
	field = format.EndStruct(field)
	return format.EndStructWithTag0(b, field)
}

// decodeMetadata sets m's metadata from a ConsumerGroupMemberMetadataValue.
func (m *member) decodeMetadata(b []byte) error {
	m.classic = nil
	err := format.DecodeValue(b, func(r *kbin.Reader) {
		m.instance = r.CompactNullableString()
		m.rack = r.CompactNullableString()
		m.clientID = r.CompactString()
		m.clientHost = r.CompactString()
		m.topicNames = format.ReadStrings(r)
		m.regex = ""
		if regex := r.CompactNullableString(); regex != nil {
			m.regex = *regex
		}
		m.rebalanceTimeoutMillis = r.Int32()
		m.assignor = r.CompactNullableString()
	}, func(tag uint32, r *kbin.Reader) {
		// Tag 0 is the metadata of a classic member, a nullable struct whose first byte is negative for
		// null.
		if tag != 0 {
			return
		}
		if marker := r.Int8(); marker < 0 {
			return
		}
		m.classic = readClassicMetadata(r)
	})
	m.topicNames = format.SortedUnique(m.topicNames)
	return err
}

func readClassicMetadata(r *kbin.Reader) *classicMetadata {
	c := &classicMetadata{sessionTimeoutMillis: r.Int32()}
	c.protocols = format.ReadStructs(r, func(r *kbin.Reader) kmsg.JoinGroupRequestProtocol {
		return kmsg.JoinGroupRequestProtocol{Name: r.CompactString(), Metadata: slices.Clone(r.CompactBytes())}
	})
	format.SkipTags(r)
	return c
}

// encodeCurrentAssignment returns a ConsumerGroupCurrentMemberAssignmentValue, with the assignment epochs
// of KIP-1251.
func (m *member) encodeCurrentAssignment() []byte {
	b := kbin.AppendInt32(format.NewValue(), m.Epoch)
	b = kbin.AppendInt32(b, m.PreviousEpoch)
	b = append(b, byte(m.State))
	b = m.Assigned.Encode(b)
	b = m.Revoking.Encode(b)
	return format.EndStruct(b)
}

func (m *member) decodeCurrentAssignment(b []byte) error {
	return format.DecodeValue(b, func(r *kbin.Reader) {
		m.Epoch = r.Int32()
		m.PreviousEpoch = r.Int32()
		m.State = reconcile.State(r.Int8())
		m.Assigned = partset.Read(r)
		m.Revoking = partset.Read(r)
	}, nil)
}

// encode returns a ConsumerGroupRegularExpressionValue.
func (resolved *resolvedRegex) encode() []byte {
	b := format.AppendStrings(format.NewValue(), resolved.topics)
	b = kbin.AppendInt64(b, resolved.version)
	b = kbin.AppendInt64(b, resolved.timestamp)
	return format.EndStruct(b)
}

func decodeResolvedRegex(b []byte) (*resolvedRegex, error) {
	var resolved resolvedRegex
	err := format.DecodeValue(b, func(r *kbin.Reader) {
		resolved.topics = format.ReadStrings(r)
		resolved.version = r.Int64()
		resolved.timestamp = r.Int64()
	}, nil)
	resolved.topics = format.SortedUnique(resolved.topics)
	return &resolved, err
}
