package host

import (
	"log/slog"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use CommitGroup.
type Flight = CommitGroup

// Deprecated: Use NewRecordingWriter.
func NewTape(dir string, node metadata.NodeID, maxBytes int64, log *slog.Logger) (*RecordingWriter, error) {
	return NewRecordingWriter(dir, node, maxBytes, log)
}

// Deprecated: Use DiscardNetwork.
type Nowhere = DiscardNetwork

// Deprecated: Use RecordingWriter.
type Tape = RecordingWriter
