package local

import (
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// StreamRead is a read job for a follower's stream, and then its result.
type StreamRead struct {
	Position   StreamPosition
	MaxBytes   int64
	Compaction storage.Compaction // of the view that is read

	Done   bool
	Region storage.Region
	Err    error
}

// StreamPosition is where a fetch session continues a partition.
type StreamPosition struct {
	Session     int32
	LeaderEpoch record.LeaderEpoch
	Offset      record.Offset
}

// Exceeds reports whether the result is too large for a limit. One above MaxBytes is a single batch, to which no limit applies.
func (r *StreamRead) Exceeds(limitBytes int64) bool {
	return r.Region.Len > limitBytes && r.Region.Len <= r.MaxBytes
}
