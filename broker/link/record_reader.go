package link

import (
	"github.com/pawlbroker/pawl/broker/kclient/aborted"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// These limit the memory for one batch. A reader ends early within a batch that has more records.
const (
	maxDecompressedBytes = 256 << 20
	maxDecodedRecords    = 1 << 17
)

// recordReader reads the committed records of a fetched partition in order. It decodes one batch at a time.
type recordReader struct {
	batches []record.Batch // those after current
	filter  *aborted.Filter
	current record.Batch
	end     record.Offset // of the decoded part of current
	skipped bool          // current is a marker, or is aborted
	records []codec.Entry // the unread ones of current
	err     error         // why the batches end early
}

func newRecordReader(p *logcopy.Fetched) *recordReader {
	r := &recordReader{filter: aborted.NewFilter(p.AbortedTransactions)}
	for b, err := range logcopy.Batches(p) {
		if r.err = err; err == nil {
			r.batches = append(r.batches, b)
		}
	}
	return r
}

// read returns the record at an offset, or nil, and the next offset that may have one. If the response does not reach
// that far, next equals offset.
func (r *recordReader) read(offset record.Offset) (entry *codec.Entry, next record.Offset) {
	for r.current == nil || r.end <= offset {
		if !r.nextBatch(offset) {
			return nil, offset
		}
	}
	for len(r.records) > 0 && r.records[0].Offset < offset {
		r.records = r.records[1:]
	}
	switch {
	case len(r.records) == 0:
		return nil, r.end
	case r.records[0].Offset > offset:
		return nil, r.records[0].Offset
	}
	return &r.records[0], offset + 1
}

func (r *recordReader) nextBatch(from record.Offset) bool {
	if len(r.batches) == 0 {
		return false
	}
	r.current, r.batches, r.records = r.batches[0], r.batches[1:], nil
	r.end = r.current.NextOffset()
	if r.skipped = r.filter.ShouldSkip(r.current); r.skipped || r.current.Count() == 0 {
		return true
	}
	for entry, err := range codec.Records(r.current, maxDecompressedBytes) {
		if err != nil {
			r.current, r.batches, r.err = nil, nil, err
			return false
		}
		if len(r.records) == maxDecodedRecords {
			r.end, r.batches, r.err = entry.Offset, nil, nil
			break
		}
		if entry.Offset >= from {
			r.records = append(r.records, entry)
		}
	}
	return true
}

// isUncommitted reports whether the offset that was read last has a marker or an aborted record.
func (r *recordReader) isUncommitted(offset record.Offset) bool {
	return r.skipped && r.current.BaseOffset() <= offset
}

// failure returns nil if the reader has merely reached the end of its response.
func (r *recordReader) failure(side string, offset record.Offset) error {
	if r.err == nil {
		return nil
	}
	return retriablef("%s: offset %d: %w", side, offset, r.err)
}
