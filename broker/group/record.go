package group

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Versions of a key say what the record is of. They are Kafka's, so that its tools read
// the topic.
//
// Source: OffsetCommitKey.json, GroupMetadataKey.json, ConsumerGroup*Key.json.
const (
	offsetKey        = 1 // 0 is the same, of older brokers
	classicKey       = 2
	consumerKeyFirst = 3
	consumerKeyLast  = 8
	regexKey         = 16
)

var (
	errUnknownKey = errors.New("unknown record type or version")
	errMalformed  = errors.New("malformed record")
)

// key is what a record is of.
type key interface {
	// replay makes the shard what the record says. A nil value is a tombstone.
	replay(s *Shard, value []byte) error
}

func decodeKey(b []byte) (key, error) {
	if len(b) < 2 {
		return nil, fmt.Errorf("%w: key of %d bytes", errMalformed, len(b))
	}
	switch v := binary.BigEndian.Uint16(b); {
	case v <= offsetKey:
		return decodeOffsetKey(b)
	case v == classicKey:
		k := kmsg.NewGroupMetadataKey()
		if err := k.ReadFrom(b); err != nil {
			return nil, fmt.Errorf("%w: %w", errMalformed, err)
		}
		return classicOf{k.Group}, nil
	case v >= consumerKeyFirst && v <= consumerKeyLast || v == regexKey:
		return decodeConsumerKey(b)
	default:
		return nil, fmt.Errorf("%w: %d", errUnknownKey, v)
	}
}

// offsetOf is the key of a committed offset.
type offsetOf struct {
	group, topic string
	partition    int32
}

// classicOf is the key of a classic group's metadata.
type classicOf struct{ group string }
