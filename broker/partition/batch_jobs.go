package partition

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

const (
	// maxBatchJobs is how many jobs may work on produced batches at once. They share a queue with reads, so
	// the limit leaves one of a server's default number of reader goroutines free.
	maxBatchJobs = 3
	// maxBatchJobBytes bounds the recompressed batches that storage has not written yet. The memory that the transport
	// reserves for a request does not cover them, since they can be far larger than the request.
	maxBatchJobBytes = 32 << 20
)

// batchJobs submits the jobs that recompress produced batches or search them for invalid records. It
// submits them in order and within the limits above.
type batchJobs struct {
	waiting       []batchJob
	running       map[job.Ticket]batchJob
	reservedBytes int64 // the sum of the reservations that have been taken
}

// A batchJob is a job for one batch of a Produce request. done is called exactly once, with the job's result
// or with the error of its cancellation.
type batchJob struct {
	job     job.Job
	ticket  job.Ticket
	request *pendingProduce
	memory  *reservation // for the result, or nil
	done    func(job.Result, Moment, *Out)
}

// A reservation is the part of maxBatchJobBytes for one recompressed batch. It is taken when its job starts, and
// returned when users drops to 0. users is a reference count that starts at 1. produceSlot.pin raises it to keep the
// batch in memory for a further use, such as its append.
type reservation struct {
	bytes int64
	users int
}

func (q *batchJobs) add(j batchJob, out *Out) {
	q.waiting = append(q.waiting, j)
	q.startWaiting(out)
}

// addFirst is add for a job that must not wait behind the others. It must need no memory.
func (q *batchJobs) addFirst(j batchJob, out *Out) {
	q.waiting = slices.Insert(q.waiting, 0, j)
	q.startWaiting(out)
}

// startWaiting submits the waiting jobs that fit. One job always fits an empty budget.
func (q *batchJobs) startWaiting(out *Out) {
	for len(q.waiting) > 0 && len(q.running) < maxBatchJobs {
		j := q.waiting[0]
		if j.memory != nil {
			if q.reservedBytes > 0 && q.reservedBytes+j.memory.bytes > maxBatchJobBytes {
				return
			}
			q.reservedBytes += j.memory.bytes
		}
		q.waiting[0] = batchJob{}
		q.waiting = q.waiting[1:]
		q.running[j.ticket] = j
		out.Jobs = append(out.Jobs, j.job)
	}
}

func (q *batchJobs) jobDone(ticket job.Ticket, res job.Result, at Moment, out *Out) {
	j, ok := q.running[ticket]
	assert.That(ok, "partition: batch job completed twice")
	delete(q.running, ticket)
	j.done(res, at, out)
	q.startWaiting(out)
}

// shrink reduces a reservation to bytes, and returns the rest to the budget.
func (q *batchJobs) shrink(r *reservation, bytes int64) {
	q.reservedBytes -= r.bytes - bytes
	r.bytes = bytes
}

// release ends one use of a reservation.
func (q *batchJobs) release(r *reservation, out *Out) {
	r.users--
	if r.users == 0 {
		q.shrink(r, 0)
		q.startWaiting(out)
	}
}

// cancel completes with err the waiting jobs of the selected requests.
func (q *batchJobs) cancel(selected func(*pendingProduce) bool, err error, at Moment, out *Out) {
	var cancelled []batchJob
	q.waiting = slices.DeleteFunc(q.waiting, func(j batchJob) bool {
		if !selected(j.request) {
			return false
		}
		cancelled = append(cancelled, j)
		return true
	})
	for _, j := range cancelled {
		if j.memory != nil {
			j.memory.bytes = 0 // it was never taken
		}
		j.done(job.Result{Job: j.job, Err: err}, at, out)
	}
	q.startWaiting(out)
}
