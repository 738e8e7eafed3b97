// Package logdir holds the state of a node's data directories. It does no I/O itself: each directory has a
// store, an instance of the storage engine, to which it submits jobs. A store's journal is the write-ahead
// log that all its partition logs share. A checkpoint makes the state of those logs durable, which lets the
// store shorten the journal.
//
// A Dir is one directory. It schedules checkpoints, retries deletions, tracks free space, and detects a
// stalled disk. A Set is all directories of the node. It decides which Dir holds each replica, and has the
// controller record that in the cluster metadata (the image).
//
// At startup each store reports the logs that it has found. Such a log is unopened until Set.OpenReplica hands it to
// its replica. The open replicas belong to the partition table (package partition). DESIGN.md has the reasons
// for this design.
package logdir

import (
	"cmp"
	"errors"
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/diskspace"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/journaldir"
)

// Config configures a Dir.
type Config struct {
	Index job.Dir
	Path  string
	ID    metadata.DirID // zero if it could not be read
	// JournalPath is pawl.journal.dir, or empty.
	JournalPath string
	// MetadataOnly keeps new replicas out of the directory.
	MetadataOnly bool
	// CheckpointBytes is the number of appended bytes that triggers a checkpoint.
	CheckpointBytes int64
	// MinStall and MaxStall bound how long a write may take before the disk counts as stalled.
	MinStall, MaxStall time.Duration
}

// Env is what a Dir needs of its node.
type Env struct {
	Submit  func(job.Job)
	JobHeld func(job.Job) // may be nil; see broker.Env
	Now     func() clock.Instant
	Log     func(level slog.Level, text string, attrs ...slog.Attr)
}

// Logs is what a Dir needs to know about the replicas in it.
type Logs interface {
	// Snapshots returns a snapshot of every log that changed since the last call.
	Snapshots(at component.EventTime) []storage.Snapshot
	// ChangedCount returns about how many snapshots that would be.
	ChangedCount() int
	// MarkChanged includes logs in the next Snapshots, after their checkpoint has failed.
	MarkChanged([]storage.LogID)
	// InUse reports whether a replica has written a log, or is writing its first records.
	InUse(storage.LogID) (written, writing bool)
	// FileDeleteDelay returns file.delete.delay.ms for a log.
	FileDeleteDelay(storage.LogID) time.Duration
}

// Dir is one data directory. All jobs of its store pass through Submit, and their results through JobDone.
type Dir struct {
	Config
	Logs  Logs // set by the partition table
	Space diskspace.Monitor
	// Replicas counts the open replicas. The partition table maintains it.
	Replicas int
	// AwaitsJournal says that the store has started without the journal that it had on a volume.
	AwaitsJournal bool
	// Err is why the directory is offline, or nil. It stays offline until the node restarts.
	Err error
	// SetAside is the last listing of the records that were set aside, or nil.
	SetAside *job.SetAsideSummary

	set *Set
	// unopened has the logs on disk that no open replica uses. A nil value marks one that must not be
	// opened; see AbandonLog.
	unopened          map[storage.LogID]*storage.RecoveredLog
	strays            map[storage.LogID]*storage.RecoveredLog // see stray.go
	missing           map[storage.LogID]bool                  // see MarkMissingLogs
	requestedReplicas int                                     // replicas that the controller is asked to assign here

	env         Env
	checkpoints checkpointer
	deletes     deleteRetrier
	watchdog    watchdog
	held        heldJobs
	reuseAge    time.Duration // pawl.segment.reuse.ms
	outOfSpace  bool          // a write has failed for lack of space, and no append has succeeded since
	ranSetAside bool          // this process has run a job.SetAside
	closed      bool          // job.Close has been submitted
}

// New returns a directory whose store is not open yet.
func New(cfg Config, env Env) *Dir {
	d := &Dir{Config: cfg, env: env, unopened: map[storage.LogID]*storage.RecoveredLog{}, strays: map[storage.LogID]*storage.RecoveredLog{}}
	d.checkpoints = checkpointer{dir: d, intervalBytes: cfg.CheckpointBytes, retryAt: clock.Never, removeFilesAt: clock.Never}
	d.deletes.dir = d
	d.watchdog.detector.Min, d.watchdog.detector.Max = cfg.MinStall, cfg.MaxStall
	return d
}

// LogAttr identifies the directory in a log message.
func (d *Dir) LogAttr() slog.Attr { return slog.String("log_dir", d.Path) }

// DiskAttrs identifies the directory and its journal volume, if any, in a message that may concern either.
func (d *Dir) DiskAttrs() []slog.Attr {
	if d.JournalPath == "" {
		return []slog.Attr{d.LogAttr()}
	}
	return []slog.Attr{d.LogAttr(), slog.String("journal_dir", d.JournalPath)}
}

// Online reports whether the directory has not failed.
func (d *Dir) Online() bool { return d.Err == nil }

// HasID reports whether id names this directory. As in metadata.Image.AssignedDir, the zero id names the
// node's first directory.
func (d *Dir) HasID(id metadata.DirID) bool {
	if id == (metadata.DirID{}) {
		return d.Index == 0
	}
	return id == d.ID
}

// Fail takes the directory offline, and discards its free space figures, timers, pending deletions and
// unopened logs. The results of its outstanding jobs still arrive.
func (d *Dir) Fail(err error) {
	d.Err = err
	d.Space = diskspace.Monitor{}
	d.set.changed = true
	d.checkpoints = checkpointer{dir: d, retryAt: clock.Never, removeFilesAt: clock.Never}
	d.deletes.pending = nil
	clear(d.unopened)
	clear(d.strays)
	d.releaseHeld()
}

// Submit queues a job for this directory, and counts the bytes of appends toward the next checkpoint.
//
// The running checkpoint is late (isBehind) once too many bytes have been appended during it. Further appends then wait
// in d.held until it ends or a timeout passes, which bounds what a restart must replay. Later jobs of the same I/O
// queue wait behind them, to keep their order.
//
// A job that would change the store after job.Close is dropped, as if the process had ended. The results of earlier
// jobs can still cause one, and its failure would turn a clean shutdown into a disk error.
func (d *Dir) Submit(j job.Job) {
	if d.closed && j.Queue() != job.Reads {
		return
	}
	mustWait := len(d.held.jobs) > 0 && j.Queue() == job.Logs
	switch write := j.(type) {
	case job.Append:
		isBehind := d.checkpoints.isBehind()
		mustWait = mustWait || isBehind
		// Unsynced appends can outrun the disk, so these also wait until the device has accepted their bytes.
		if write.PageCache && write.SkipJournal && isBehind {
			assert.Reached("broker: unsynced append waits for a late checkpoint")
			write.WriteBack = true
			j = write
		}
		d.checkpoints.countAppend(&write.Write)
	case job.CopyIn:
		d.checkpoints.countAppend(&write.Write)
	case job.Close:
		d.closed = true
	}
	if mustWait {
		assert.Reached("broker: job held for a late checkpoint")
		d.held.add(j, d.env.Now())
		if d.env.JobHeld != nil {
			d.env.JobHeld(job.In(d.Index, j))
		}
		return
	}
	d.submitNow(j)
}

// submitNow passes a job to the disk, and tells the watchdog, which detects a stalled disk.
func (d *Dir) submitNow(j job.Job) {
	d.watchdog.submitted(j, d.env.Now())
	d.env.Submit(job.In(d.Index, j))
}

// JobDone takes the result of every job of this directory. After a fatal error, which leaves the state of the
// store unknown, it only updates the watchdog, and the caller must take the directory offline.
func (d *Dir) JobDone(res *job.Result) {
	now := d.env.Now()
	d.watchdog.done(res, now)
	if res.Fatal() || !d.Online() {
		return
	}
	switch j := res.Job.(type) {
	case job.Space:
		// A new measurement of free space may change whether the directory is reported as full.
		d.set.changed = true
		d.SetAside = cmp.Or(res.SetAside, d.SetAside)
	case job.SetAside:
		d.ranSetAside = true
	case job.Append:
		d.updateOutOfSpace(res.Err)
		return
	case job.Reset:
		d.logReplaced(j.Log, res.Err)
	case job.Delete:
		d.logReplaced(j.Log, res.Err)
		if errors.Is(res.Err, storage.ErrNoSpace) {
			d.updateOutOfSpace(res.Err)
			d.deletes.add(j.Log, now)
		}
	case job.SaveQuorum:
		if res.Err != nil { // the metadata log is preallocated, so a success does not show that there is space
			d.updateOutOfSpace(res.Err)
		}
	case job.BeginCheckpoint, job.FinishCheckpoint:
		if res.Err != nil {
			d.updateOutOfSpace(res.Err)
		}
		d.checkpoints.handleResult(*res, now)
		if !d.checkpoints.running {
			d.releaseHeld()
		}
	}
	// The files of dropped segments stay on disk until a checkpoint removes them.
	if id, ok := job.DropsSegments(res.Job); ok {
		d.checkpoints.segmentsDeleted(id, now)
	}
}

// MayHaveSetAside reports whether SetAside may be out of date, since an operator removes those files unannounced.
func (d *Dir) MayHaveSetAside() bool {
	return d.ranSetAside || d.SetAside == nil || d.SetAside.Files > 0
}

// updateOutOfSpace updates outOfSpace from the result of a write, and logs each change. ErrNoSpace sets it and a
// success clears it. Any other error leaves it unchanged.
func (d *Dir) updateOutOfSpace(err error) {
	switch {
	case err != nil && !d.outOfSpace && errors.Is(err, storage.ErrNoSpace):
		d.outOfSpace = true
		d.env.Log(slog.LevelError, "disk full; writes fail until space is freed", d.DiskAttrs()...)
	case err == nil && d.outOfSpace:
		d.outOfSpace = false
		d.env.Log(slog.LevelInfo, "disk has space again", d.LogAttr())
	}
}

// SetRecovered takes the result of job.Recover.
func (d *Dir) SetRecovered(rec *storage.Recovered) {
	d.AwaitsJournal = rec.SalvageDir == journaldir.AwaitedDir
	for i := range rec.Logs {
		d.unopened[rec.Logs[i].ID] = &rec.Logs[i]
	}
	// Spares are the files of expired segments that the previous process kept for reuse. They may already be older than
	// pawl.segment.reuse.ms allows, so force a checkpoint, which removes them.
	d.checkpoints.forced = rec.Spares > 0
	if rec.Groups > 0 { // the replayed commit groups may have deleted segments
		// The zero id matches no log, so the broker's default file deletion delay applies.
		d.checkpoints.segmentsDeleted(storage.LogID{}, d.env.Now())
	}
}

// NextWake returns when Wake must be called, or clock.Never.
func (d *Dir) NextWake() clock.Instant {
	return min(d.checkpoints.nextWake(), d.deletes.nextWake(), d.held.nextWake())
}

// Wake runs the timers that are due.
func (d *Dir) Wake(now clock.Instant) {
	d.checkpoints.wake(now)
	d.deletes.wake(now)
	if now >= d.held.nextWake() {
		d.releaseHeld()
	}
}

// Stalled reports whether writes have stopped completing.
func (d *Dir) Stalled() bool { return d.Online() && d.watchdog.stalled(d.env.Now()) }

// DiscountStall takes a time for which the event loop has handled no results, which says nothing about the disk.
func (d *Dir) DiscountStall(stall time.Duration) {
	d.watchdog.lastActivity = min(d.watchdog.lastActivity.Add(stall), d.env.Now())
}

// StalledFor returns how long no write has completed, or 0 unless the directory is stalled.
func (d *Dir) StalledFor() time.Duration {
	if !d.Stalled() {
		return 0
	}
	return d.env.Now().Sub(d.watchdog.lastActivity)
}

// RequestCheckpoint makes a checkpoint due, and returns the number that it will have. Once
// LastDurableCheckpoint reaches that number, the results of all jobs so far are in a durable checkpoint.
func (d *Dir) RequestCheckpoint() int64 {
	d.checkpoints.forced = true
	return d.checkpoints.lastBegun + 1
}

// LastDurableCheckpoint returns the number of the last durable checkpoint of this process.
func (d *Dir) LastDurableCheckpoint() int64 { return d.checkpoints.lastDurable }

// CheckpointDue reports whether BeginCheckpoint should be called.
func (d *Dir) CheckpointDue() bool { return d.Online() && d.checkpoints.isDue() }

// BeginCheckpoint begins a checkpoint.
func (d *Dir) BeginCheckpoint(at component.EventTime) {
	d.checkpoints.begin(at)
}

// Checkpointing reports whether a checkpoint is running.
func (d *Dir) Checkpointing() bool { return d.checkpoints.running }

// Close submits the pending deletions, and then the job that writes the last checkpoint and the
// clean-shutdown marker.
func (d *Dir) Close(at component.EventTime) {
	d.deletes.retry(at.Now)
	snapshots := d.checkpoints.collectSnapshots(at)
	d.Submit(job.Close{Snapshots: snapshots})
}
