package history

// This file encodes the files that store past measurements and cluster events: a header, followed by checksummed
// records.

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

const (
	// fileHeader is the magic and the format version.
	fileHeader = "PAWLHIS\x01"
	// recordHeaderBytes is the length and checksum before each record.
	recordHeaderBytes = 8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func appendRecord(dst, payload []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(payload)))
	dst = binary.BigEndian.AppendUint32(dst, crc32.Checksum(payload, castagnoli))
	return append(dst, payload...)
}

// parseFile returns the records before the first invalid one, and whether that was the
// whole file. A file of another version has no records.
func parseFile(data []byte) (records [][]byte, intact bool) {
	data, ok := bytes.CutPrefix(data, []byte(fileHeader))
	for ok && len(data) >= recordHeaderBytes {
		size := binary.BigEndian.Uint32(data)
		sum := binary.BigEndian.Uint32(data[4:])
		rest := data[recordHeaderBytes:]
		if size == 0 || int64(size) > int64(len(rest)) || crc32.Checksum(rest[:size], castagnoli) != sum {
			break
		}
		records = append(records, rest[:size])
		data = rest[size:]
	}
	return records, ok && len(data) == 0
}

// row summarizes one node's measurements over the time step that begins at row.at, in milliseconds. It has the mean and
// the maximum of each column, that is, of each measured series.
type row struct {
	at        int64
	node      int32
	mean, max [health.Columns]int64
}

// newRow returns a row without measurements.
func newRow(at int64, node int32) row {
	r := row{at: at, node: node}
	for i := range r.mean {
		r.mean[i], r.max[i] = health.Missing, health.Missing
	}
	return r
}

// encode returns the row as varints: the time, the node, and for each column the mean and the maximum. The
// maximum is stored as its distance from the mean, which takes fewer bytes.
func (r *row) encode() []byte {
	b := binary.AppendVarint(nil, r.at)
	b = binary.AppendVarint(b, int64(r.node))
	for i, mean := range r.mean {
		b = binary.AppendVarint(b, mean)
		b = binary.AppendVarint(b, r.max[i]-mean)
	}
	return b
}

// decodeRow is the inverse of encode. It ignores columns that a later release has added, and leaves as
// Missing those that an earlier release did not write.
func decodeRow(b []byte) (r row, ok bool) {
	ok = true
	// next consumes one varint of b, and clears ok if that is truncated or malformed.
	next := func() int64 {
		v, n := binary.Varint(b)
		if n > 0 {
			b = b[n:]
		} else {
			ok = false
		}
		return v
	}
	at := next()
	node := int32(next())
	r = newRow(at, node)
	for i := 0; i < health.Columns && len(b) > 0; i++ {
		r.mean[i] = next()
		r.max[i] = r.mean[i] + next()
	}
	return r, ok
}
