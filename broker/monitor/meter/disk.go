package meter

import (
	"errors"
	"syscall"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// minCommitGroupGap is the shortest time between the results of different commit groups. A commit group is the
// appends that share one sync, and its results arrive back to back.
const minCommitGroupGap = 100 * time.Microsecond

// Disk measures disk jobs: appends to partition logs (job.Append) and writes of the metadata log
// (job.SaveQuorum). It queues the submission time of each job, and matches results to them by order.
type Disk struct {
	counters telemetry.Disk
	// saves has the submission times of the outstanding writes of the metadata log.
	saves startTimes
	dirs  []dirMeter // by job.Dir
}

// dirMeter has the outstanding appends and the counters of one directory.
type dirMeter struct {
	appends          startTimes
	lastAppendDoneAt clock.Instant
	commits          telemetry.Histogram
	appendBytes      int64
}

// dir returns the state of a data directory, and creates it on first use.
func (m *Disk) dir(index job.Dir) *dirMeter {
	for int(index) >= len(m.dirs) {
		m.dirs = append(m.dirs, dirMeter{})
	}
	return &m.dirs[index]
}

// JobSubmitted starts the timer of a job.
func (m *Disk) JobSubmitted(j job.Job, now clock.Instant) {
	// Unwrap separates a job from the data directory that it is addressed to.
	dir, j := job.Unwrap(j)
	switch j.(type) {
	case job.Append:
		m.dir(dir).appends.push(now)
	case job.SaveQuorum:
		m.saves.push(now)
	}
}

// JobDone records the result of a job. The writes of a directory complete in the order of their submission.
func (m *Disk) JobDone(res *job.Result, now clock.Instant) {
	// An unsynced result only says that an append is readable. Its final result follows after the sync.
	if res.Unsynced {
		return
	}
	if res.Err != nil {
		m.CountError(res.Err)
	}
	switch j := res.Job.(type) {
	case job.Append:
		if start, ok := m.dir(res.Dir).appends.pop(); ok && res.Err == nil {
			m.recordAppend(m.dir(res.Dir), &j, start, now)
		}
	case job.SaveQuorum:
		if start, ok := m.saves.pop(); ok && res.Err == nil {
			m.counters.MetadataSyncs.Observe(now.Sub(start))
		}
	}
}

// recordAppend records a successful append that was submitted at start.
func (m *Disk) recordAppend(d *dirMeter, j *job.Append, start, now clock.Instant) {
	m.counters.Appends.Observe(now.Sub(start))
	for _, b := range j.Batches {
		m.counters.AppendBytes += int64(len(b))
		d.appendBytes += int64(len(b))
	}
	// Count each commit group once, at its first result. This result begins a new group if its append was
	// submitted after the previous one completed, or if it arrives more than minCommitGroupGap after that one. The
	// group's duration excludes the wait for the previous group.
	if start >= d.lastAppendDoneAt || now.Sub(d.lastAppendDoneAt) > minCommitGroupGap {
		duration := now.Sub(max(start, d.lastAppendDoneAt))
		m.counters.Commits.Observe(duration)
		d.commits.Observe(duration)
	}
	d.lastAppendDoneAt = now
}

// CountError counts a disk error by its cause. Errors of normal operation, such as a read
// that races with a deletion, are ignored.
func (m *Disk) CountError(err error) {
	switch {
	case errors.Is(err, storage.ErrNoSpace):
		m.counters.NoSpaceErrors++
	case errors.Is(err, syscall.EIO), errors.Is(err, storage.ErrUnread):
		m.counters.IOErrors++
	case errors.As(err, new(*storage.CorruptionError)):
		m.counters.CorruptionErrors++
	}
}

// MetadataWait returns the age of the oldest outstanding write of the metadata log, or 0.
func (m *Disk) MetadataWait(now clock.Instant) time.Duration {
	if m.saves.head == len(m.saves.times) {
		return 0
	}
	return now.Sub(m.saves.times[m.saves.head])
}

// DiscountStall takes a time for which the event loop has handled no results out of the outstanding jobs' durations.
func (m *Disk) DiscountStall(stall time.Duration, now clock.Instant) {
	m.saves.postpone(stall, now)
	for i := range m.dirs {
		m.dirs[i].appends.postpone(stall, now)
	}
}

// Sample sets s.Disk to the counters.
func (m *Disk) Sample(s *telemetry.Sample) { s.Disk = m.counters }

// SampleDirs sets the counters of each directory.
func (m *Disk) SampleDirs(dirs []telemetry.Dir) {
	for i := range min(len(dirs), len(m.dirs)) {
		dirs[i].Commits = m.dirs[i].commits
		dirs[i].AppendBytes = m.dirs[i].appendBytes
	}
}

// startTimes is a FIFO queue that reuses its memory.
type startTimes struct {
	times []clock.Instant
	head  int
}

func (q *startTimes) push(t clock.Instant) {
	// Once more than half of the slice has been popped, move the remainder to the front.
	if q.head > len(q.times)/2 {
		n := copy(q.times, q.times[q.head:])
		q.times = q.times[:n]
		q.head = 0
	}
	q.times = append(q.times, t)
}

func (q *startTimes) pop() (clock.Instant, bool) {
	if q.head == len(q.times) {
		return 0, false
	}
	q.head++
	return q.times[q.head-1], true
}

func (q *startTimes) postpone(d time.Duration, now clock.Instant) {
	for i := q.head; i < len(q.times); i++ {
		q.times[i] = min(q.times[i].Add(d), now)
	}
}
