package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Scrub looks for corruption by reading about MaxBytes of a log from the device, starting at From, and
// verifying them. Its result has Next and Bytes even if it has an error.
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
