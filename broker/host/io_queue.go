package host

import (
	"sync"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// ioQueue holds the jobs of one job.Lane until a worker goroutine takes them.
type ioQueue struct {
	mu       sync.Mutex
	nonEmpty sync.Cond // signalled when jobs are added or the queue is closed
	jobs     []job.Job
	closed   bool
}

func newIOQueue() *ioQueue {
	q := &ioQueue{}
	q.nonEmpty.L = &q.mu
	return q
}

func (q *ioQueue) add(jobs []job.Job) {
	q.mu.Lock()
	q.jobs = append(q.jobs, jobs...)
	q.mu.Unlock()
	for range jobs {
		q.nonEmpty.Signal()
	}
}

// close stops the workers. Queued jobs are never run: the node has stopped, and has
// acknowledged nothing that depends on them.
func (q *ioQueue) close() {
	q.mu.Lock()
	q.closed, q.jobs = true, nil
	q.mu.Unlock()
	q.nonEmpty.Broadcast()
}

// takeAll waits for jobs and returns all of them, or none once the queue is closed. It reuses
// the memory of spare.
func (q *ioQueue) takeAll(spare []job.Job) []job.Job {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.jobs) == 0 && !q.closed {
		q.nonEmpty.Wait()
	}
	jobs := q.jobs
	q.jobs = spare[:0]
	return jobs
}

// takeOne waits for a job. It reports false once the queue is closed.
func (q *ioQueue) takeOne() (job.Job, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.jobs) == 0 && !q.closed {
		q.nonEmpty.Wait()
	}
	if q.closed {
		return nil, false
	}
	j := q.jobs[0]
	q.jobs[0] = nil
	q.jobs = q.jobs[1:]
	return j, true
}

// takeMore appends the queued jobs to jobs, without waiting.
func (q *ioQueue) takeMore(jobs []job.Job) []job.Job {
	q.mu.Lock()
	defer q.mu.Unlock()
	jobs = append(jobs, q.jobs...)
	clear(q.jobs)
	q.jobs = q.jobs[:0]
	return jobs
}

// runAll is the only worker of an ordered queue. The jobs that arrive while one batch runs
// form the next batch.
func (h *Host) runAll(q *ioQueue) {
	defer h.recoverCrash("I/O queue")
	var jobs []job.Job
	for {
		jobs = q.takeAll(jobs)
		if len(jobs) == 0 {
			return
		}
		h.run(jobs)
		clear(jobs)
	}
}

func (h *Host) run(jobs []job.Job) {
	results := h.cfg.Run(jobs)
	assert.That(len(results) == len(jobs), "host: not one result for each job")
	h.report(results)
}

func (h *Host) report(results []job.Result) {
	if len(results) == 0 {
		return
	}
	events := make([]broker.Event, len(results))
	for i, r := range results {
		events[i] = broker.JobDone{Result: r}
	}
	h.inbox.post(events)
}

// runLogs is the worker of job.Logs. If Config.Begin allows it, commit groups overlap: while
// one is being synced, the next is written and its early results are reported. Groups finish
// in order, and any other job waits until all of them have finished.
func (h *Host) runLogs(q *ioQueue) {
	defer h.recoverCrash("log I/O queue")
	var inFlight sync.WaitGroup
	defer inFlight.Wait()
	slots, largeSlots := make(chan struct{}, job.MaxFlights), make(chan struct{}, job.MaxLargeFlights)
	lastDone := make(chan struct{}) // closed when the newest commit group has finished
	close(lastDone)
	var jobs []job.Job
	for {
		jobs = q.takeAll(jobs)
		if len(jobs) == 0 {
			return
		}
		for rest := jobs; len(rest) > 0; {
			var f Flight
			if h.cfg.Begin != nil {
				slots <- struct{}{}
				all := q.takeMore(rest)
				if f, rest = h.cfg.Begin(all); f == nil {
					<-slots
				} else {
					clear(all[:len(all)-len(rest)])
				}
			}
			if f == nil {
				<-lastDone
				rest = q.takeMore(rest)
				h.run(rest)
				clear(rest)
				break
			}
			h.report(f.Early())
			previousDone, done := lastDone, make(chan struct{})
			lastDone = done
			large := f.Large()
			if large {
				largeSlots <- struct{}{}
			}
			inFlight.Go(func() {
				defer h.recoverCrash("commit group")
				defer close(done)
				defer func() { <-slots }()
				if large {
					defer func() { <-largeSlots }()
				}
				f.SyncSegments()
				<-previousDone
				h.report(f.Finish())
			})
		}
		clear(jobs)
	}
}

// runOne is one of several workers of a queue whose jobs are independent.
func (h *Host) runOne(q *ioQueue) {
	defer h.recoverCrash("I/O queue")
	for {
		j, ok := q.takeOne()
		if !ok {
			return
		}
		results := h.cfg.Run([]job.Job{j})
		assert.That(len(results) == 1, "host: not one result for each job")
		h.Post(broker.JobDone{Result: results[0]})
	}
}
