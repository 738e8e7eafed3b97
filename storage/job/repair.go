package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/internal/jobfield"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Jobs that repair a damaged range of a log from another replica. Inspect locates the damage, ReadCopy
// reads those offsets on the other replica, and Patch writes them in place. If the segment must be replaced
// instead, Rewrite builds a new one in steps, and SwapRewrite installs it.
//
// At most one Rewrite, SwapRewrite or StopRewrite may be outstanding, and none when Close is submitted.

// Inspect verifies part of a segment to locate corruption. It starts at From, or at the position
// of Near if that is set. Its result has Repair even if it has an error.
type Inspect struct {
	Ticket Ticket
	Log    storage.LogID
	View   storage.View
	From   record.Offset
	Near   *storage.CorruptionError
}

func (Inspect) Queue() QueueKind           { return Reads }
func (j Inspect) String() string           { return fmt.Sprintf("inspect log=%s from=%d", j.Log, j.From) }
func (j Inspect) spec() spec               { return spec{ticket: j.Ticket, sets: jobfield.Repair} }
func (j Inspect) run(_ *Holder, r *Result) { r.Repair, r.Err = j.View.Inspect(j.From, j.Near) }

// ReadCopy reads the intact batches in [From, To), for another replica's repair. Its result has
// Copy even if it has an error.
type ReadCopy struct {
	Ticket   Ticket
	Log      storage.LogID
	View     storage.View
	From, To record.Offset
}

func (ReadCopy) Queue() QueueKind { return Reads }
func (j ReadCopy) String() string {
	return fmt.Sprintf("copy log=%s offsets=[%d,%d)", j.Log, j.From, j.To)
}
func (j ReadCopy) spec() spec               { return spec{ticket: j.Ticket, sets: jobfield.Copy} }
func (j ReadCopy) run(_ *Holder, r *Result) { r.Copy, r.Err = j.View.ReadCopy(j.From, j.To) }

// Patch overwrites the corruption that an Inspect has located with another replica's batches. Damage is
// the Repair of that Inspect's result. If the segment must be replaced instead, the result has
// Repair.Rewrite. If it has neither that nor Repair.CopiedBytes, the batches were unusable.
type Patch struct {
	Log        storage.LogID
	Corruption storage.RepairProgress
	Copy       storage.Copy
}

func (Patch) Queue() QueueKind { return Logs }
func (j Patch) String() string {
	return fmt.Sprintf("patch log=%s from=%d bytes=%d", j.Log, j.Corruption.From, len(j.Copy.Batches))
}
func (j Patch) spec() spec {
	return spec{log: j.Log, sets: jobfield.View | jobfield.Repair, survives: rewriteErrors}
}
func (j Patch) run(h *Holder, r *Result) {
	r.View, r.Repair, r.Err = h.store().Patch(j.Log, j.Corruption, j.Copy)
}

// Rewrite does one step of building a replacement for a corrupt sealed segment. Only the first step has
// View and From, which select the segment. If the result's Repair has a range of offsets, the next step
// must have another replica's batches for it in Copy.
type Rewrite struct {
	Log  storage.LogID
	View storage.View
	From record.Offset
	Copy storage.Copy
}

func (Rewrite) Queue() QueueKind { return Background }
func (j Rewrite) String() string {
	return fmt.Sprintf("rewrite log=%s bytes=%d", j.Log, len(j.Copy.Batches))
}
func (Rewrite) spec() spec { return spec{sets: jobfield.Repair, survives: rewriteErrors} }
func (j Rewrite) run(h *Holder, r *Result) {
	r.Repair, r.Err = h.store().Rewrite(j.View, j.From, j.Copy)
}

// SwapRewrite installs the new segment. It must follow a Rewrite whose result has Repair.Swap.
type SwapRewrite struct{ Log storage.LogID }

func (SwapRewrite) Queue() QueueKind { return Logs }
func (j SwapRewrite) String() string { return fmt.Sprintf("swap rewritten segment log=%s", j.Log) }
func (j SwapRewrite) spec() spec {
	return spec{log: j.Log, sets: jobfield.View, survives: rewriteErrors, dropsSegments: true}
}
func (SwapRewrite) run(h *Holder, r *Result) { r.View, r.Err = h.store().SwapRewrite() }

// StopRewrite abandons the current rewrite.
type StopRewrite struct{}

func (StopRewrite) Queue() QueueKind         { return Background }
func (StopRewrite) String() string           { return "stop rewrite" }
func (StopRewrite) spec() spec               { return spec{} }
func (StopRewrite) run(h *Holder, r *Result) { r.Err = h.store().StopRewrite() }
