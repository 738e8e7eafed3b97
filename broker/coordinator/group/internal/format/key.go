package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
)

// The version at the start of a key identifies the kind of record.
const (
	Offset       = 1 // older brokers write version 0, which has the same format
	ClassicGroup = 2

	ConsumerEpoch       = 3
	ConsumerTopics      = 4 // written by Kafka until 4.1
	ConsumerMember      = 5
	ConsumerTargetEpoch = 6
	ConsumerTarget      = 7
	ConsumerProgress    = 8
	ConsumerRegex       = 16 // the topics that match a regular expression

	// Kafka's version 12, the target epoch, is not used, since that is always the group epoch.
	ShareMember     = 10
	ShareEpoch      = 11
	ShareTarget     = 13
	ShareAssignment = 14
	ShareTopics     = 15

	StreamsEpoch       = 17
	StreamsMember      = 19
	StreamsTargetEpoch = 20
	StreamsTarget      = 21
	StreamsProgress    = 22
	StreamsTopology    = 23
)

var (
	ErrUnknownRecord = errors.New("unknown record type or version")
	ErrMalformed     = errors.New("malformed record")
)

// Key is the key of any record but a committed offset.
type Key struct {
	Kind  uint16
	Group string
	Name  string // a member id or a regular expression, if the kind has one
}

// HasName reports whether a name follows the group id.
func (k Key) HasName() bool {
	switch k.Kind {
	case ConsumerMember, ConsumerTarget, ConsumerProgress, ConsumerRegex,
		ShareMember, ShareTarget, ShareAssignment, StreamsMember, StreamsTarget, StreamsProgress:
		return true
	}
	return false
}

func (k Key) Encode() []byte {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, 6+len(k.Group)+len(k.Name)), k.Kind)
	b = kbin.AppendString(b, k.Group)
	if k.HasName() {
		b = kbin.AppendString(b, k.Name)
	}
	return b
}

func DecodeKey(b []byte) (Key, error) {
	r := kbin.Reader{Src: b}
	k := Key{Kind: r.Uint16()}
	k.Group = r.String()
	if k.HasName() {
		k.Name = r.String()
	}
	if r.Complete() != nil || len(r.Src) > 0 {
		return k, fmt.Errorf("%w: key of version %d", ErrMalformed, k.Kind)
	}
	return k, nil
}

// FitsStringField reports whether each string fits the int16 length of a record's string field.
func FitsStringField(strings ...string) bool {
	for _, s := range strings {
		if len(s) > math.MaxInt16 {
			return false
		}
	}
	return true
}
