package job

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Jobs that maintain the store. At most one Compact, Swap or StopCompaction may
// be outstanding, and none when Close is submitted.
type (
	// Compact does one step of a compaction pass. Plan starts a pass; nil continues it.
	Compact struct {
		Log  storage.LogID
		Plan *storage.CompactionPlan
	}

	// Swap installs a compacted segment. It must follow a Compact whose result has Progress.Swap.
	Swap struct{ Log storage.LogID }

	// StopCompaction abandons the current pass and releases the cleaner's memory.
	StopCompaction struct{}

	// Roll seals the active segment of a log.
	Roll struct{ Log storage.LogID }

	// Resume removes the mark that flags a log as salvaged, that is, recovered from a corrupt store
	// with possible loss.
	Resume struct{ Log storage.LogID }

	// Flush makes all earlier appends durable.
	Flush struct{}

	// Upgrade switches the store to the newest format.
	Upgrade struct{}

	// Space measures the disk. The result is zero if its size is unknown.
	Space struct{}
)

func (j Compact) String() string {
	if j.Plan == nil {
		return fmt.Sprintf("compact log=%s", j.Log)
	}
	return fmt.Sprintf("compact log=%s limit=%d purge_limit=%d now=%d", j.Log, j.Plan.Limit, j.Plan.PurgeLimit, j.Plan.Now)
}
func (j Swap) String() string         { return fmt.Sprintf("swap log=%s", j.Log) }
func (StopCompaction) String() string { return "stop compaction" }
func (j Roll) String() string         { return fmt.Sprintf("roll log=%s", j.Log) }
func (j Resume) String() string       { return fmt.Sprintf("resume log=%s", j.Log) }
func (Flush) String() string          { return "flush" }
func (Upgrade) String() string        { return "upgrade" }
func (Space) String() string          { return "measure space" }

func measureSpace(fs vfs.FS) (vfs.Space, error) {
	space, err := vfs.SpaceOf(fs)
	if errors.Is(err, errors.ErrUnsupported) {
		return vfs.Space{}, nil
	}
	return space, err
}

// An editJob is a small change to one log, such as a roll or a deletion, that can share a sync with
// edits of other logs.
type editJob interface {
	logID() storage.LogID
	addTo(*storage.Edits)
}

func (j RaiseStart) logID() storage.LogID { return j.Log }
func (j Delete) logID() storage.LogID     { return j.Log }
func (j Roll) logID() storage.LogID       { return j.Log }
func (j Resume) logID() storage.LogID     { return j.Log }

func (j RaiseStart) addTo(e *storage.Edits) { e.RaiseStart(j.Log, j.Start, j.Deleted) }
func (j Delete) addTo(e *storage.Edits)     { e.Delete(j.Log) }
func (j Roll) addTo(e *storage.Edits)       { e.Roll(j.Log) }
func (j Resume) addTo(e *storage.Edits)     { e.Resume(j.Log) }

// commitEdits commits the longest prefix of jobs that are editJobs of distinct logs with one sync, and returns
// their results. It returns nil if the first job is not an editJob, or if the store is not open.
func commitEdits(store *storage.Store, jobs []Job) []Result {
	if _, ok := jobs[0].(editJob); !ok || store == nil {
		return nil
	}
	edits := store.Edit()
	seen := map[storage.LogID]bool{}
	bytes := 0
	for _, j := range jobs {
		e, ok := j.(editJob)
		if !ok || seen[e.logID()] || bytes >= maxGroupBytes {
			break
		}
		// Only a RaiseStart has a journal record of significant size. Its field Deleted is a snapshot of the
		// partition's state at the new start offset.
		if raise, ok := j.(RaiseStart); ok {
			bytes += len(raise.Deleted)
		}
		seen[e.logID()] = true
		e.addTo(edits)
	}
	committed := edits.Commit()
	results := make([]Result, len(committed))
	for i, c := range committed {
		results[i] = Result{Job: jobs[i], View: c.View, Err: c.Err}
		if errors.Is(c.Err, storage.ErrNoSpace) && len(committed) > 1 {
			// Retry the edit by itself. It may still fit, and deleting is what frees a full disk.
			results[i] = commitEdits(store, jobs[i:i+1])[0]
		}
	}
	return results
}
