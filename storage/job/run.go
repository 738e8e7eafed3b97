package job

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Holder is the state that jobs share: a data directory, and its store once Recover has opened it.
type Holder struct {
	fs     vfs.FS
	cfg    storage.Config
	opened atomic.Pointer[storage.Store]
}

// NewHolder returns the holder of the data directory fs.
func NewHolder(fs vfs.FS, cfg storage.Config) *Holder { return &Holder{fs: fs, cfg: cfg} }

// store returns nil before Recover.
func (h *Holder) store() *storage.Store { return h.opened.Load() }

var errNoStore = errors.New("store is not open")

// maxGroupBytes is the approximate maximum size of a commit group's batches. It is a small part of a producer's buffer, so
// that the groups of one producer overlap.
const maxGroupBytes = 3 << 20

// Run runs jobs of one queue in order, and returns a result for each. Consecutive appends form one commit
// group, with one sync. Consecutive small changes to different logs, such as deletions and rolls, share a
// sync too; see commitEdits. Different queues may run concurrently, and so may several calls for Reads. Recover
// must run alone, before all other jobs.
func Run(h *Holder, jobs []Job) []Result {
	var out []Result
	for len(jobs) > 0 {
		if n := leadingAppends(jobs); n > 0 {
			out = commitAppends(h, jobs[:n], out)
			jobs = jobs[n:]
			continue
		}
		if results := commitEdits(h.store(), jobs); len(results) > 0 {
			out = append(out, results...)
			jobs = jobs[len(results):]
			continue
		}
		out = append(out, Result{Job: jobs[0]})
		runOne(h, &out[len(out)-1])
		jobs = jobs[1:]
	}
	return out
}

// leadingAppends returns how many of the leading jobs are appends that form one commit group.
func leadingAppends(jobs []Job) int {
	bytes := int64(0)
	for i, j := range jobs {
		a, ok := j.(Append)
		if !ok || bytes >= maxGroupBytes {
			return i
		}
		bytes += a.bytes()
	}
	return len(jobs)
}

// commitAppends runs appends as one commit group and adds their results to out.
func commitAppends(h *Holder, jobs []Job, out []Result) []Result {
	f := beginCommit(h, jobs)
	f.SyncSegments()
	if len(out) == 0 {
		return f.Finish()
	}
	return append(out, f.Finish()...)
}

// An InFlightCommit is a commit group whose segments are written, but whose journal group is not.
// Each must be finished, in the order of the Begin calls.
type InFlightCommit struct {
	jobs  []Job
	group *storage.Group // nil if there is no store
}

// Begin lets a host overlap commit groups. It begins a group with the leading appends, and returns the
// remaining jobs. The host then calls the result's UnsyncedResults, SyncSegments and Finish.
//
// Overlapping pays only if the group is large, or if other replicas wait for it, which a leader indicates with
// Append.ReportUnsynced and a follower with Append.Fetched. Otherwise Begin returns nil and all the jobs, which the host must
// pass to Run once every in-flight commit has finished. Begin does not retain the slice.
func Begin(h *Holder, jobs []Job) (*InFlightCommit, []Job) {
	n := leadingAppends(jobs)
	bytes := int64(0)
	replicated := false
	for _, j := range jobs[:n] {
		a := j.(Append)
		replicated = replicated || a.ReportUnsynced || a.Fetched
		bytes += a.bytes()
	}
	if bytes < h.cfg.LargeAppend && !replicated {
		return nil, jobs
	}
	return beginCommit(h, append([]Job(nil), jobs[:n]...)), jobs[n:]
}

func beginCommit(h *Holder, jobs []Job) *InFlightCommit {
	f := &InFlightCommit{jobs: jobs}
	if st := h.store(); st != nil {
		writes := make([]storage.Write, len(jobs))
		for i, j := range jobs {
			writes[i] = j.(Append).Write
		}
		f.group = st.Begin(writes)
	}
	return f
}

// UnsyncedResults returns an unsynced result (readable, not yet durable; see Result) for each append that asks for
// one, if the group can have any. It must be called before Finish.
func (f *InFlightCommit) UnsyncedResults() []Result {
	if f.group == nil {
		return nil
	}
	var out []Result
	for i, c := range f.group.UnsyncedResults() {
		if a := f.jobs[i].(Append); a.ReportUnsynced && c.Err == nil {
			out = append(out, Result{Job: a, View: c.View, Unsynced: true})
		}
	}
	return out
}

// Large reports whether SyncSegments has any files to sync.
func (f *InFlightCommit) Large() bool { return f.group != nil && f.group.Large() }

// SyncSegments syncs the segments of large appends. It may run concurrently with other commits.
func (f *InFlightCommit) SyncSegments() {
	if f.group != nil {
		f.group.SyncSegments()
	}
}

// Finish commits the group and returns a result for each of its jobs.
func (f *InFlightCommit) Finish() []Result {
	out := make([]Result, len(f.jobs))
	for i, j := range f.jobs {
		out[i] = Result{Job: j, Err: errNoStore}
	}
	if f.group == nil {
		return out
	}
	for i, c := range f.group.Finish() {
		out[i].View, out[i].Err = c.View, c.Err
	}
	return out
}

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
		if !ok || seen[e.spec().log] || bytes >= maxGroupBytes {
			break
		}
		seen[e.spec().log] = true
		bytes += e.addTo(edits)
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

// runOne runs r.Job, which shares no sync with others.
func runOne(h *Holder, r *Result) {
	_, isRecover := r.Job.(Recover)
	j, ok := r.Job.(singleJob)
	switch {
	case h.store() == nil && !isRecover:
		r.Err = errNoStore
	case !ok:
		r.Err = fmt.Errorf("job %s: unknown kind", r.Job)
	default:
		j.run(h, r)
	}
}
