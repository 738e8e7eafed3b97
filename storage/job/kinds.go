package job

import (
	"errors"

	"github.com/pawlbroker/pawl/storage"
)

// Each kind of job declares two things here. Lane is its I/O queue. nonFatalErrors is the set of errors
// after which the store is still usable; every other error is fatal (see Result.Fatal). Errors in
// the lane Reads are never fatal.

func (Recover) Lane() Lane { return Logs }

func (Append) Lane() Lane               { return Logs }
func (Append) nonFatalErrors() errorSet { return logErrors }

func (Truncate) Lane() Lane               { return Logs }
func (Truncate) nonFatalErrors() errorSet { return logErrors }

func (Reset) Lane() Lane               { return Logs }
func (Reset) nonFatalErrors() errorSet { return logErrors }

func (RaiseStart) Lane() Lane               { return Logs }
func (RaiseStart) nonFatalErrors() errorSet { return logErrors }

func (Roll) Lane() Lane               { return Logs }
func (Roll) nonFatalErrors() errorSet { return logErrors }

func (Resume) Lane() Lane               { return Logs }
func (Resume) nonFatalErrors() errorSet { return logErrors }

func (Delete) Lane() Lane               { return Logs }
func (Delete) nonFatalErrors() errorSet { return noSpace | unknownLog }

func (Flush) Lane() Lane { return Logs }

func (Upgrade) Lane() Lane { return Logs }

func (BeginCheckpoint) Lane() Lane               { return Logs }
func (BeginCheckpoint) nonFatalErrors() errorSet { return noSpace }

func (FinishCheckpoint) Lane() Lane               { return Background }
func (FinishCheckpoint) nonFatalErrors() errorSet { return noSpace }

func (Close) Lane() Lane               { return Logs }
func (Close) nonFatalErrors() errorSet { return noSpace }

func (SaveQuorum) Lane() Lane               { return Quorum }
func (SaveQuorum) nonFatalErrors() errorSet { return noSpace }

func (Compact) Lane() Lane               { return Background }
func (Compact) nonFatalErrors() errorSet { return logErrors }

func (Swap) Lane() Lane               { return Logs }
func (Swap) nonFatalErrors() errorSet { return noSpace | gone }

func (StopCompaction) Lane() Lane { return Background }

func (CopyTail) Lane() Lane               { return Background }
func (CopyTail) nonFatalErrors() errorSet { return rewriteErrors | corrupt }

func (Split) Lane() Lane               { return Logs }
func (Split) nonFatalErrors() errorSet { return rewriteErrors }

func (Patch) Lane() Lane               { return Logs }
func (Patch) nonFatalErrors() errorSet { return rewriteErrors }

func (Rewrite) Lane() Lane               { return Background }
func (Rewrite) nonFatalErrors() errorSet { return rewriteErrors }

func (SwapRewrite) Lane() Lane               { return Logs }
func (SwapRewrite) nonFatalErrors() errorSet { return rewriteErrors }

func (StopRewrite) Lane() Lane { return Background }

func (Export) Lane() Lane { return Logs }

func (CopyIn) Lane() Lane               { return Logs }
func (CopyIn) nonFatalErrors() errorSet { return logErrors }

func (Import) Lane() Lane               { return Logs }
func (Import) nonFatalErrors() errorSet { return logErrors }

func (ReadBatches) Lane() Lane { return Reads }
func (Read) Lane() Lane        { return Reads }
func (Lookup) Lane() Lane      { return Reads }
func (Load) Lane() Lane        { return Reads }
func (Space) Lane() Lane       { return Reads }
func (Scrub) Lane() Lane       { return Reads }
func (Recompress) Lane() Lane  { return Reads }
func (FindInvalid) Lane() Lane { return Reads }
func (FindExpired) Lane() Lane { return Reads }
func (Inspect) Lane() Lane     { return Reads }
func (ReadCopy) Lane() Lane    { return Reads }
func (ListBatches) Lane() Lane { return Reads }
func (CopyRecords) Lane() Lane { return Reads }

func (CheckSchemas) Lane() Lane { return Reads }

// errorSet is a set of storage errors. Each bit stands for the storage.Err variable of the same name,
// and corrupt for a *storage.DamageError.
type errorSet uint8

const (
	noSpace errorSet = 1 << iota
	notNext          // an append does not start at the log end, because an earlier one failed
	unread           // an I/O error prevented a read that the change needs
	gone             // the data was truncated or deleted meanwhile
	unknownLog
	corrupt

	// logErrors are those after which a change to a log has had no effect. rewriteErrors are those that
	// abandon the replacement of a segment, by a repair or a split.
	logErrors     = noSpace | notNext | unread | corrupt
	rewriteErrors = noSpace | unread | gone
)

func (s errorSet) contains(err error) bool {
	is := func(member errorSet, target error) bool { return s&member != 0 && errors.Is(err, target) }
	return is(noSpace, storage.ErrNoSpace) ||
		is(notNext, storage.ErrNotNext) ||
		is(unread, storage.ErrUnread) ||
		is(gone, storage.ErrGone) ||
		is(unknownLog, storage.ErrUnknownLog) ||
		s&corrupt != 0 && errors.As(err, new(*storage.DamageError))
}

// Fatal reports whether the job has failed in a way that leaves the state of its directory
// unknown. No later write to that directory can be trusted.
func (r *Result) Fatal() bool {
	if r.Err == nil || r.Job.Lane() == Reads {
		return false
	}
	j, ok := r.Job.(interface{ nonFatalErrors() errorSet })
	return !ok || !j.nonFatalErrors().contains(r.Err)
}

// DropsSegments reports whether a job may leave obsolete files for the next checkpoint to remove, and
// returns the job's log.
func DropsSegments(j Job) (storage.LogID, bool) {
	switch j := j.(type) {
	case Truncate:
		return j.Log, true
	case Reset:
		return j.Log, true
	case RaiseStart:
		return j.Log, true
	case Delete:
		return j.Log, true
	case CopyIn:
		return j.Log, j.Restart
	case Import:
		return j.Log, true
	case Swap:
		return j.Log, true
	case SwapRewrite:
		return j.Log, true
	case Split:
		// A split takes a checkpoint that removes the split's obsolete files. That checkpoint supersedes any pending
		// one. If it then fails, the files that the superseded checkpoint would have removed are left behind.
		return j.Log, true
	}
	return storage.LogID{}, false
}
