package remotelog

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/storage/record"
)

// Prefix begins the keys of all objects of tiered partitions.
const Prefix = "topics/"

// Partition identifies a partition. It converts to and from storage.LogID.
type Partition struct {
	Topic     [16]byte
	Partition int32
}

// TopicPrefix begins the keys of a topic's objects.
func TopicPrefix(topic [16]byte) string { return Prefix + hex.EncodeToString(topic[:]) + "/" }

// Prefix begins the keys of the partition's objects.
func (p Partition) Prefix() string {
	return TopicPrefix(p.Topic) + strconv.Itoa(int(p.Partition)) + "/"
}

// RangePrefix returns a key prefix with which to list the objects whose end offset (ID.Next) is in [first, last]. It is
// the longest one that all such keys share, and may match other objects too.
func (p Partition) RangePrefix(first, last record.Offset) string {
	a, b := fmt.Sprintf("%020d", first), fmt.Sprintf("%020d", last)
	n := 0
	for n < len(a) && a[n] == b[n] {
		n++
	}
	return p.Prefix() + a[:n]
}

// Key returns the key of an object, topics/TOPIC_ID/PARTITION/NEXT-BASE-LEVEL-GENERATION-EPOCH-NONCE. The end offset,
// NEXT, decides when the object expires, so it comes first and is padded to make the keys sort by it.
func (p Partition) Key(id ID) string {
	return fmt.Sprintf("%s%020d-%d-%d-%d-%d-%016x", p.Prefix(), id.Next, id.Base, id.Level, id.Generation, id.Epoch, id.Nonce)
}

// ParseKey is the inverse of Partition.Key. It reports false for any other key.
func ParseKey(key string) (p Partition, id ID, ok bool) {
	fields := strings.FieldsFunc(strings.TrimPrefix(key, Prefix), func(r rune) bool { return r == '/' || r == '-' })
	if len(fields) != 8 {
		return Partition{}, ID{}, false
	}
	// A field that does not parse, or does not fit its type, fails the comparison at the end.
	number := func(i int) int64 {
		n, _ := strconv.ParseInt(fields[i], 10, 64)
		return n
	}
	topic, _ := hex.DecodeString(fields[0])
	copy(p.Topic[:], topic)
	p.Partition = int32(number(1))
	id = ID{
		Next: record.Offset(number(2)), Base: record.Offset(number(3)), Level: uint8(number(4)),
		Generation: int32(number(5)), Epoch: record.LeaderEpoch(number(6)),
	}
	id.Nonce, _ = strconv.ParseUint(fields[7], 16, 64)
	if !id.valid() || p.Key(id) != key {
		return Partition{}, ID{}, false
	}
	return p, id, true
}
