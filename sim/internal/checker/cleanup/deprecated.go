package cleanup

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file keeps the names that released programs can reach through sim/check.

// Deprecated: Use StoredBatch.
type Stored = StoredBatch

// Deprecated: Use LookupResult.
type Found = LookupResult

// Deprecated: Use BeginPass.
func (l *Log) Compacting(config metadata.TopicConfig) { l.BeginPass(config) }

// Deprecated: Use IsMisplaced.
func (l *Log) Misplaced(b record.Batch) bool { return l.IsMisplaced(b) }

// Deprecated: Use CommittedFrom.
func (l *Log) From(offset record.Offset) []*Record { return l.CommittedFrom(offset) }

// Deprecated: Use HighWatermark.
func (l *Log) End() record.Offset { return l.HighWatermark() }
