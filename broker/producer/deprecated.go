package producer

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use BatchOf.
func Of(b record.Batch) Batch { return BatchOf(b) }

// Deprecated: Use MaxCachedBatches.
const Window = MaxCachedBatches

// Deprecated: Use Truncate.
func (s *State) Cut(end record.Offset) { s.Truncate(end) }

// Deprecated: Use StampLastWrites.
func (s *State) Date(now clock.Instant, wall record.Timestamp) (changed bool) {
	return s.StampLastWrites(now, wall)
}

// Deprecated: Use CanTruncate.
func (s *State) Exact(end record.Offset) bool { return s.CanTruncate(end) }

// Deprecated: Use RecordRejection.
func (s *State) Refused(b Batch, now clock.Instant) { s.RecordRejection(b, now) }

// Deprecated: Use SetHighWatermark.
func (s *State) Settled(end record.Offset) { s.SetHighWatermark(end) }
