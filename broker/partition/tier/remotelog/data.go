package remotelog

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/pawlbroker/pawl/storage/record"
)

// A data object holds a range of a tiered partition's log, in this layout:
//
//	header | record batches, grouped in chunks | index | producer state
//
// Its descriptor, an Object, has its offsets and timestamps, and what a reader needs to locate and verify the index.

// Index is the index of a data object.
type Index struct {
	Chunks []Chunk
	// Aborted has the aborted transactions with records in the object, ascending by Marker.
	Aborted []AbortedTxn
	// Epochs has the leader epochs of the batches. The first starts at the object's base offset.
	Epochs []EpochStart
	// Producers locates the producer state at the object's end offset.
	Producers Range
}

// A Chunk is a run of whole batches. It is the unit in which objects are read, verified and cached.
type Chunk struct {
	Range
	Base, Next record.Offset
	// RecordsEnd is the end of the last batch that has records, or Base.
	RecordsEnd   record.Offset
	MaxTimestamp record.Timestamp
}

// A Range is a part of an object with its checksum.
type Range struct {
	Pos, Bytes int64
	CRC        uint32
}

// Verify returns an error unless b is the range's content.
func (r Range) Verify(b []byte) error {
	return verify(fmt.Sprintf("the range at position %d", r.Pos), b, r.Bytes, r.CRC)
}

// AbortedTxn is an aborted transaction, with the offsets of its first batch and its marker. It must stay convertible to
// storage.AbortedTxn.
type AbortedTxn struct {
	Producer      record.ProducerID
	First, Marker record.Offset
}

// EpochStart is a leader epoch and its first offset in an object.
type EpochStart struct {
	Epoch record.LeaderEpoch
	Start record.Offset
}

// ChunkAt returns the chunk that holds an offset of the object.
func (ix *Index) ChunkAt(offset record.Offset) Chunk {
	return ix.Chunks[sort.Search(len(ix.Chunks), func(i int) bool { return ix.Chunks[i].Next > offset })]
}

// EpochOf returns the leader epoch of an offset of the object.
func (ix *Index) EpochOf(offset record.Offset) record.LeaderEpoch {
	return ix.Epochs[sort.Search(len(ix.Epochs), func(i int) bool { return ix.Epochs[i].Start > offset })-1].Epoch
}

// Data is the content of a data object.
type Data struct {
	Batches   []record.Batch // consecutive, and at least one
	Aborted   []AbortedTxn   // in any order
	Producers []byte
	// AppendTime dates the object if no batch has a timestamp.
	AppendTime record.Timestamp
}

// EncodeData returns a data object, as the parts to concatenate, and its descriptor. The parts include the batches
// without a copy. A chunk exceeds chunkBytes only if it has one batch. The caller sets the Generation, Epoch and Nonce
// of id, and EncodeData sets the rest.
func EncodeData(p Partition, id ID, d Data, chunkBytes int64) (Object, [][]byte) {
	first, last := d.Batches[0], d.Batches[len(d.Batches)-1]
	id.Level, id.Base, id.Next = 0, first.BaseOffset(), last.NextOffset()
	o := Object{
		ID: id, FirstEpoch: first.LeaderEpoch(), LastEpoch: last.LeaderEpoch(),
		MaxTimestamp: record.NoTimestamp, Oldest: record.NoTimestamp,
	}
	ix := Index{Aborted: slices.Clone(d.Aborted), Producers: Range{Bytes: int64(len(d.Producers)), CRC: checksum(d.Producers)}}
	slices.SortStableFunc(ix.Aborted, func(a, b AbortedTxn) int { return cmp.Compare(a.Marker, b.Marker) })
	parts := make([][]byte, 1, len(d.Batches)+3) // the first is for the header
	for _, b := range d.Batches {
		ix.add(b, chunkBytes)
		parts = append(parts, b)
		o.Bytes += int64(len(b))
		o.MaxTimestamp = max(o.MaxTimestamp, b.MaxTimestamp())
		if o.Oldest < 0 {
			o.Oldest = b.MaxTimestamp()
		}
	}
	// Retention counts from Newest, so it needs a time even if no batch has a timestamp.
	o.Newest = o.MaxTimestamp
	if o.Newest < 0 {
		o.Oldest, o.Newest = d.AppendTime, d.AppendTime
	}
	index := ix.encode()
	o.IndexBytes, o.IndexCRC = uint32(len(index)), checksum(index)
	parts[0] = encodeHeader(p, o)
	return o, append(parts, index, d.Producers)
}

// add indexes the next batch.
func (ix *Index) add(b record.Batch, chunkBytes int64) {
	base, size := b.BaseOffset(), int64(len(b))
	if n := len(ix.Chunks); n == 0 || ix.Chunks[n-1].Bytes+size > chunkBytes {
		ix.Chunks = append(ix.Chunks, Chunk{Base: base, RecordsEnd: base, MaxTimestamp: record.NoTimestamp})
	}
	c := &ix.Chunks[len(ix.Chunks)-1]
	c.Next = b.NextOffset()
	c.Bytes += size
	c.CRC = crc32.Update(c.CRC, castagnoli, b)
	c.MaxTimestamp = max(c.MaxTimestamp, b.MaxTimestamp())
	if b.Count() > 0 {
		c.RecordsEnd = c.Next
	}
	if n := len(ix.Epochs); n == 0 || ix.Epochs[n-1].Epoch != b.LeaderEpoch() {
		ix.Epochs = append(ix.Epochs, EpochStart{b.LeaderEpoch(), base})
	}
}

// encode leaves out the positions and base offsets, which follow from the other fields.
func (ix *Index) encode() []byte {
	b := kbin.AppendArrayLen(nil, len(ix.Chunks))
	for _, c := range ix.Chunks {
		b = kbin.AppendInt64(b, int64(c.Next))
		b = kbin.AppendInt64(b, int64(c.RecordsEnd))
		b = kbin.AppendInt64(b, int64(c.MaxTimestamp))
		b = kbin.AppendUint32(kbin.AppendUint32(b, uint32(c.Bytes)), c.CRC)
	}
	b = kbin.AppendArrayLen(b, len(ix.Aborted))
	for _, a := range ix.Aborted {
		b = kbin.AppendInt64(b, int64(a.Producer))
		b = kbin.AppendInt64(b, int64(a.First))
		b = kbin.AppendInt64(b, int64(a.Marker))
	}
	b = kbin.AppendArrayLen(b, len(ix.Epochs))
	for _, e := range ix.Epochs {
		b = kbin.AppendInt32(b, int32(e.Epoch))
		b = kbin.AppendInt64(b, int64(e.Start))
	}
	return kbin.AppendUint32(kbin.AppendUint32(b, uint32(ix.Producers.Bytes)), ix.Producers.CRC)
}

// DecodeIndex verifies and decodes the index of the data object o, which is the o.IndexBytes at o.IndexPos.
func DecodeIndex(o Object, b []byte) (*Index, error) {
	if err := verify("the index", b, int64(o.IndexBytes), o.IndexCRC); err != nil {
		return nil, err
	}
	r := kbin.Reader{Src: b}
	ix := readIndex(&r, o)
	if !r.Ok() || len(r.Src) > 0 || !ix.describes(o) {
		return nil, errors.New("the index does not match its descriptor")
	}
	return ix, nil
}

// readIndex is the inverse of Index.encode. Each chunk starts at the offset and position where the previous one ends.
func readIndex(r *kbin.Reader, o Object) *Index {
	ix := &Index{}
	offset := func() record.Offset { return record.Offset(r.Int64()) }
	next, pos := o.Base, HeaderBytes
	for n := r.Uint32(); n > 0 && r.Ok(); n-- {
		c := Chunk{
			Base:         next,
			Next:         offset(),
			RecordsEnd:   offset(),
			MaxTimestamp: record.Timestamp(r.Int64()),
			Range:        Range{Pos: pos, Bytes: int64(r.Uint32()), CRC: r.Uint32()},
		}
		next, pos = c.Next, pos+c.Bytes
		ix.Chunks = append(ix.Chunks, c)
	}
	for n := r.Uint32(); n > 0 && r.Ok(); n-- {
		ix.Aborted = append(ix.Aborted, AbortedTxn{Producer: record.ProducerID(r.Int64()), First: offset(), Marker: offset()})
	}
	for n := r.Uint32(); n > 0 && r.Ok(); n-- {
		ix.Epochs = append(ix.Epochs, EpochStart{Epoch: record.LeaderEpoch(r.Int32()), Start: offset()})
	}
	ix.Producers = Range{Pos: o.IndexPos() + int64(o.IndexBytes), Bytes: int64(r.Uint32()), CRC: r.Uint32()}
	return ix
}

// describes reports whether the index is in order, and covers exactly the offsets and batches of o.
func (ix *Index) describes(o Object) bool {
	next, pos := o.Base, HeaderBytes
	for _, c := range ix.Chunks {
		validOffsets := c.Base < c.Next && c.Base <= c.RecordsEnd && c.RecordsEnd <= c.Next
		if !validOffsets || c.Bytes < record.HeaderSize {
			return false
		}
		next, pos = c.Next, pos+c.Bytes
	}
	for i, a := range ix.Aborted {
		if a.First >= a.Marker || (i > 0 && ix.Aborted[i-1].Marker >= a.Marker) {
			return false
		}
	}
	for i, e := range ix.Epochs {
		if i > 0 && ix.Epochs[i-1].Start >= e.Start {
			return false
		}
	}
	chunksCover := next == o.Next && pos == o.IndexPos()
	epochsCover := len(ix.Epochs) > 0 && ix.Epochs[0].Start == o.Base
	return chunksCover && epochsCover && ix.Producers.Bytes <= maxIndexBytes
}

// DecodeChunk verifies the bytes of a chunk, and returns its batches, which share them.
func DecodeChunk(c Chunk, data []byte) ([]record.Batch, error) {
	batches, err := cutBatches(c, data)
	crc := uint32(0)
	for _, b := range batches {
		crc = extendChecksum(crc, b)
	}
	if err != nil || crc != c.CRC || int64(len(data)) != c.Bytes {
		return nil, cmp.Or(c.Verify(data), err)
	}
	return batches, nil
}

// cutBatches verifies the CRCs and offsets of a chunk's batches.
func cutBatches(c Chunk, data []byte) (batches []record.Batch, err error) {
	next := c.Base
	for rest := data; len(rest) > 0; {
		b, after, err := record.Cut(rest)
		if err != nil {
			return nil, fmt.Errorf("batch at position %d: %w", c.Pos+int64(len(data)-len(rest)), err)
		}
		if b.BaseOffset() != next || b.NextOffset() <= next {
			return nil, fmt.Errorf("a batch has offsets [%d, %d), want them to start at %d", b.BaseOffset(), b.NextOffset(), next)
		}
		batches = append(batches, b)
		next, rest = b.NextOffset(), after
	}
	if next != c.Next {
		return nil, fmt.Errorf("the chunk at position %d ends at offset %d, want %d", c.Pos, next, c.Next)
	}
	return batches, nil
}
