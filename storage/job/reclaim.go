package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/internal/jobfield"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// At most one Compact, Swap or StopCompaction may be outstanding, and at most one CopyTail or Split. None may be when
// Close is submitted.

// Compact does one step of a compaction pass. Plan starts a pass; nil continues it.
type Compact struct {
	Log  storage.LogID
	Plan *storage.CompactionPlan
}

func (Compact) Queue() QueueKind { return Background }
func (j Compact) String() string {
	if j.Plan == nil {
		return fmt.Sprintf("compact log=%s", j.Log)
	}
	return fmt.Sprintf("compact log=%s limit=%d purge_limit=%d now=%d", j.Log, j.Plan.Limit, j.Plan.PurgeLimit, j.Plan.Now)
}
func (Compact) spec() spec                 { return spec{sets: jobfield.Progress, survives: logErrors} }
func (j Compact) run(h *Holder, r *Result) { r.Progress, r.Err = h.store().Compact(j.Plan) }

// Swap installs a compacted segment. It must follow a Compact whose result has Progress.Swap.
type Swap struct{ Log storage.LogID }

func (Swap) Queue() QueueKind { return Logs }
func (j Swap) String() string { return fmt.Sprintf("swap log=%s", j.Log) }
func (j Swap) spec() spec {
	return spec{log: j.Log, sets: jobfield.View, survives: noSpace | gone, dropsSegments: true}
}
func (Swap) run(h *Holder, r *Result) { r.View, r.Err = h.store().Swap() }

// StopCompaction abandons the current pass and releases the cleaner's memory.
type StopCompaction struct{}

func (StopCompaction) Queue() QueueKind         { return Background }
func (StopCompaction) String() string           { return "stop compaction" }
func (StopCompaction) spec() spec               { return spec{} }
func (StopCompaction) run(h *Holder, r *Result) { r.Err = h.store().StopCompaction() }

// FindExpired finds the offset in a log's first segment below which retention may delete: the
// records there are older than Before, or not needed to keep RetainBytes.
type FindExpired struct {
	Ticket      Ticket
	Log         storage.LogID
	View        storage.View
	Before      record.Timestamp
	RetainBytes int64
}

func (FindExpired) Queue() QueueKind { return Reads }
func (j FindExpired) String() string {
	return fmt.Sprintf("expire log=%s before=%d retain=%d", j.Log, j.Before, j.RetainBytes)
}
func (j FindExpired) spec() spec { return spec{ticket: j.Ticket, sets: jobfield.Next} }
func (j FindExpired) run(_ *Holder, r *Result) {
	r.Next, r.Err = j.View.ExpiredBelow(j.Before, j.RetainBytes)
}

// CopyTail copies about MaxBytes of the retained batches of a partly deleted first segment to a
// new segment. Unless Urgent is set, it does so only if the space freed is worth the copying.
type CopyTail struct {
	Log      storage.LogID
	View     storage.View
	MaxBytes int64
	Urgent   bool
}

func (CopyTail) Queue() QueueKind { return Background }
func (j CopyTail) String() string { return fmt.Sprintf("copy tail log=%s max=%d", j.Log, j.MaxBytes) }
func (CopyTail) spec() spec       { return spec{sets: jobfield.Progress, survives: rewriteErrors | corrupt} }
func (j CopyTail) run(h *Holder, r *Result) {
	r.Progress, r.Err = h.store().CopyTail(j.View, j.MaxBytes, j.Urgent)
}

// Split replaces the segment by the finished copy, which frees the deleted part. It must follow a
// CopyTail whose result has Progress.Swap.
type Split struct{ Log storage.LogID }

func (Split) Queue() QueueKind { return Logs }
func (j Split) String() string { return fmt.Sprintf("split log=%s", j.Log) }
func (j Split) spec() spec {
	// A split takes a checkpoint that removes the split's obsolete files. That checkpoint supersedes any pending
	// one. If it then fails, the files that the superseded checkpoint would have removed are left behind.
	return spec{log: j.Log, sets: jobfield.View, survives: rewriteErrors, dropsSegments: true}
}
func (Split) run(h *Holder, r *Result) { r.View, r.Err = h.store().Split() }
