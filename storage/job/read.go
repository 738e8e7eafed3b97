package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/internal/jobfield"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Read finds the bytes to send for one partition of a fetch.
type Read struct {
	Ticket   Ticket
	View     storage.View
	From     record.Offset
	Limit    record.Offset // exclusive
	MaxBytes int64
	// Consumer is set for a consumer's fetch, as opposed to a follower's; see
	// View.ReadForConsumer. Aborted is set for read_committed, and the result then lists the
	// aborted transactions.
	Consumer bool
	Aborted  *storage.AbortIndex
}

func (Read) Queue() QueueKind { return Reads }
func (j Read) String() string {
	return fmt.Sprintf("read offsets=[%d,%d) max=%d", j.From, j.Limit, j.MaxBytes)
}
func (j Read) spec() spec { return spec{ticket: j.Ticket, sets: jobfield.Region} }
func (j Read) run(_ *Holder, r *Result) {
	if !j.Consumer {
		r.Region, r.Err = j.View.Read(j.From, j.Limit, j.MaxBytes)
		if r.Region.Len > 0 { // a wait for the disk while sending would delay all partitions on a follower's connection
			vfs.Prefetch(r.Region.File, r.Region.Pos, r.Region.Len)
		}
		return
	}
	var aborted storage.AbortIndex
	if j.Aborted != nil {
		aborted = *j.Aborted
	}
	r.Region, r.Aborted, r.Err = j.View.ReadForConsumer(j.From, j.Limit, j.MaxBytes, aborted)
	prefetch(r.Region)
}

// prefetch waits for the disk in the job rather than while the region is sent, because the Pacer derives its pauses
// from the time that the job takes.
func prefetch(r storage.Region) {
	const minBytes = 128 << 10 // a smaller region is not worth two system calls
	if r.Len >= minBytes {
		vfs.Prefetch(r.File, r.Pos, r.Len)
	}
}

// Lookup finds the first record below Limit whose timestamp is at least Timestamp or, if Latest
// is set, the first with the greatest timestamp.
type Lookup struct {
	Ticket    Ticket
	View      storage.View
	Timestamp record.Timestamp
	Latest    bool
	Limit     record.Offset // exclusive
}

func (Lookup) Queue() QueueKind { return Reads }
func (j Lookup) String() string {
	return fmt.Sprintf("lookup timestamp=%d latest=%t limit=%d", j.Timestamp, j.Latest, j.Limit)
}
func (j Lookup) spec() spec { return spec{ticket: j.Ticket, sets: jobfield.Found} }
func (j Lookup) run(_ *Holder, r *Result) {
	if j.Latest {
		r.Found, r.Err = j.View.MaxTimestamp(j.Limit)
	} else {
		r.Found, r.Err = j.View.OffsetForTimestamp(j.Timestamp, j.Limit)
	}
}

// NotFound is the Offset of a Lookup that found nothing.
const NotFound record.Offset = -1

// Scrub looks for corruption by reading about MaxBytes of a log from the device, starting at From, and
// verifying them. Its result has Next and Bytes even if it has an error.
type Scrub struct {
	Ticket   Ticket
	Log      storage.LogID
	View     storage.View
	From     record.Offset
	MaxBytes int64
}

func (Scrub) Queue() QueueKind { return Reads }
func (j Scrub) String() string {
	return fmt.Sprintf("scrub log=%s from=%d max=%d", j.Log, j.From, j.MaxBytes)
}
func (j Scrub) spec() spec               { return spec{ticket: j.Ticket, sets: jobfield.Next | jobfield.Bytes} }
func (j Scrub) run(_ *Holder, r *Result) { r.Next, r.Bytes, r.Err = j.View.Scrub(j.From, j.MaxBytes) }
