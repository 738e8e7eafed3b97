package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/internal/jobfield"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Jobs that move a log between the data directories of a node, by building a copy of it in the target.
// ReadBatches and Export run in the source; CopyIn and Import run in the target.

// ReadBatches reads verified copies of the source's batches, from the one that holds From, up to
// about MaxBytes.
type ReadBatches struct {
	Ticket   Ticket
	View     storage.View
	From     record.Offset
	MaxBytes int64
}

func (ReadBatches) Queue() QueueKind { return Reads }
func (j ReadBatches) String() string {
	return fmt.Sprintf("read batches from=%d max=%d", j.From, j.MaxBytes)
}
func (j ReadBatches) spec() spec { return spec{ticket: j.Ticket, sets: jobfield.Batches} }
func (j ReadBatches) run(_ *Holder, r *Result) {
	r.Batches, r.Err = j.View.ReadBatches(j.From, j.MaxBytes)
}

// CopyIn appends batches, if there are any, to a copy of a log. If Restart is set, it first
// replaces the copy by an empty log at Start.
type CopyIn struct {
	Ticket  Ticket
	Restart bool
	Start   record.Offset
	storage.Write
}

func (CopyIn) Queue() QueueKind { return Logs }
func (j CopyIn) String() string {
	return fmt.Sprintf("copy in log=%s restart=%t start=%d batches=%d", j.Log, j.Restart, j.Start, len(j.Batches))
}
func (j CopyIn) spec() spec { return spec{log: j.Log, survives: logErrors, dropsSegments: j.Restart} }
func (j CopyIn) run(h *Holder, r *Result) {
	if j.Restart {
		_, r.Err = h.store().Reset(j.Log, j.Start)
	}
	if r.Err == nil && len(j.Batches) > 0 {
		r.Err = h.store().Commit([]storage.Write{j.Write})[0].Err
	}
}

// Export returns the state of the source log, after all earlier changes to it.
type Export struct {
	Ticket Ticket
	Log    storage.LogID
}

func (Export) Queue() QueueKind           { return Logs }
func (j Export) String() string           { return fmt.Sprintf("export log=%s", j.Log) }
func (j Export) spec() spec               { return spec{log: j.Log, sets: jobfield.Export} }
func (j Export) run(h *Holder, r *Result) { r.Export, r.Err = h.store().Export(j.Log) }

// Import completes a copy that has all batches, by giving it the exported start offset and
// partition snapshots.
type Import struct {
	Ticket Ticket
	Log    storage.LogID
	From   storage.Export
}

func (Import) Queue() QueueKind { return Logs }
func (j Import) String() string { return fmt.Sprintf("import log=%s", j.Log) }
func (j Import) spec() spec {
	return spec{log: j.Log, sets: jobfield.View, survives: logErrors, dropsSegments: true}
}
func (j Import) run(h *Holder, r *Result) { r.View, r.Err = h.store().Import(j.Log, j.From) }
