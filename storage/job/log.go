package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/internal/jobfield"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Append writes batches to a log. The job owns the batches until its result is delivered.
type Append struct {
	storage.Write
	Fetched        bool // the batches were fetched from the partition's leader
	ReportUnsynced bool // the caller wants an unsynced result; see Result
}

func (Append) Queue() QueueKind { return Logs }
func (j Append) String() string {
	last := j.Batches[len(j.Batches)-1]
	return fmt.Sprintf("append log=%s offsets=[%d,%d)", j.Log, j.Batches[0].BaseOffset(), last.NextOffset())
}
func (j Append) spec() spec { return spec{log: j.Log, sets: jobfield.View, survives: logErrors} }

// bytes returns the size of the batches.
func (j Append) bytes() (n int64) {
	for _, b := range j.Batches {
		n += int64(len(b))
	}
	return n
}

// SaveWatermarks journals high watermarks that no Append has carried. They are synced unless PageCache is set.
type SaveWatermarks struct {
	Watermarks []storage.Watermark
	PageCache  bool
}

func (SaveWatermarks) Queue() QueueKind { return Logs }
func (j SaveWatermarks) String() string {
	return fmt.Sprintf("save watermarks logs=%d", len(j.Watermarks))
}
func (SaveWatermarks) spec() spec { return spec{survives: noSpace} }
func (j SaveWatermarks) run(h *Holder, r *Result) {
	r.Err = h.store().SaveWatermarks(j.Watermarks, j.PageCache)
}

// Truncate removes every batch that extends beyond End. If Replay is not 0, the result also has the
// input for rebuilding producer state, in Snapshot and After. Replay is then the number of data batches
// to return per producer. Collecting them may be slow.
type Truncate struct {
	Log       storage.LogID
	End       record.Offset
	Replay    int
	Committed record.Offset // the high watermark; transactions committed below it are left out of After
}

func (Truncate) Queue() QueueKind { return Logs }
func (j Truncate) String() string {
	return fmt.Sprintf("truncate log=%s end=%d replay=%d", j.Log, j.End, j.Replay)
}
func (j Truncate) spec() spec {
	return spec{log: j.Log, sets: jobfield.View | jobfield.History, survives: logErrors, dropsSegments: true}
}
func (j Truncate) run(h *Holder, r *Result) {
	r.View, r.Err = h.store().Truncate(j.Log, j.End)
	if r.Err == nil && j.Replay > 0 {
		r.Snapshot, r.After, r.Err = h.store().ProducerHistory(j.Log, j.Replay, j.Committed)
	}
}

// SetAside copies the batches of a log from an offset on to storage.SetAsideDir. Result.Bytes is their size.
type SetAside struct {
	Ticket        Ticket
	Log           storage.LogID
	From          record.Offset
	KeepFreeBytes int64
}

func (SetAside) Queue() QueueKind { return Logs }
func (j SetAside) String() string { return fmt.Sprintf("set aside log=%s from=%d", j.Log, j.From) }
func (j SetAside) spec() spec {
	return spec{log: j.Log, sets: jobfield.Bytes, survives: logErrors | gone | unknownLog}
}
func (j SetAside) run(h *Holder, r *Result) {
	r.Bytes, r.Err = h.store().SetAside(j.Log, j.From, j.KeepFreeBytes)
}

// Reset discards the contents of a log, even a corrupt one, and leaves it empty at Start. Snapshot, unless
// it is empty, is the partition snapshot at Start. It is a string so that jobs stay comparable.
type Reset struct {
	Log      storage.LogID
	Start    record.Offset
	Snapshot string
}

func (Reset) Queue() QueueKind { return Logs }
func (j Reset) String() string { return fmt.Sprintf("reset log=%s start=%d", j.Log, j.Start) }
func (j Reset) spec() spec {
	return spec{log: j.Log, sets: jobfield.View, survives: logErrors, dropsSegments: true}
}
func (j Reset) run(h *Holder, r *Result) {
	r.View, r.Err = h.store().ResetWithSnapshot(j.Log, j.Start, append([]byte(nil), j.Snapshot...))
}

// RaiseStart advances the log start offset to Start, which is at most the log end offset, and
// drops the segments wholly below it. Deleted is the partition snapshot at Start, that is, the
// state that the deleted records leave behind.
type RaiseStart struct {
	Log     storage.LogID
	Start   record.Offset
	Deleted []byte
	// EncodeDeletedParts, unless it is nil, returns that snapshot instead when the job runs.
	EncodeDeletedParts func() []storage.Part
}

func (RaiseStart) Queue() QueueKind { return Logs }
func (j RaiseStart) String() string { return fmt.Sprintf("raise log=%s start=%d", j.Log, j.Start) }
func (j RaiseStart) spec() spec {
	return spec{log: j.Log, sets: jobfield.View, survives: logErrors, dropsSegments: true}
}
func (j RaiseStart) addTo(e *storage.Edits) int {
	if j.EncodeDeletedParts != nil {
		return e.RaiseStartInParts(j.Log, j.Start, j.EncodeDeletedParts())
	}
	e.RaiseStart(j.Log, j.Start, j.Deleted)
	return len(j.Deleted)
}

// Delete deletes a log. The next checkpoint removes its files.
type Delete struct{ Log storage.LogID }

func (Delete) Queue() QueueKind { return Logs }
func (j Delete) String() string { return fmt.Sprintf("delete log=%s", j.Log) }
func (j Delete) spec() spec {
	return spec{log: j.Log, sets: jobfield.Deleted, survives: noSpace | unknownLog, dropsSegments: true}
}
func (j Delete) addTo(e *storage.Edits) int {
	e.Delete(j.Log)
	return 0
}

// Roll seals the active segment of a log.
type Roll struct{ Log storage.LogID }

func (Roll) Queue() QueueKind { return Logs }
func (j Roll) String() string { return fmt.Sprintf("roll log=%s", j.Log) }
func (j Roll) spec() spec     { return spec{log: j.Log, sets: jobfield.View, survives: logErrors} }
func (j Roll) addTo(e *storage.Edits) int {
	e.Roll(j.Log)
	return 0
}

// Resume removes the mark that flags a log as salvaged, that is, recovered from a corrupt store
// with possible loss.
type Resume struct{ Log storage.LogID }

func (Resume) Queue() QueueKind { return Logs }
func (j Resume) String() string { return fmt.Sprintf("resume log=%s", j.Log) }
func (j Resume) spec() spec     { return spec{log: j.Log, survives: logErrors} }
func (j Resume) addTo(e *storage.Edits) int {
	e.Resume(j.Log)
	return 0
}

// Flush makes all earlier appends durable.
type Flush struct{}

func (Flush) Queue() QueueKind         { return Logs }
func (Flush) String() string           { return "flush" }
func (Flush) spec() spec               { return spec{} }
func (Flush) run(h *Holder, r *Result) { r.Err = h.store().Flush() }
