package job

import (
	"errors"
	"fmt"
	"io"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// run reads the records. That the region has disappeared is storage.ErrGone; anything
// else that is wrong with it is a *storage.RegionError, which has a *storage.DamageError if
// the bytes are not what was written: nobody has looked at them since. Markers are left out.
func (j Load) run() (out []codec.Entry, next record.Offset, err error) {
	buf := make([]byte, j.Region.Len)
	if n, err := j.Region.File.ReadAt(buf, j.Region.Pos); n < len(buf) {
		if errors.Is(err, io.EOF) {
			return nil, 0, fmt.Errorf("load %s: %w", j.Region.Log, storage.ErrGone)
		}
		return nil, 0, &storage.RegionError{Region: j.Region, Err: err}
	}
	next = j.From
	for rest := buf; len(rest) > 0; {
		b, after, err := record.Cut(rest)
		if err == nil && !holds(b, next, len(rest) == len(buf)) {
			err = fmt.Errorf("offsets from %d to %d, want %d", b.BaseOffset(), b.NextOffset()-1, next)
		}
		if err == nil {
			out, err = j.records(out, b)
		}
		if err != nil {
			pos := j.Region.Pos + int64(len(buf)-len(rest))
			return nil, 0, &storage.RegionError{Region: j.Region, Err: &storage.DamageError{File: j.Region.File.Name(), Pos: pos, What: err.Error()}}
		}
		next, rest = b.NextOffset(), after
	}
	return out, next, nil
}

// holds says whether an offset is in a batch, and is its first unless others may come before.
// Nothing else protects a batch's offsets.
func holds(b record.Batch, offset record.Offset, within bool) bool {
	if b.Count() == 0 && b.ProducerID() == record.NoProducer && !b.IsGap() {
		return false
	}
	return b.BaseOffset() == offset || within && b.BaseOffset() < offset && offset < b.NextOffset()
}

// records adds a batch's records to out.
func (j Load) records(out []codec.Entry, b record.Batch) ([]codec.Entry, error) {
	if b.Control() {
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
