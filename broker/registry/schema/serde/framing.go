package serde

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// This file implements Confluent's wire format, by which a record's key or value names its schema. Either the data has
// a prefix, which is magicID and a four-byte id, or the record has a header. The header holds the same five bytes, or
// magicGUID and a 16-byte GUID.

// A schema id starts with a byte that gives its form.
const (
	magicID   = 0
	magicGUID = 1

	idPrefixBytes   = 1 + 4
	guidPrefixBytes = 1 + len(schema.GUID{})
)

// ErrNoSchema is wrapped by the error for data that names no schema.
var ErrNoSchema = errors.New("no schema id")

// Part is the key or the value of a record.
type Part string

// The parts.
const (
	Key   Part = "key"
	Value Part = "value"
)

// Header returns the name of the record header that can identify the part's schema.
func (p Part) Header() string {
	return "__" + string(p) + "_schema_id"
}

// Subject returns the part's subject under the default strategy, TopicNameStrategy.
func (p Part) Subject(topic string) string {
	return topic + "-" + string(p)
}

// Ref identifies a schema by GUID if ByGUID is set, and by ID otherwise.
type Ref struct {
	ID     schema.ID
	GUID   schema.GUID
	ByGUID bool
}

func (r Ref) String() string {
	if g := r.GUID; r.ByGUID {
		return fmt.Sprintf("GUID %x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
	}
	return fmt.Sprintf("id %d", r.ID)
}

// Split separates a record's key or value into its schema id and its payload, which may share
// memory with data. header is the value of the record's last header named Part.Header, or nil.
// A header takes precedence over a prefix. Null data, as in a tombstone, has no schema.
func Split(data, header []byte) (ref Ref, payload []byte, err error) {
	if data == nil {
		return Ref{}, nil, fmt.Errorf("%w: the data is null", ErrNoSchema)
	}
	if header == nil {
		if !hasID(data) {
			return Ref{}, nil, fmt.Errorf("%w: the data does not start with a zero byte and a four-byte id", ErrNoSchema)
		}
		return readID(data), data[idPrefixBytes:], nil
	}

	// A Protobuf payload begins with message indexes, which select a message type of the schema. If the id is in a
	// header, the indexes follow it there, and have to be put back in front of the data.
	var indexes []byte
	switch {
	case hasID(header):
		ref, indexes = readID(header), header[idPrefixBytes:]
	case len(header) >= guidPrefixBytes && header[0] == magicGUID:
		ref, indexes = Ref{GUID: schema.GUID(header[1:]), ByGUID: true}, header[guidPrefixBytes:]
	default:
		return Ref{}, nil, fmt.Errorf("%w: the schema id header holds neither an id nor a GUID", ErrNoSchema)
	}
	if len(indexes) == 0 {
		return ref, data, nil
	}
	return ref, slices.Concat(indexes, data), nil
}

func hasID(b []byte) bool {
	return len(b) >= idPrefixBytes && b[0] == magicID
}

func readID(b []byte) Ref {
	return Ref{ID: schema.ID(binary.BigEndian.Uint32(b[1:]))}
}

// join is the inverse of Split without a header.
func join(id schema.ID, payload []byte) []byte {
	data := append(make([]byte, 0, idPrefixBytes+len(payload)), magicID)
	data = binary.BigEndian.AppendUint32(data, uint32(id))
	return append(data, payload...)
}
