package record

import (
	"fmt"
	"iter"
	"math"
)

// ErrInvalid means that the records of an intact batch are malformed. The CRC is correct, so the
// producer encoded them wrongly and a retry cannot help. It wraps ErrCorrupt, so test for it first.
var ErrInvalid = fmt.Errorf("%w: invalid records", ErrCorrupt)

// Record is one record of a batch. Its slices share the batch's bytes.
type Record struct {
	Attributes     int8  // unused by the protocol
	OffsetDelta    int32 // relative to the batch's base offset
	HeaderCount    int32
	TimestampDelta int64  // milliseconds, relative to the batch's base timestamp
	Key, Value     []byte // nil when null
	RawHeaders     []byte // HeaderCount headers in wire form, checked
}

// Headers are the record's headers in order; a null value is nil, and a key may
// occur more than once.
//
// Source: KIP-82.
func (r Record) Headers() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		p := r.RawHeaders
		for range r.HeaderCount {
			key, n := decodeField(p)
			value, m := decodeField(p[n:])
			if !yield(key, value) {
				return
			}
			p = p[n+m:]
		}
	}
}

// Walk calls fn for each of the count records in the uncompressed payload. It stops at the first
// error of fn and returns it unwrapped.
//
// It returns ErrInvalid unless payload is exactly count well-formed records with increasing offset
// deltas. It allows the gaps that compaction leaves; Inspect does not.
func Walk(payload []byte, count int32, fn func(Record) error) error {
	if count < 0 {
		return fmt.Errorf("%w: count %d", ErrInvalid, count)
	}
	lastDelta := int32(-1)
	var r Record
	for i := range count {
		rest, problem := decodeRecord(payload, &r)
		if problem != "" {
			return fmt.Errorf("%w: record %d of %d: %s", ErrInvalid, i, count, problem)
		}
		if r.OffsetDelta <= lastDelta {
			return fmt.Errorf("%w: record %d of %d: offset delta %d after %d", ErrInvalid, i, count, r.OffsetDelta, lastDelta)
		}
		if err := fn(r); err != nil {
			return err
		}
		lastDelta = r.OffsetDelta
		payload = rest
	}
	return checkNoTrailingBytes(payload, count)
}

// Inspect validates the records that a producer sent. It returns ErrInvalid unless the uncompressed
// payload is exactly count well-formed records with the offset deltas 0, 1, 2 and so on. base is
// the batch's base timestamp.
func Inspect(payload []byte, count int32, base Timestamp) (Facts, error) {
	facts, _, err := Measure(payload, count, base)
	return facts, err
}

// Measure is Inspect that also returns the sizes of the records.
func Measure(payload []byte, count int32, base Timestamp) (Facts, Sizes, error) {
	if count < 0 {
		return Facts{}, Sizes{}, fmt.Errorf("%w: count %d", ErrInvalid, count)
	}
	facts := Facts{MinTimestamp: math.MaxInt64, MaxTimestamp: NoTimestamp, NullKey: -1}
	sizes := Sizes{PayloadBytes: len(payload)}
	largest := 0
	hasTimestamp := false
	var r Record
	for i := range count {
		rest, problem := decodeRecord(payload, &r)
		if problem != "" {
			return Facts{}, Sizes{}, fmt.Errorf("%w: record %d of %d: %s", ErrInvalid, i, count, problem)
		}
		if r.OffsetDelta != i {
			return Facts{}, Sizes{}, fmt.Errorf("%w: record %d of %d: offset delta %d", ErrInvalid, i, count, r.OffsetDelta)
		}
		if t := base + Timestamp(r.TimestampDelta); t != NoTimestamp {
			hasTimestamp = true
			facts.MinTimestamp = min(facts.MinTimestamp, t)
			facts.MaxTimestamp = max(facts.MaxTimestamp, t)
		}
		if r.Key == nil && facts.NullKey < 0 {
			facts.NullKey = i
		}
		// largest includes the record's length field, and MaxRecordBytes does not.
		if total := len(payload) - len(rest); total > largest {
			size, _ := Varint(payload)
			largest = total
			sizes.MaxRecordBytes = int(size)
		}
		payload = rest
	}
	if !hasTimestamp {
		facts.MinTimestamp = NoTimestamp
	}
	return facts, sizes, checkNoTrailingBytes(payload, count)
}

func checkNoTrailingBytes(payload []byte, count int32) error {
	if len(payload) > 0 {
		return fmt.Errorf("%w: %d bytes after record %d", ErrInvalid, len(payload), count)
	}
	return nil
}

// decodeRecord decodes the record at the start of p into r. problem describes why the record is malformed, and is
// empty if it is valid. This is a hot path, so it calls oneByteUvarint and longUvarint instead of uvarint.
func decodeRecord(p []byte, r *Record) (rest []byte, problem string) {
	u, n := oneByteUvarint(p)
	if n == 0 {
		u, n = longUvarint(p)
	}
	size, n := unzigzag32(u, n)
	if n == 0 || size < 0 || int(size) > len(p)-n {
		return nil, "length is too large or exceeds the remaining bytes"
	}
	p, rest = p[n:n+int(size)], p[n+int(size):]
	if len(p) == 0 {
		return nil, "empty"
	}
	r.Attributes = int8(p[0])
	p = p[1:]
	if u, n = oneByteUvarint(p); n == 0 {
		u, n = longUvarint(p)
	}
	if r.TimestampDelta, n = unzigzag64(u, n); n == 0 {
		return nil, "timestamp delta is truncated or too large"
	}
	p = p[n:]
	if u, n = oneByteUvarint(p); n == 0 {
		u, n = longUvarint(p)
	}
	if r.OffsetDelta, n = unzigzag32(u, n); n == 0 {
		return nil, "offset delta is truncated or too large"
	}
	p = p[n:]
	if r.Key, n = decodeField(p); n == 0 {
		return nil, "key exceeds the record length"
	}
	p = p[n:]
	if r.Value, n = decodeField(p); n == 0 {
		return nil, "value exceeds the record length"
	}
	p = p[n:]
	// The common case: all that is left is a header count of 0.
	if len(p) == 1 && p[0] == 0 {
		r.HeaderCount, r.RawHeaders = 0, nil
		return rest, ""
	}
	if r.HeaderCount, n = Varint(p); n == 0 || r.HeaderCount < 0 {
		return nil, "header count is truncated, negative or too large"
	}
	r.RawHeaders = p[n:]
	return rest, checkHeaders(r.RawHeaders, r.HeaderCount)
}

// checkHeaders describes why p is not exactly count well-formed headers, or returns "".
func checkHeaders(p []byte, count int32) string {
	for range count {
		key, n := decodeField(p)
		if n == 0 || key == nil {
			return "header key is null or exceeds the record length"
		}
		p = p[n:]
		if _, n = decodeField(p); n == 0 {
			return "header value exceeds the record length"
		}
		p = p[n:]
	}
	if len(p) > 0 {
		return "trailing bytes after the last header"
	}
	return ""
}

// decodeField decodes the length-prefixed bytes at the start of p. n is the number of bytes consumed, or
// 0 if the field is malformed. A null field (length -1) is nil; an empty one is not.
func decodeField(p []byte) (f []byte, n int) {
	u, n := oneByteUvarint(p)
	if n == 0 {
		u, n = longUvarint(p)
	}
	size, n := unzigzag32(u, n)
	if n == 0 || size < 0 || int(size) > len(p)-n {
		if n > 0 && size == -1 {
			return nil, n
		}
		return nil, 0
	}
	end := n + int(size)
	return p[n:end:end], end
}
