package partition

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

const (
	// maxBatchJobs is how many jobs may work on produced batches at once. They share a queue with reads, so
	// the limit leaves one of a server's default number of reader goroutines free.
	maxBatchJobs = 3
	// maxBatchJobBytes bounds the recompressed batches that storage has not written yet. The memory that the transport
	// reserves for a request does not cover them, since they can be far larger than the request.
	maxBatchJobBytes = 32 << 20
	// A batch is small or huge by its decompressed size. One huge batch is worked on at a time, which bounds the memory
	// of decompression.
	maxSmallBatchBytes, minHugeBatchBytes = 64 << 10, 8 << 20
)

// The queues of batch jobs. A check is a job that needs no reservation. Conversions have one queue whatever their size,
// because a later batch of a partition must not take the memory for which an earlier one waits.
const (
	conversions = iota
	smallChecks
	largeChecks
	hugeChecks
	batchQueues
)

// batchJobs submits the jobs that recompress produced batches or search them for invalid records, within the limits
// above. Its queues take turns, and larger checks leave a slot free, so that they cannot starve small ones.
type batchJobs struct {
	waiting   [batchQueues][]batchJob
	lastStart [batchQueues]int64 // the value of starts when each queue last had its turn
	starts    int64
	// largeRunning counts the running checks that are not small, and hugeRunning all jobs on huge batches.
	largeRunning, hugeRunning int
	running                   map[job.Ticket]batchJob
	reservedBytes             int64 // the sum of the reservations that have been taken
}

// A batchJob is a job for one batch of a Produce request. done is called exactly once, with the job's result
// or with the error of its cancellation.
type batchJob struct {
	job          job.Job
	request      *pendingProduce
	payloadBytes int          // of the batch, decompressed
	memory       *reservation // for the result, or nil
	done         local.ResultFunc
}

// A reservation is the part of maxBatchJobBytes for one recompressed batch. It is taken when its job starts, and
// returned when users drops to 0. users is a reference count that starts at 1. produceSlot.pin raises it to keep the
// batch in memory for a further use, such as its append.
type reservation struct {
	bytes int64
	users int
}

func (j batchJob) queue() int {
	switch {
	case j.memory != nil:
		return conversions
	case j.payloadBytes <= maxSmallBatchBytes:
		return smallChecks
	case j.payloadBytes < minHugeBatchBytes:
		return largeChecks
	}
	return hugeChecks
}

func (q *batchJobs) add(j batchJob, out *Output) {
	q.waiting[j.queue()] = append(q.waiting[j.queue()], j)
	q.startWaiting(out)
}

// addFirst is add for a check that must not wait behind the others.
func (q *batchJobs) addFirst(j batchJob, out *Output) {
	q.waiting[j.queue()] = slices.Insert(q.waiting[j.queue()], 0, j)
	q.startWaiting(out)
}

// fits reports whether a job may take a free slot. One job always fits an empty budget.
func (q *batchJobs) fits(j batchJob) bool {
	switch {
	case j.payloadBytes >= minHugeBatchBytes && q.hugeRunning > 0:
		return false
	case j.memory != nil:
		return q.reservedBytes == 0 || q.reservedBytes+j.memory.bytes <= maxBatchJobBytes
	}
	return j.queue() == smallChecks || q.largeRunning < maxBatchJobs-1
}

// count adds delta to the counts of running jobs that include j.
func (q *batchJobs) count(j batchJob, delta int) {
	if j.queue() > smallChecks {
		q.largeRunning += delta
	}
	if j.payloadBytes >= minHugeBatchBytes {
		q.hugeRunning += delta
	}
}

// startWaiting submits the waiting jobs that fit.
func (q *batchJobs) startWaiting(out *Output) {
	for len(q.running) < maxBatchJobs {
		next := -1
		for i, queue := range q.waiting {
			if len(queue) > 0 && q.fits(queue[0]) && (next < 0 || q.lastStart[i] < q.lastStart[next]) {
				next = i
			}
		}
		if next < 0 {
			return
		}
		j := q.waiting[next][0]
		q.waiting[next][0] = batchJob{}
		q.waiting[next] = q.waiting[next][1:]
		q.starts++
		q.lastStart[next] = q.starts
		if j.memory != nil {
			q.reservedBytes += j.memory.bytes
		}
		q.count(j, 1)
		q.running[local.TicketOf(j.job)] = j
		out.Jobs = append(out.Jobs, j.job)
	}
}

func (q *batchJobs) jobDone(res job.Result, at EventTime, out *Output) {
	ticket := local.TicketOf(res.Job)
	j, ok := q.running[ticket]
	assert.That(ok, "partition: batch job completed twice")
	delete(q.running, ticket)
	q.count(j, -1)
	j.done(res, at, out)
	q.startWaiting(out)
}

// shrink reduces a reservation to bytes, and returns the rest to the budget.
func (q *batchJobs) shrink(r *reservation, bytes int64) {
	q.reservedBytes -= r.bytes - bytes
	r.bytes = bytes
}

// release ends one use of a reservation.
func (q *batchJobs) release(r *reservation, out *Output) {
	r.users--
	if r.users == 0 {
		q.shrink(r, 0)
		q.startWaiting(out)
	}
}

// cancel completes with err the waiting jobs of the selected requests.
func (q *batchJobs) cancel(selected func(*pendingProduce) bool, err error, at EventTime, out *Output) {
	var cancelled []batchJob
	for i := range q.waiting {
		q.waiting[i] = slices.DeleteFunc(q.waiting[i], func(j batchJob) bool {
			if !selected(j.request) {
				return false
			}
			cancelled = append(cancelled, j)
			return true
		})
	}
	for _, j := range cancelled {
		if j.memory != nil {
			j.memory.bytes = 0 // it was never taken
		}
		j.done(job.Result{Job: j.job, Err: err}, at, out)
	}
	q.startWaiting(out)
}

// drain rejects the batches that wait for a job, since the store is about to close.
func (q *batchJobs) drain(at EventTime, out *Output) {
	q.cancel(func(*pendingProduce) bool { return true }, errStopping, at, out)
}
