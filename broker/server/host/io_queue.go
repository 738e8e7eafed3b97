package host

// This file runs a node's disk jobs off the event loop. The loop collects the jobs of a batch of steps
// (Submit), and then hands them to the workers all at once (flush). Each result returns to the loop as an
// event (postResults).
//
// Every job has a job.QueueKind, which is its class of I/O, such as log writes or background work. Reads run in
// any order on a shared pool of workers. Every other queue kind has one ordered queue per data
// directory, so that a slow disk does not delay writes to the others.
//
// The queue job.Logs is pipelined. Its appends are combined into commit groups, which are writes that share
// one sync. While one group awaits its sync, another worker writes the next. On a slow disk, job.Queue may delay a sync
// until more appends can share it.
//
// Background work yields to appends: if it slows them down, the directory's job.Pacer delays the result of each
// background job, and with it the job that would follow.

import (
	"slices"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// ioQueues is the queues of all kinds, with their workers.
type ioQueues struct {
	host    *Host
	runners []DirRunner
	ordered [][job.Reads]*orderedQueue // by directory and queue kind; job.Reads is the last queue kind
	reads   readQueue
	workers sync.WaitGroup

	started time.Time // the origin of the pacers' clock
	pacerMu sync.Mutex
	pacers  []job.Pacer // by directory
}

// orderedQueue is the queue of one kind of one data directory. job.Queue decides which of the jobs may run
// next, and this type adds the locking.
type orderedQueue struct {
	dir       job.Dir
	submitted []job.Job // in the current batch of steps; owned by the event loop

	mu        sync.Mutex
	runnable  sync.Cond
	changed   sync.Cond // wakes the worker whose commit group is delayed
	delayEnd  *time.Timer
	queue     job.Queue
	taken     bool // a worker has taken jobs, and neither run nor begun them
	available int  // workers that are not syncing a commit group; at least one
	closed    bool

	lastDone chan struct{} // closed when the newest commit group has finished; owned by the worker that set taken
}

// readQueue holds the jobs of job.Reads, which several workers take one at a time.
type readQueue struct {
	submitted []job.Job // in the current batch of steps; owned by the event loop

	mu       sync.Mutex
	nonEmpty sync.Cond
	jobs     []job.Job
	closed   bool
}

func startIO(h *Host) *ioQueues {
	firstDir := DirRunner{Run: h.cfg.Run, Begin: h.cfg.Begin}
	s := &ioQueues{host: h, runners: append([]DirRunner{firstDir}, h.cfg.MoreDirs...)}
	s.started, s.pacers = time.Now(), make([]job.Pacer, len(s.runners))
	s.ordered = make([][job.Reads]*orderedQueue, len(s.runners))
	for dir := range s.runners {
		// job.Reads is the last queue kind, so this ranges over all the ordered ones.
		for queueKind := range job.Reads {
			q := &orderedQueue{dir: job.Dir(dir), available: 1, lastDone: make(chan struct{})}
			close(q.lastDone)
			q.runnable.L, q.changed.L = &q.mu, &q.mu
			q.delayEnd = time.AfterFunc(0, func() { q.update(q.queue.Resume) })
			s.ordered[dir][queueKind] = q
			s.workers.Go(func() { s.runOrdered(q, queueKind) })
		}
	}
	s.reads.nonEmpty.L = &s.reads.mu
	for range max(1, h.cfg.Readers) {
		s.workers.Go(s.runReads)
	}
	return s
}

// Submit implements broker.Disk. Only the event loop calls it. It collects the job without locking, and the
// workers see it at the next flush. A job may be wrapped with the index of its data directory, which
// job.Unwrap separates from it.
func (s *ioQueues) Submit(j job.Job) {
	if j.Queue() == job.Reads {
		s.reads.submitted = append(s.reads.submitted, j)
		return
	}
	dir, j := job.Unwrap(j)
	q := s.ordered[dir][j.Queue()]
	q.submitted = append(q.submitted, j)
}

// flush passes the submitted jobs to the workers.
func (s *ioQueues) flush() {
	for dir := range s.ordered {
		for _, q := range s.ordered[dir] {
			if len(q.submitted) > 0 {
				s.countAppends(q)
				q.update(func() { q.queue.Add(q.submitted...) })
				q.submitted = slices.Delete(q.submitted, 0, len(q.submitted))
			}
		}
	}
	if q := &s.reads; len(q.submitted) > 0 {
		q.mu.Lock()
		q.jobs = append(q.jobs, q.submitted...)
		q.mu.Unlock()
		for range q.submitted {
			q.nonEmpty.Signal()
		}
		q.submitted = slices.Delete(q.submitted, 0, len(q.submitted))
	}
}

// countAppends passes a queue's submitted jobs to the pacer of its directory.
func (s *ioQueues) countAppends(q *orderedQueue) {
	now := time.Since(s.started)
	s.pacerMu.Lock()
	defer s.pacerMu.Unlock()
	for _, j := range q.submitted {
		s.pacers[q.dir].Submitted(j, now)
	}
}

// timeAppends passes results to the pacer of their directory.
func (s *ioQueues) timeAppends(dir job.Dir, results []job.Result) {
	s.pacerMu.Lock()
	defer s.pacerMu.Unlock()
	now := time.Since(s.started)
	for i := range results {
		s.pacers[dir].Completed(&results[i], now)
	}
}

// stop waits for the jobs that are running. Queued jobs are never run: the node has stopped, and
// has acknowledged nothing that depends on them.
func (s *ioQueues) stop() {
	for dir := range s.ordered {
		for _, q := range s.ordered[dir] {
			q.update(func() { q.closed = true })
			q.runnable.Broadcast()
		}
	}
	s.reads.mu.Lock()
	s.reads.closed = true
	s.reads.mu.Unlock()
	s.reads.nonEmpty.Broadcast()
	s.workers.Wait()
}

// update changes the queue under its lock, and wakes a worker if it has something to do.
func (q *orderedQueue) update(change func()) {
	q.mu.Lock()
	change()
	wake := !q.taken && q.queue.Runnable()
	q.mu.Unlock()
	if wake {
		q.runnable.Signal()
	}
	q.changed.Signal()
}

// take waits for jobs and returns all of them, or none once the queue is closed.
func (q *orderedQueue) take() []job.Job {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.closed {
		if q.taken || !q.queue.Runnable() {
			q.runnable.Wait()
			continue
		}
		if jobs := q.queue.Take(); len(jobs) > 0 {
			q.taken = true
			return jobs
		}
	}
	return nil
}

// runOrdered is a worker of an ordered queue. It takes all queued jobs, and either begins a commit
// group with the first of them, or runs them all to completion.
func (s *ioQueues) runOrdered(q *orderedQueue, queueKind job.QueueKind) {
	defer s.host.recoverCrash("I/O queue")
	for jobs := q.take(); jobs != nil; jobs = q.take() {
		var group CommitGroup
		var rest []job.Job // the jobs that are not part of the group
		if begin := s.runners[q.dir].Begin; begin != nil && queueKind == job.Logs {
			group, rest = begin(jobs)
		}
		if group == nil {
			s.runAlone(q, jobs)
			q.update(func() { q.taken = false })
		} else {
			s.commit(q, group, rest)
		}
	}
}

// commit syncs a group that has begun, while another worker may begin the next. The syncs overlap, but each group
// finishes only after its predecessor. So a queue gets at most one worker more than job.MaxInFlightCommits.
func (s *ioQueues) commit(q *orderedQueue, group CommitGroup, rest []job.Job) {
	// An unsynced result tells the node that an append is readable, though not yet durable.
	s.postResults(q.dir, group.UnsyncedResults())
	previousDone, done := q.lastDone, make(chan struct{})
	q.lastDone = done
	defer close(done)
	q.update(func() {
		q.queue.Began(group.Large(), rest) // counts the group as in flight, and puts rest back in the queue
		q.taken = false
		if q.available--; q.available == 0 {
			q.available++
			s.workers.Go(func() { s.runOrdered(q, job.Logs) })
		}
	})
	group.SyncSegments()
	<-previousDone
	s.delayFinish(q)
	start := time.Now()
	results := group.Finish()
	q.synced(time.Since(start))
	s.postResults(q.dir, results)
	q.update(func() {
		q.queue.Finished()
		q.available++
	})
}

// delayFinish waits until the oldest commit group may finish.
func (s *ioQueues) delayFinish(q *orderedQueue) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.setDelay(q.queue.DelayFinish(time.Since(s.started))) {
		q.changed.Wait()
	}
}

// setDelay makes the timer wake the workers after wait, and reports whether there is any wait. The caller holds mu.
func (q *orderedQueue) setDelay(wait time.Duration) bool {
	if wait == 0 {
		q.delayEnd.Stop()
		return false
	}
	q.delayEnd.Reset(wait)
	return true
}

func (q *orderedQueue) synced(took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queue.Synced(took)
}

// runAlone runs jobs that must not overlap with a commit group. If one is in flight, the jobs go back into the queue
// instead, and take blocks until all groups have finished. They also go back if they are delayed.
func (s *ioQueues) runAlone(q *orderedQueue, jobs []job.Job) {
	mayRun := false
	start := time.Since(s.started)
	q.update(func() { mayRun = q.queue.RunsAlone(jobs) && !q.setDelay(q.queue.DelayRun(jobs, start)) })
	if mayRun {
		results, pause := s.run(q.dir, jobs)
		q.synced(time.Since(s.started) - start)
		time.Sleep(pause)
		s.postResults(q.dir, results)
	}
}

// runReads is one of the workers of job.Reads.
func (s *ioQueues) runReads() {
	defer s.host.recoverCrash("I/O queue")
	for j := s.reads.take(); j != nil; j = s.reads.take() {
		dir, j := job.Unwrap(j)
		if results, pause := s.run(dir, []job.Job{j}); pause > 0 {
			time.AfterFunc(pause, func() { s.postResults(dir, results) }) // the worker is free meanwhile
		} else {
			s.postResults(dir, results)
		}
	}
}

// take waits for a job. It returns nil once the queue is closed.
func (q *readQueue) take() job.Job {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.jobs) == 0 && !q.closed {
		q.nonEmpty.Wait()
	}
	if q.closed {
		return nil
	}
	j := q.jobs[0]
	q.jobs[0] = nil
	q.jobs = q.jobs[1:]
	return j
}

// run runs jobs, and returns their results and how long to delay those; see job.Pacer.
func (s *ioQueues) run(dir job.Dir, jobs []job.Job) (results []job.Result, pause time.Duration) {
	start := time.Since(s.started)
	results = s.runners[dir].Run(jobs)
	assert.That(len(results) == len(jobs), "host: not one result for each job")
	if len(jobs) > 1 { // the time of each is not known
		return results, 0
	}
	now := time.Since(s.started)
	s.pacerMu.Lock()
	defer s.pacerMu.Unlock()
	return results, s.pacers[dir].Pause(&results[0], now-start, now)
}

// period is job.Pacer.Period for a step of background work that is not a job.
func (s *ioQueues) period(dir job.Dir, moved int64, took time.Duration) time.Duration {
	s.pacerMu.Lock()
	defer s.pacerMu.Unlock()
	return s.pacers[dir].Period(moved, took, time.Since(s.started))
}

// postResults posts the results of a directory's jobs to the event loop.
func (s *ioQueues) postResults(dir job.Dir, results []job.Result) {
	if len(results) == 0 {
		return
	}
	s.timeAppends(dir, results)
	events := make([]broker.Event, len(results))
	for i, r := range results {
		r.Dir = dir
		events[i] = broker.JobDone{Result: r}
	}
	s.host.Deliver(events...)
}
