package vfs

import "fmt"

// A CorruptionError reports corruption: durable bytes differ from what was written. Such bytes are
// never served.
type CorruptionError struct {
	File string // relative to the data directory
	Pos  int64  // bytes from the start of File
	What string
}

func (e *CorruptionError) Error() string { return fmt.Sprintf("%s at %d: %s", e.File, e.Pos, e.What) }
