package job

import (
	"errors"
	"fmt"
	"io"

	"github.com/pawlbroker/pawl/internal/jobfield"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// Load decodes the records of a region whose first batch holds From. MaxBytes bounds the
// decompressed size of each batch.
type Load struct {
	Ticket   Ticket
	Region   storage.Region
	From     record.Offset
	MaxBytes int
	Markers  bool // include the records of control batches
}

func (Load) Queue() QueueKind { return Reads }
func (j Load) String() string {
	return fmt.Sprintf("load log=%s from=%d bytes=%d", j.Region.Log, j.From, j.Region.Len)
}
func (j Load) spec() spec {
	return spec{ticket: j.Ticket, sets: jobfield.Records | jobfield.Next | jobfield.TxnBatches}
}
func (j Load) run(_ *Holder, r *Result) { *r = j.load() }

// TxnBatch attributes the loaded records with offsets in [Base, Next) to a transaction.
type TxnBatch struct {
	Base, Next    record.Offset
	ProducerID    record.ProducerID
	ProducerEpoch record.ProducerEpoch
	Control       bool // the batch is a marker
}

// load reads the records. The error is storage.ErrGone if the region has disappeared, and
// otherwise a *storage.RegionError, which wraps a *storage.CorruptionError for corruption.
func (j Load) load() Result {
	buf := make([]byte, j.Region.Len)
	if n, err := j.Region.File.ReadAt(buf, j.Region.Pos); n < len(buf) {
		if errors.Is(err, io.EOF) {
			return Result{Job: j, Err: fmt.Errorf("load %s: %w", j.Region.Log, storage.ErrGone)}
		}
		return Result{Job: j, Err: &storage.RegionError{Region: j.Region, Err: err}}
	}
	res := Result{Job: j, Next: j.From}
	for rest := buf; len(rest) > 0; {
		b, after, err := record.Cut(rest)
		// Only the region's first batch may start before the expected offset.
		isFirst := len(rest) == len(buf)
		if err == nil && !hasExpectedOffset(b, res.Next, isFirst) {
			err = fmt.Errorf("offsets from %d to %d, want %d", b.BaseOffset(), b.NextOffset()-1, res.Next)
		}
		if err == nil {
			res.Records, err = j.appendRecords(res.Records, b)
		}
		if err != nil {
			pos := j.Region.Pos + int64(len(buf)-len(rest))
			damage := &storage.CorruptionError{File: j.Region.File.Name(), Pos: pos, What: err.Error()}
			return Result{Job: j, Err: &storage.RegionError{Region: j.Region, Err: damage}}
		}
		if b.Transactional() {
			res.TxnBatches = append(res.TxnBatches, TxnBatch{b.BaseOffset(), b.NextOffset(), b.ProducerID(), b.ProducerEpoch(), b.Control()})
		}
		res.Next = b.NextOffset()
		rest = after
	}
	return res
}

// hasExpectedOffset reports whether b starts at offset or, if mayStartEarlier is set, contains it. No
// checksum protects a batch's base offset, so this is the only check of it.
func hasExpectedOffset(b record.Batch, offset record.Offset, mayStartEarlier bool) bool {
	// An empty batch without a producer is a gap left by compaction. It stores its end offset under
	// the CRC, and IsGap fails if the base offset no longer agrees with that.
	if b.Count() == 0 && b.ProducerID() == record.NoProducer && !b.IsGap() {
		return false
	}
	return b.BaseOffset() == offset || mayStartEarlier && b.BaseOffset() < offset && offset < b.NextOffset()
}

// appendRecords adds a batch's records to out.
func (j Load) appendRecords(out []codec.Entry, b record.Batch) ([]codec.Entry, error) {
	if b.Control() && !j.Markers {
		return out, nil
	}
	for e, err := range codec.Records(b, j.MaxBytes) {
		if err != nil {
			return nil, err
		}
		out = append(out, e)
	}
	return out, nil
}
