package job

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/internal/jobfield"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Recover opens and recovers the store. It must be the first job. Now is used as the append time
// of segments whose own was not recovered. Salvage selects storage.OpenOrSalvage, which recovers
// what it can from a corrupt store.
type Recover struct {
	Now     record.Timestamp
	Salvage bool
	// ReplaceCorruptQuorum sets the field of that name in storage.Config.
	ReplaceCorruptQuorum bool
}

func (Recover) Queue() QueueKind           { return Logs }
func (Recover) String() string             { return "recover" }
func (Recover) spec() spec                 { return spec{sets: jobfield.Recovered} }
func (j Recover) run(h *Holder, r *Result) { r.Recovered, r.Err = h.open(j) }

// open recovers the store. It rejects a second Recover, because two stores in one directory would
// overwrite each other's files.
func (h *Holder) open(j Recover) (*storage.Recovered, error) {
	if h.store() != nil {
		return nil, errors.New("store is already open")
	}
	open := storage.Open
	if j.Salvage {
		open = storage.OpenOrSalvage
	}
	cfg := h.cfg
	cfg.ReplaceCorruptQuorum = j.ReplaceCorruptQuorum
	st, recovered, err := open(h.fs, cfg)
	if err != nil {
		return nil, err
	}
	st.Stamp(j.Now)
	h.opened.Store(st)
	return &recovered, nil
}

// BeginCheckpoint encodes the current state of the logs for the next checkpoint. Snapshots has
// an element for each log that changed since the last one.
type BeginCheckpoint struct {
	Snapshots []storage.Snapshot
	Options   storage.CheckpointOptions
}

func (BeginCheckpoint) Queue() QueueKind { return Logs }
func (j BeginCheckpoint) String() string { return fmt.Sprintf("checkpoint logs=%d", len(j.Snapshots)) }
func (BeginCheckpoint) spec() spec {
	return spec{sets: jobfield.Bytes | jobfield.Reuse, survives: noSpace}
}
func (j BeginCheckpoint) run(h *Holder, r *Result) {
	h.store().SetCheckpointOptions(j.Options)
	r.Err = h.store().BeginCheckpoint(j.Snapshots)
	r.Bytes, r.Reuse = h.store().CheckpointBytes(), h.store().ReuseStatus()
}

// FinishCheckpoint makes the pending checkpoint durable and recycles the journal before it.
type FinishCheckpoint struct{}

func (FinishCheckpoint) Queue() QueueKind { return Background }
func (FinishCheckpoint) String() string   { return "finish checkpoint" }
func (FinishCheckpoint) spec() spec {
	return spec{sets: jobfield.Bytes | jobfield.Reuse, survives: noSpace}
}
func (FinishCheckpoint) run(h *Holder, r *Result) {
	r.Err = h.store().FinishCheckpoint()
	r.Bytes, r.Reuse = h.store().CheckpointBytes(), h.store().ReuseStatus()
}

// SaveQuorum durably appends records to the quorum journal. If Replace is set, they replace all
// earlier records.
type SaveQuorum struct {
	Records [][]byte
	Replace bool
}

func (SaveQuorum) Queue() QueueKind { return Quorum }
func (j SaveQuorum) String() string {
	return fmt.Sprintf("save quorum records=%d replace=%t", len(j.Records), j.Replace)
}
func (SaveQuorum) spec() spec                 { return spec{survives: noSpace} }
func (j SaveQuorum) run(h *Holder, r *Result) { r.Err = h.store().SaveQuorum(j.Records, j.Replace) }

// Space measures the disk. The result is zero if its size is unknown.
type Space struct {
	ListSetAside bool // also set Result.SetAside, unless that directory is unreadable
	Journal      bool // also set Result.JournalSpace
}

// SetAsideSummary describes the files in storage.SetAsideDir.
type SetAsideSummary struct {
	Files int
	First storage.LogID
}

func (Space) Queue() QueueKind { return Reads }
func (Space) String() string   { return "measure space" }
func (j Space) spec() spec {
	sets := jobfield.Space
	if j.ListSetAside {
		sets |= jobfield.SetAside
	}
	if j.Journal {
		sets |= jobfield.JournalSpace
	}
	return spec{sets: sets}
}
func (j Space) run(h *Holder, r *Result) {
	if j.ListSetAside {
		if files, err := storage.ListSetAside(h.fs); len(files) > 0 {
			r.SetAside = &SetAsideSummary{len(files), files[0].Log}
		} else if err == nil {
			r.SetAside = &SetAsideSummary{}
		}
	}
	r.Space, r.Err = zeroIfUnknown(vfs.SpaceOf(h.fs))
	if j.Journal && r.Err == nil {
		r.JournalSpace, r.Err = zeroIfUnknown(journaldir.Of(h.fs).VolumeSpace())
	}
}

func zeroIfUnknown(space vfs.Space, err error) (vfs.Space, error) {
	if errors.Is(err, errors.ErrUnsupported) {
		return vfs.Space{}, nil
	}
	return space, err
}

// Close writes a checkpoint and the clean-shutdown marker. It must be the last job.
type Close struct{ Snapshots []storage.Snapshot }

func (Close) Queue() QueueKind           { return Logs }
func (j Close) String() string           { return "close" }
func (Close) spec() spec                 { return spec{survives: noSpace} }
func (j Close) run(h *Holder, r *Result) { r.Err = h.store().Close(j.Snapshots) }
