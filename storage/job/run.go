package job

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Holder is the state that jobs share: a data directory, and its store once Recover has opened it.
type Holder struct {
	fs    vfs.FS
	cfg   storage.Config
	store atomic.Pointer[storage.Store]
}

// NewHolder returns the holder of the data directory fs.
func NewHolder(fs vfs.FS, cfg storage.Config) *Holder { return &Holder{fs: fs, cfg: cfg} }

var errNoStore = errors.New("store is not open")

// maxGroupBytes is the approximate maximum size of a commit group's batches.
const maxGroupBytes = 8 << 20

// minPrefetchBytes is the size of a region from which reading it ahead is worth two system calls.
const minPrefetchBytes = 128 << 10

// Run runs jobs of one lane in order, and returns a result for each. Consecutive appends form one commit
// group, with one sync. Consecutive small changes to different logs, such as deletions and rolls, share a
// sync too; see commitEdits. Different lanes may run concurrently, and so may several calls for Reads. Recover
// must run alone, before all other jobs.
func Run(h *Holder, jobs []Job) []Result {
	var out []Result
	for len(jobs) > 0 {
		if n := leadingAppends(jobs); n > 0 {
			out = commitAppends(h, jobs[:n], out)
			jobs = jobs[n:]
			continue
		}
		if results := commitEdits(h.store.Load(), jobs); len(results) > 0 {
			out = append(out, results...)
			jobs = jobs[len(results):]
			continue
		}
		out = append(out, runOne(h, jobs[0]))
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
// remaining jobs. The host then calls the result's Early, SyncSegments and Finish.
//
// Overlapping pays only if the group is large, or if other replicas wait for it, which a leader indicates with
// Append.Early and a follower with Append.Fetched. Otherwise Begin returns nil and all the jobs, which the host must
// pass to Run once every in-flight commit has finished. Begin does not retain the slice.
func Begin(h *Holder, jobs []Job) (*InFlightCommit, []Job) {
	n := leadingAppends(jobs)
	bytes := int64(0)
	replicated := false
	for _, j := range jobs[:n] {
		a := j.(Append)
		replicated = replicated || a.Early || a.Fetched
		bytes += a.bytes()
	}
	if bytes < h.cfg.LargeAppend && !replicated {
		return nil, jobs
	}
	return beginCommit(h, append([]Job(nil), jobs[:n]...)), jobs[n:]
}

func beginCommit(h *Holder, jobs []Job) *InFlightCommit {
	f := &InFlightCommit{jobs: jobs}
	if st := h.store.Load(); st != nil {
		writes := make([]storage.Write, len(jobs))
		for i, j := range jobs {
			writes[i] = j.(Append).Write
		}
		f.group = st.Begin(writes)
	}
	return f
}

// Early returns an early result (readable, not yet durable; see Result) for each append that asks for
// one, if the group can have any. It must be called before Finish.
func (f *InFlightCommit) Early() []Result {
	if f.group == nil {
		return nil
	}
	var out []Result
	for i, c := range f.group.Early() {
		if a := f.jobs[i].(Append); a.Early && c.Err == nil {
			out = append(out, Result{Job: a, View: c.View, Early: true})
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

// runOne runs a job that shares no sync with others. Those that do go to commitAppends or commitEdits instead.
func runOne(h *Holder, j Job) Result {
	r := Result{Job: j}
	store := h.store.Load()
	if _, isRecover := j.(Recover); store == nil && !isRecover {
		r.Err = errNoStore
		return r
	}
	switch j := j.(type) {
	case Recover:
		r.Recovered, r.Err = h.open(j)
	case Truncate:
		r.View, r.Err = store.Truncate(j.Log, j.End)
		if r.Err == nil && j.Replay > 0 {
			r.Snapshot, r.After, r.Err = store.ProducerHistory(j.Log, j.Replay, j.Committed)
		}
	case Reset:
		r.View, r.Err = store.ResetWithSnapshot(j.Log, j.Start, append([]byte(nil), j.Snapshot...))
	case Compact:
		r.Progress, r.Err = store.Compact(j.Plan)
	case Swap:
		r.View, r.Err = store.Swap()
	case StopCompaction:
		r.Err = store.StopCompaction()
	case Flush:
		r.Err = store.Flush()
	case Upgrade:
		store.Upgrade()
	case Space:
		r.Space, r.Err = measureSpace(h.fs)
	case BeginCheckpoint:
		store.SetCheckpointOptions(j.Options)
		r.Err = store.BeginCheckpoint(j.Snapshots)
		r.Bytes, r.Reuse = store.CheckpointBytes(), store.ReuseStatus()
	case FinishCheckpoint:
		r.Err = store.FinishCheckpoint()
		r.Reuse = store.ReuseStatus()
	case Read:
		r.Region, r.Aborted, r.Err = j.run()
		// Wait for the disk here rather than while the region is sent. The Pacer, which slows consumers' reads in favor
		// of appends, derives its pauses from the time that the job takes.
		if j.Consumer && r.Region.Len >= minPrefetchBytes {
			vfs.Prefetch(r.Region.File, r.Region.Pos, r.Region.Len)
		}
	case Scrub:
		r.Next, r.Bytes, r.Err = j.View.Scrub(j.From, j.MaxBytes)
	case Inspect:
		r.Repair, r.Err = j.View.Inspect(j.From, j.Near)
	case ReadCopy:
		r.Copy, r.Err = j.View.ReadCopy(j.From, j.To)
	case Patch:
		r.View, r.Repair, r.Err = store.Patch(j.Log, j.Damage, j.Copy)
	case Rewrite:
		r.Repair, r.Err = store.Rewrite(j.View, j.From, j.Copy)
	case SwapRewrite:
		r.View, r.Err = store.SwapRewrite()
	case StopRewrite:
		r.Err = store.StopRewrite()
	case FindExpired:
		r.Next, r.Err = j.View.ExpiredBelow(j.Before, j.RetainBytes)
	case CopyTail:
		r.Progress, r.Err = store.CopyTail(j.View, j.MaxBytes, j.Urgent)
	case Split:
		r.View, r.Err = store.Split()
	case Lookup:
		r.Found, r.Err = j.run()
	case Recompress:
		r.Batch, r.Bytes, r.Err = j.run()
	case FindInvalid:
		r.Invalid, r.Err = j.run()
	case CheckSchemas:
		r.Schemas, r.Err = j.run()
	case ListBatches:
		r.Listed, r.Err = j.run()
	case CopyRecords:
		r.Batch, r.Copied, r.Err = j.run()
	case Load:
		r = j.run()
	case ReadBatches:
		r.Batches, r.Err = j.View.ReadBatches(j.From, j.MaxBytes)
	case CopyIn:
		r.Err = j.run(store)
	case Export:
		r.Export, r.Err = store.Export(j.Log)
	case Import:
		r.View, r.Err = store.Import(j.Log, j.From)
	case SaveQuorum:
		r.Err = store.SaveQuorum(j.Records, j.Replace)
	case Close:
		r.Err = store.Close(j.Snapshots)
	default:
		r.Err = fmt.Errorf("job %s: unknown kind", j)
	}
	return r
}

func (j Read) run() (storage.Region, []storage.AbortedTxn, error) {
	if j.Consumer {
		var aborted storage.AbortIndex
		if j.Aborted != nil {
			aborted = *j.Aborted
		}
		return j.View.ReadForConsumer(j.From, j.Limit, j.MaxBytes, aborted)
	}
	region, err := j.View.Read(j.From, j.Limit, j.MaxBytes)
	return region, nil, err
}

func (j Lookup) run() (storage.TimestampOffset, error) {
	if j.Latest {
		return j.View.MaxTimestamp(j.Limit)
	}
	return j.View.OffsetForTimestamp(j.Timestamp, j.Limit)
}

// open recovers the store. It rejects a second Recover, because two stores in one directory would
// overwrite each other's files.
func (h *Holder) open(j Recover) (*storage.Recovered, error) {
	if h.store.Load() != nil {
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
	// Give the current time to the segments whose append times were not recovered.
	st.Stamp(j.Now)
	h.store.Store(st)
	return &recovered, nil
}

// NotFound is the Offset of a Lookup that found nothing.
const NotFound record.Offset = -1
