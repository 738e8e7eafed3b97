package job

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/internal/jobfield"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// ListBatches finds the boundaries of the batches from which a share fetch acquires records.
type ListBatches struct {
	Ticket Ticket
	View   storage.View
	storage.BatchQuery
}

func (ListBatches) Queue() QueueKind { return Reads }
func (j ListBatches) String() string {
	return fmt.Sprintf("list batches ticket=%d offsets=[%d,%d) limit=%d max=%d", j.Ticket, j.From, j.Until, j.Limit, j.MaxBytes)
}
func (j ListBatches) spec() spec { return spec{ticket: j.Ticket, sets: jobfield.Listed} }
func (j ListBatches) run(_ *Holder, r *Result) {
	list, err := j.View.ListBatches(j.BatchQuery)
	prefetch(list.Region)
	r.Listed, r.Err = &list, err
}

// CopyRecords builds a batch of copies of a log's records, for a dead-letter topic. It handles
// Records in order, at least one, and stops before the batch would exceed MaxBytes. Transaction markers are left
// out, so the batch is nil if the job has handled nothing else.
type CopyRecords struct {
	Ticket      Ticket
	View        storage.View
	Records     []RecordCopy // ascending by offset
	KeyAndValue bool         // otherwise a copy has only the headers
	OmitHeaders bool         // a copy lacks the record's own headers
	Timestamp   record.Timestamp
	MaxBytes    int
	Limit       CopyLimit
}

func (CopyRecords) Queue() QueueKind { return Reads }
func (j CopyRecords) String() string {
	return fmt.Sprintf("copy records ticket=%d from=%d count=%d", j.Ticket, j.Records[0].Offset, len(j.Records))
}
func (j CopyRecords) spec() spec               { return spec{ticket: j.Ticket, sets: jobfield.Copied} }
func (j CopyRecords) run(_ *Holder, r *Result) { r.Batch, r.Copied, r.Err = j.build() }

// CopyLimit handles a copy that is too large even for a batch of its own. The copy is compressed, or if that does not
// suffice, reduced to RecordCopy.Headers. The zero value imposes no limit.
type CopyLimit struct {
	BatchBytes   int    // at least CopyRecords.MaxBytes
	PayloadBytes int    // a larger copy is not compressed
	Compression  string // the topic's compression.type
}

// A RecordCopy names a record to copy, and the headers to append to the record's own. If the log no longer has the
// record, the copy consists of these headers alone.
type RecordCopy struct {
	Offset  record.Offset
	Headers []record.Header
}

// CopiedRecords describes the batch that a CopyRecords job has built.
type CopiedRecords struct {
	Handled      int   // how many of CopyRecords.Records, from the first, were copied or skipped as markers
	Missing      int   // copies of records that the log no longer has
	NullKey      int32 // index of the first copy without a key, or -1
	Oversized    int   // copies that CopyLimit has reduced to their added headers
	PayloadBytes int   // the size of the batch's records without compression
}

const (
	// maxCopyReadBytes ends a CopyRecords job whose records are spread over large batches.
	maxCopyReadBytes = 8 << 20
	// maxRecordOverhead bounds the bytes of a record apart from its key, value and headers, and maxHeaderOverhead
	// those of a header apart from its key and value.
	maxRecordOverhead = 32
	maxHeaderOverhead = 10
)

func (j CopyRecords) build() (record.Batch, *CopiedRecords, error) {
	source := recordReader{view: j.View}
	builder := record.NewBuilder()
	copied := &CopiedRecords{NullKey: -1}
	for _, c := range j.Records {
		if source.readBytes > maxCopyReadBytes && !source.holds(c.Offset) {
			break
		}
		r, found, err := source.find(c.Offset)
		if err != nil {
			return nil, nil, err
		}
		if found && source.batch.Control() {
			copied.Handled++
			continue
		}
		if !j.KeyAndValue {
			r.Key, r.Value = nil, nil
		}
		var headers []record.Header
		for key, value := range r.Headers() {
			if !j.OmitHeaders {
				headers = append(headers, record.Header{Key: string(key), Value: value})
			}
		}
		headers = append(headers, c.Headers...)
		if builder.Count() > 0 && builder.Size()+maxRecordSize(r, headers) > j.MaxBytes {
			break
		}
		if r.Key == nil && copied.NullKey < 0 {
			copied.NullKey = builder.Count()
		}
		if !found {
			copied.Missing++
		}
		builder.Append(j.Timestamp, r.Key, r.Value, headers...)
		copied.Handled++
		copied.PayloadBytes = builder.Size() - record.HeaderSize
		if j.Limit.BatchBytes > 0 && builder.Size() > j.Limit.BatchBytes { // so this is the first copy
			if found {
				if batch := j.Limit.compress(builder, source.batch.Codec()); batch != nil {
					return batch, copied, nil
				}
				copied.Oversized++
			}
			builder = record.NewBuilder().Append(j.Timestamp, nil, nil, c.Headers...)
			copied.NullKey, copied.PayloadBytes = 0, builder.Size()-record.HeaderSize
			break
		}
	}
	if builder.Count() == 0 {
		return nil, copied, nil
	}
	return builder.Build(record.Options{}), copied, nil
}

// compress returns a compressed batch within the limit, or nil. Unless the topic has a codec, it tries that of the
// source, which the application is known to read, and then gzip, which every client does.
func (l CopyLimit) compress(b *record.Builder, source int8) record.Batch {
	if l.Compression == "uncompressed" || b.Size()-record.HeaderSize > l.PayloadBytes {
		return nil
	}
	codecs := slices.Compact([]int8{cmp.Or(source, codec.Gzip), codec.Gzip})
	if id, err := codec.Parse(l.Compression); err == nil {
		codecs = []int8{id}
	}
	for _, id := range codecs {
		if batch, err := b.Compressed(record.Options{}, id, codec.Compress); err == nil && len(batch) <= l.BatchBytes {
			return batch
		}
	}
	return nil
}

func maxRecordSize(r record.Record, headers []record.Header) int {
	size := maxRecordOverhead + len(r.Key) + len(r.Value)
	for _, h := range headers {
		size += maxHeaderOverhead + len(h.Key) + len(h.Value)
	}
	return size
}

// A recordReader looks up records by ascending offset, and decodes each batch once.
type recordReader struct {
	view      storage.View
	batch     record.Batch  // the last one read, or nil
	entries   []codec.Entry // its records from the last offset that was looked up
	readBytes int
}

// holds reports whether offset is in the current batch, so that find needs no read.
func (r *recordReader) holds(offset record.Offset) bool {
	return r.batch != nil && offset < r.batch.NextOffset()
}

// find returns the record at offset, or false if the log does not have it.
func (r *recordReader) find(offset record.Offset) (record.Record, bool, error) {
	if offset < r.view.Start() || offset >= r.view.End() {
		return record.Record{}, false, nil
	}
	if !r.holds(offset) {
		if err := r.read(offset); err != nil {
			return record.Record{}, false, err
		}
	}
	for len(r.entries) > 0 && r.entries[0].Offset < offset {
		r.entries = r.entries[1:]
	}
	if len(r.entries) == 0 || r.entries[0].Offset != offset {
		return record.Record{}, false, nil
	}
	return r.entries[0].Record, true, nil
}

// read reads and decodes the batch that holds offset.
func (r *recordReader) read(offset record.Offset) error {
	batches, err := r.view.ReadBatches(offset, 0)
	if err != nil {
		return err
	}
	if len(batches) == 0 {
		return fmt.Errorf("no batch holds offset %d: %w", offset, storage.ErrGone)
	}
	r.batch, r.entries = batches[0], nil
	r.readBytes += len(r.batch)
	// The batch may have been accepted under other settings, so only the format limits its decompressed size.
	for e, err := range codec.Records(r.batch, math.MaxInt32) {
		if err != nil {
			return fmt.Errorf("batch at offset %d: %w", r.batch.BaseOffset(), err)
		}
		r.entries = append(r.entries, e)
	}
	return nil
}
