package group

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The version at the start of a key identifies the record type. The formats are Kafka's, so
// that its tools can read the topic.
//
// Source: OffsetCommitKey.json, GroupMetadataKey.json, ConsumerGroup*Key.json.
const (
	offsetKeyVersion  = 1 // older brokers write version 0, which has the same format
	classicKeyVersion = 2
	firstConsumerKey  = 3 // the versions from here to lastConsumerKey are records of consumer groups
	lastConsumerKey   = 8
	regexKey          = 16 // the topics that match a regular expression of a consumer group
)

var (
	errUnknownRecord = errors.New("unknown record type or version")
	errMalformed     = errors.New("malformed record")
)

// recordKey is the decoded key of a record.
type recordKey interface {
	// replay applies the key's new value to the shard. A nil value is a tombstone.
	replay(s *Shard, value []byte) error
}

func decodeKey(b []byte) (recordKey, error) {
	if len(b) < 2 {
		return nil, fmt.Errorf("%w: key of %d bytes", errMalformed, len(b))
	}
	version := binary.BigEndian.Uint16(b)
	switch {
	case version <= offsetKeyVersion:
		return decodeOffsetKey(b)
	case version == classicKeyVersion:
		k := kmsg.NewGroupMetadataKey()
		if err := k.ReadFrom(b); err != nil {
			return nil, fmt.Errorf("%w: %w", errMalformed, err)
		}
		return classicKey{k.Group}, nil
	case (version >= firstConsumerKey && version <= lastConsumerKey) || version == regexKey:
		return decodeConsumerKey(b)
	case version >= shareMemberKey && version <= shareTopicsKey:
		return decodeShareKey(b)
	case isStreamsKey(version):
		return decodeStreamsKey(b)
	default:
		return nil, fmt.Errorf("%w: %d", errUnknownRecord, version)
	}
}

// offsetKey is the key of a committed offset.
type offsetKey struct {
	group, topic string
	partition    int32
}

// classicKey is the key of a classic group's metadata.
type classicKey struct{ group string }
