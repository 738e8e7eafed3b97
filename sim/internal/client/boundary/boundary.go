// Package boundary generates the boundary values of all simulated clients: null, empty and long fields, extreme
// timestamps, sequences that wrap around, exact size limits and unusual names.
package boundary

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strings"

	"github.com/pawlbroker/pawl/storage/record"
)

// Generator replaces some of a client's usual values by boundary values. The zero Generator replaces none, and
// draws nothing from the random streams that it is given.
type Generator struct {
	// Percent is the share of values that are replaced.
	Percent int
	// Cleaned says that the records go to topics with retention or compaction. They keep a key, and are at
	// most a few seconds in the future, so that cleanup can catch up before the run ends.
	Cleaned bool
}

// Enabled reports whether the generator replaces any value.
func (g Generator) Enabled() bool { return g.Percent > 0 }

// Replaces draws whether the next value is a boundary value.
func (g Generator) Replaces(rng *rand.Rand) bool { return g.Enabled() && rng.IntN(100) < g.Percent }

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// Append adds a record to b. It may change the timestamp and the key, and add headers. The value is kept,
// because it may identify the record; see Value.
func (g Generator) Append(b *record.Builder, rng *rand.Rand, timestamp record.Timestamp, key, value []byte, headers ...record.Header) {
	if g.Replaces(rng) {
		timestamp = g.timestamp(rng, timestamp)
	}
	if g.Replaces(rng) {
		key = g.key(rng, key)
	}
	if g.Replaces(rng) {
		headers = drawHeaders(rng)
	}
	b.Append(timestamp, key, value, headers...)
}

// timestamp returns no timestamp, one in the far past or future, or one close to now.
func (g Generator) timestamp(rng *rand.Rand, now record.Timestamp) record.Timestamp {
	const second = 1000
	future := now + 3*second
	if !g.Cleaned && rng.IntN(4) == 0 {
		future = pick(rng, now+math.MaxInt32+1, math.MaxInt64-1)
	}
	wholeSecond := now - now%second // equal for many records
	return pick(rng, record.NoTimestamp, 0, 1, now-math.MaxInt32-2, wholeSecond, wholeSecond, now-1, future)
}

// The keys of transaction markers.
const (
	abortKey  = "\x00\x00\x00\x00"
	commitKey = "\x00\x00\x00\x01"
)

// meaningfulKeys are keys that a broker could take for those of its own records, or for each other.
var meaningfulKeys = []string{
	abortKey, abortKey, commitKey, commitKey, commitKey,
	"\x00\x01\x00\x01g\x00\x03log\x00\x00\x00\x00", // the offset of group g in log-0
	"plumless", "buckeroo", // equal CRC-32
}

// key returns an empty or null key, one of meaningfulKeys, or one that differs from other keys only at its end.
func (g Generator) key(rng *rand.Rand, usual []byte) []byte {
	switch roll := rng.IntN(10); {
	case roll >= 5:
		return []byte(pick(rng, meaningfulKeys...))
	case roll == 0 && !g.Cleaned:
		return nil
	case roll <= 1:
		return []byte{}
	case roll == 2:
		return append(bytes.Clone(usual), 0)
	}
	return append(bytes.Repeat([]byte{0xff}, pick(rng, 62, 63, 255)), usual...)
}

// drawHeaders returns headers with null, empty and long values, and with empty, repeated and non-ASCII keys.
func drawHeaders(rng *rand.Rand) []record.Header {
	const markerHeader = "d" // holds the decision of a transaction marker
	headers := make([]record.Header, pick(rng, 1, 1, 2, 3))
	for i := range headers {
		headers[i] = record.Header{Key: pick(rng, "", "h", markerHeader, "ключ"), Value: pick(rng, nil, []byte{}, []byte{0}, make([]byte, 64))}
	}
	if rng.IntN(16) == 0 {
		headers = append(headers, make([]record.Header, 64)...) // their count needs a second byte
	}
	return headers
}

// Value returns the value of the next record of b: the usual one, null, a very short one, a marker's value or batch
// header, or one whose length is at or just below 64 or 8192, where the varint of a length needs another byte. Only the
// first record of a batch can be long, which keeps batches below MaxBatchBytes.
func (g Generator) Value(b *record.Builder, rng *rand.Rand, usual []byte) []byte {
	if !g.Replaces(rng) {
		return usual
	}
	if rng.IntN(5) == 0 {
		return pick(rng, make([]byte, 6), []byte(record.NewMarker(0, 0, record.Marker{Commit: true}, 0)[:record.HeaderSize]))
	}
	length := pick(rng, -1, 0, 0, 1, 63, 64)
	if b.Count() == 0 && rng.IntN(16) == 0 {
		length = pick(rng, 8191, 8192)
	}
	if length < 0 {
		return nil
	}
	return bytes.Repeat([]byte{byte(rng.Uint32())}, length)
}

// MaxBatchBytes is the max.message.bytes of the topics that get batches from BatchAtLimit.
const MaxBatchBytes = 12_000

// BatchAtLimit returns an uncompressed batch of MaxBatchBytes or one byte more. Its value is all zeros, so
// recompressing it with any codec makes it smaller.
func BatchAtLimit(rng *rand.Rand, timestamp record.Timestamp, key []byte) record.Batch {
	build := func(valueBytes int) record.Batch {
		return record.NewBuilder().Append(timestamp, key, make([]byte, valueBytes)).Build(record.Options{})
	}
	overhead := len(build(MaxBatchBytes)) - MaxBatchBytes
	return build(MaxBatchBytes - overhead + rng.IntN(2))
}

// ByteLimit returns a size limit for a fetch: the usual one, an extreme, or one within a byte of a batch header or
// of batchBytes, the size of some batches that the fetch may return.
func (g Generator) ByteLimit(rng *rand.Rand, usual int32, batchBytes int) int32 {
	if !g.Replaces(rng) {
		return usual
	}
	near := int32(max(batchBytes, record.HeaderSize) + rng.IntN(3) - 1)
	return pick(rng, 0, 1, near, near, near, math.MaxInt32)
}

// WaitMillis returns the longest wait of a fetch: the usual one, or one of the shortest.
func (g Generator) WaitMillis(rng *rand.Rand, usual int32) int32 {
	if !g.Replaces(rng) {
		return usual
	}
	return pick[int32](rng, 0, 1)
}

// LastEpoch is the highest producer epoch. A simulated idempotent producer uses it to signal that its sequences
// start just before they wrap around (see FirstSequence). No broker grants this epoch, but a producer may raise
// its own (KIP-360). It can do so only in partitions that have records, because it must start at sequence 0 in an
// empty one.
const LastEpoch record.ProducerEpoch = math.MaxInt16

// FirstSequence returns the sequence at which a simulated producer starts in a partition.
func FirstSequence(id record.ProducerID, epoch record.ProducerEpoch) record.Sequence {
	if epoch != LastEpoch {
		return 0
	}
	return math.MaxInt32 - record.Sequence(id%8)
}

// MaxMetadataBytes is the default offset.metadata.max.bytes.
const MaxMetadataBytes = 4096

// MetadataSuffix returns the end of an offset commit's metadata. The metadata begins with a token, a number that
// identifies the commit, which takes tokenBytes. The suffix is usually empty, and otherwise starts with a newline.
// It may make the whole as long as MaxMetadataBytes, or one byte longer. It depends only on the token, so that a
// reader can compare all of the metadata.
func (g Generator) MetadataSuffix(token uint64, tokenBytes int) string {
	rng := rand.New(rand.NewPCG(token, 0))
	if !g.Replaces(rng) {
		return ""
	}
	padding := strings.Repeat("m", MaxMetadataBytes-tokenBytes-1)
	return "\n" + pick(rng, "", "\x00", "é😀", padding[:128], padding, padding+"m")
}
