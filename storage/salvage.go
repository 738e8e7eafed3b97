package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A Salvage is a plan to rebuild a data directory that no process has open.
type Salvage struct {
	// Cause is what is wrong with the checkpoint or the journal, or nil.
	Cause *CorruptionError
	// Logs are ascending by id.
	Logs []SalvagedLog
	// UnusedLogs are the logs that have files, although they were deleted or never created.
	UnusedLogs []LogID
	// LogsMayBeMissing says that whole logs may be gone without a trace.
	LogsMayBeMissing bool
	// Dir is the directory to which Apply moves the old files that it replaces.
	Dir string
	// Interrupted says that an earlier salvage was committed but did not finish moving its files. Apply
	// then only completes that salvage, and Dir is the only other field that is set.
	Interrupted bool

	fs       vfs.FS
	metadata *salvageMetadata // nil if the plan covers only some logs, and cannot be applied
}

// awaitsJournal reports whether the salvage leaves the journal on its volume; see awaited_journal.go.
func (p *Salvage) awaitsJournal() bool { return p.Dir == awaitedDir }

// SalvagedLog is what remains of one log.
type SalvagedLog struct {
	ID         LogID
	Start, End record.Offset
	// Lost lists the offsets in [Start, End) that have no intact batch, in ascending order.
	Lost []OffsetRange
	// EndUnknown says that records from End on may have existed.
	EndUnknown bool
	// StartUnknown says that the log start offset may have been different. Deleted records
	// may be back, and lost ones may have been deleted.
	StartUnknown bool
	// Corrupt says that a file of the log is corrupt or missing, or that the log is out of service.
	Corrupt bool
	// Accepted says that an operator has accepted these losses in an earlier salvage.
	Accepted bool
	// HasFiles says that the log has a segment on disk.
	HasFiles bool

	metadata *logMetadata
	ranges   []intactRange // the batches that make up the log, ascending by offset
	isPrefix bool          // see SalvageMark.Prefix
}

// OffsetRange is the offsets [From, To).
type OffsetRange struct{ From, To record.Offset }

func (r OffsetRange) String() string { return fmt.Sprintf("%d-%d", r.From, r.To-1) }

// SalvageOptions holds the operator's decisions about a plan.
type SalvageOptions struct {
	// Accept reports whether a log may be served without its lost records, whose offsets
	// are then filled by batches without records (record.Gap). If it is nil, no operator has seen the plan.
	Accept func(*SalvagedLog) bool
	// Report is a text for the operator, which is saved as a file in Salvage.Dir.
	Report string
}

// PlanSalvage reads every log that selected returns true for, or all if it is nil, and changes nothing.
// Only a plan made with a nil selected can be applied.
func PlanSalvage(fsys vfs.FS, cfg Config, selected func(LogID) bool) (*Salvage, error) {
	pending, err := readManifest(fsys)
	if err != nil {
		return nil, err
	}
	if pending != nil {
		return &Salvage{fs: fsys, Dir: pending.dir, Interrupted: true}, nil
	}
	cause, err := findMetadataDamage(fsys)
	if err != nil {
		return nil, err
	}
	return planSalvage(fsys, cfg, cause, selected)
}

// planSalvage reads what is known about each log, and then assembles the selected logs from their segments.
// cause is the result of findMetadataDamage.
func planSalvage(fsys vfs.FS, cfg Config, cause *CorruptionError, selected func(LogID) bool) (*Salvage, error) {
	m, err := readSalvageMetadata(fsys, cfg, cause)
	if err != nil {
		return nil, err
	}
	return m.plan(fsys, cause, selected)
}

func (m *salvageMetadata) plan(fsys vfs.FS, cause *CorruptionError, selected func(LogID) bool) (_ *Salvage, err error) {
	p := &Salvage{fs: fsys, Cause: cause, LogsMayBeMissing: !m.complete || m.hasMissingLogsMark, UnusedLogs: sortedIDs(m.unused)}
	if selected == nil {
		p.metadata = m
	}
	for _, id := range sortedIDs(m.logs) {
		if l := m.logs[id]; !l.deleted && (selected == nil || selected(id)) {
			salvaged, err := mergeLog(fsys, l)
			if err != nil {
				return nil, fmt.Errorf("salvage log %s: %w", id, err)
			}
			p.Logs = append(p.Logs, salvaged)
		}
	}
	p.Dir, err = nextSalvageDir(fsys)
	return p, err
}

// Apply rebuilds the directory. After a crash the directory is either salvaged, or its
// records are as they were; Open completes an interrupted salvage.
func (p *Salvage) Apply(opts SalvageOptions) error {
	if !p.Interrupted {
		assert.That(p.metadata != nil, "storage: salvage of a selection of logs")
		if opts.Accept != nil {
			if err := checkNoJournalReturned(p.fs); err != nil {
				return err
			}
		}
		// Write the new files to a staging directory. Writing the manifest then commits the salvage.
		replaced, err := p.stageFiles(opts)
		if err != nil {
			return err
		}
		if err := checkpoint.Write(p.fs, manifestName, salvageManifest{p.Dir, replaced}.encode()); err != nil {
			return err
		}
	}
	return completeSalvage(p.fs)
}

// OpenOrSalvage is Open, but salvages a directory whose checkpoint or journal is corrupt,
// missing or inconsistent. Logs that may have lost records come back with Corruption.
func OpenOrSalvage(fsys vfs.FS, cfg Config) (*Store, Recovered, error) {
	s, out, openErr := Open(fsys, cfg)
	if !Salvageable(openErr) && !errors.Is(openErr, syscall.EIO) {
		return s, out, openErr
	}
	cause, err := findMetadataDamage(fsys)
	// The checkpoint and the journal are intact, so a salvage would not help.
	if err == nil && cause == nil {
		return nil, out, openErr
	}
	var plan *Salvage
	if err == nil {
		plan, err = planSalvage(fsys, cfg, cause, nil)
	}
	if err == nil && journaldir.Of(fsys).HasMarker() && CheckJournalVolume(fsys) != nil {
		plan.Dir, err = awaitedDir, stopAwaiting(fsys)
	}
	if err == nil {
		assert.Reached("storage: salvaged at the start")
		err = plan.Apply(SalvageOptions{Report: cause.Error() + "\n"})
	}
	if err != nil {
		return nil, out, fmt.Errorf("salvage after %v: %w", openErr, err)
	}
	s, out, err = Open(fsys, cfg)
	out.SalvageCause, out.SalvageDir = cause, plan.Dir
	return s, out, err
}

// Salvageable reports whether an error of Open is corruption that a salvage can remove. That excludes the
// files of the metadata quorum, which a salvage does not touch.
func Salvageable(err error) bool {
	var d *CorruptionError
	return errors.As(err, &d) && !strings.HasPrefix(d.File, quorumDir)
}

// findMetadataDamage returns the corruption that makes Open reject the checkpoint or the journal, if any.
func findMetadataDamage(fsys vfs.FS) (*CorruptionError, error) {
	_, err := replayReadOnly(fsys)
	if errors.Is(err, syscall.EIO) { // only an error that persists counts
		_, err = replayReadOnly(fsys)
	}
	var d *CorruptionError
	var pathErr *fs.PathError
	switch {
	case errors.As(err, &d):
		return d, nil
	case errors.Is(err, syscall.EIO) && errors.As(err, &pathErr) && pathErr.Op == "read":
		// A file that stays unreadable counts as corrupt. It is either a journal file or the checkpoint.
		file := checkpointName
		if i := strings.LastIndex(pathErr.Path, journalDir+"/"); i >= 0 && strings.HasSuffix(pathErr.Path, ".journal") {
			file = pathErr.Path[i:]
		}
		return &CorruptionError{File: file, What: "unreadable: " + pathErr.Err.Error()}, nil
	}
	return nil, err
}
