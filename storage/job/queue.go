package job

import (
	"slices"
	"time"
)

// A commit group is a series of appends that become durable with one sync of the journal. It is in flight
// from when its segments are written until that sync. Several groups may be in flight, within these limits.
// MaxInFlightCommits is high because the groups in flight can share a sync, whereas an append that is still queued
// must wait for a later one.
const (
	// MaxInFlightCommits is how many commit groups may be in flight.
	MaxInFlightCommits = 32
	// MaxLargeInFlightCommits is how many large groups may be in flight when another group begins. A large
	// group syncs its segment files as well as the journal.
	MaxLargeInFlightCommits = 4
)

// Queue schedules the jobs of one ordered I/O queue. Commit groups overlap within the limits above, and any
// other job waits until all of them have finished. It does no I/O and no locking, so the production host
// and the simulator both use it. The zero Queue is empty.
//
// The methods only keep the schedule; the package's functions Begin and Run do the work. While Runnable is true, a
// worker calls Take and passes the jobs to the function Begin. There are two outcomes:
//
//   - Begin starts a commit group. The worker reports that with Began, and calls Finished once the group is committed.
//   - Begin starts none. The worker asks RunsAlone, and passes the jobs to the function Run if that returns true.
//
// To let more appends share a slow sync, a worker may also ask DelayRun before Run, and DelayFinish before it finishes a
// group. It then reports the duration of each such call with Synced. Times are on one monotonic clock.
type Queue struct {
	jobs     []Job
	inFlight []queuedGroup // oldest first
	numLarge int           // how many of them are large
	waitsFor waitReason

	taken   syncLoad // of the jobs that a worker has taken and not yet reported on
	syncing syncLoad // of the sync in progress
	delay   commitDelay
}

// queuedGroup is a commit group in flight.
type queuedGroup struct {
	large bool
	load  syncLoad // zero once a sync has begun that the group may share
}

// waitReason says what must happen before the queued jobs can run.
type waitReason uint8

const (
	notWaiting waitReason = iota
	oneCommit
	allCommits
	moreJobs // or the end of a delay
)

// Add appends jobs to the queue.
func (q *Queue) Add(jobs ...Job) {
	q.jobs = append(q.jobs, jobs...)
	q.Resume()
}

// Runnable reports whether a worker should call Take.
func (q *Queue) Runnable() bool { return len(q.jobs) > 0 && q.waitsFor == notWaiting }

// Idle reports whether no job is queued and no commit group is in flight.
func (q *Queue) Idle() bool { return len(q.jobs)+len(q.inFlight) == 0 }

// Take removes and returns all queued jobs. If too many commit groups are in flight, it returns none, and
// the queue is not runnable until one has finished.
func (q *Queue) Take() []Job {
	if len(q.jobs) > 0 && (len(q.inFlight) == MaxInFlightCommits || q.numLarge > MaxLargeInFlightCommits) {
		q.waitsFor = oneCommit
		return nil
	}
	jobs := q.jobs
	q.jobs, q.taken = nil, syncLoadOf(jobs)
	return jobs
}

// Began records that a prefix of the taken jobs is in flight as a commit group, and puts the rest
// back.
func (q *Queue) Began(large bool, rest []Job) {
	q.inFlight = append(q.inFlight, queuedGroup{large, q.taken.minus(syncLoadOf(rest))})
	q.taken = syncLoad{}
	if large {
		q.numLarge++
	}
	q.putBack(rest)
}

// RunsAlone reports whether taken jobs that cannot overlap with commit groups may run now. If not, it puts
// them back, and the queue is not runnable until all groups have finished.
func (q *Queue) RunsAlone(jobs []Job) bool {
	q.taken = syncLoad{}
	if len(q.inFlight) == 0 {
		return true
	}
	q.waitsFor = allCommits
	q.putBack(jobs)
	return false
}

// Finished records that the oldest commit group has finished. That ends a wait for one group and, if it was
// the last, a wait for all.
func (q *Queue) Finished() {
	if q.inFlight[0].large {
		q.numLarge--
	}
	q.inFlight = slices.Delete(q.inFlight, 0, 1)
	if q.waitsFor == oneCommit || len(q.inFlight) == 0 {
		q.waitsFor = notWaiting
	}
}

// DelayRun returns how long the jobs that RunsAlone has allowed should wait for more. Unless that is 0, it puts them back,
// and the queue is not runnable until Add or Resume is called.
func (q *Queue) DelayRun(jobs []Job, now time.Duration) time.Duration {
	ready := syncLoadOf(jobs)
	wait := q.delay.wait(ready, now)
	if wait == 0 {
		q.syncing = ready
	} else {
		q.waitsFor = moreJobs
		q.putBack(jobs)
	}
	return wait
}

// Resume ends the wait that DelayRun has begun, if any.
func (q *Queue) Resume() {
	if q.waitsFor == moreJobs {
		q.waitsFor = notWaiting
	}
}

// DelayFinish returns how long the oldest commit group should wait for more groups. Unless that is 0, the worker asks
// again after that time, or once another group has begun.
func (q *Queue) DelayFinish(now time.Duration) time.Duration {
	if q.inFlight[0].load == (syncLoad{}) {
		return 0
	}
	ready := q.groupsLoad()
	if q.waitsFor != notWaiting { // no other group can begin
		ready.others++
	}
	wait := q.delay.wait(ready, now)
	if wait == 0 {
		q.syncing = ready
		for i := range q.inFlight {
			q.inFlight[i].load = syncLoad{}
		}
	}
	return wait
}

// Synced takes the duration of the call that followed DelayRun or DelayFinish, before its results are delivered.
func (q *Queue) Synced(took time.Duration) {
	if q.syncing.batches > 0 {
		q.delay.synced(took, q.syncing.plus(q.groupsLoad()).plus(q.taken).plus(syncLoadOf(q.jobs)))
	}
	q.syncing = syncLoad{}
}

// groupsLoad returns the load of the groups in flight for which no sync has begun.
func (q *Queue) groupsLoad() (total syncLoad) {
	for _, g := range q.inFlight {
		total = total.plus(g.load)
	}
	return total
}

func (q *Queue) putBack(jobs []Job) { q.jobs = slices.Insert(q.jobs, 0, jobs...) }
