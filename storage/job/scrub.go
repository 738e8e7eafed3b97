package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Scrub runs View.Scrub. Its result has Next and Bytes even if it has an error.
type Scrub struct {
	Ticket   Ticket
	Log      storage.LogID
	View     storage.View
	From     record.Offset
	MaxBytes int64
}

func (j Scrub) String() string {
	return fmt.Sprintf("scrub log=%s from=%d max=%d", j.Log, j.From, j.MaxBytes)
}
