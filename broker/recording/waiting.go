package recording

import (
	"slices"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// A jobKey identifies the pending job that a result belongs to, so that a recording need not store the job.
// Most I/O queues (job.Lane) complete their jobs in order, so the directory and the queue suffice. Jobs of
// the queue job.Reads complete in any order, and also need their ticket, the id that the submitter gave them.
// An early result of an append, which precedes its sync, needs the log and the offset range [from, next).
type jobKey struct {
	dir    job.Dir
	lane   job.Lane
	early  bool
	log    storage.LogID
	from   record.Offset
	next   record.Offset
	ticket job.Ticket
	loads  bool // it is a job.Load, whose tickets are numbered separately
}

// keyOf returns the key of a job's early or final result. j is nil while a result is being decoded.
func keyOf(j job.Job, early bool) jobKey {
	if j == nil {
		return jobKey{}
	}
	dir, j := job.Unwrap(j)
	n := jobKey{dir: dir, lane: j.Lane(), early: early}
	switch j := j.(type) {
	case job.Append:
		if early {
			n.log, n.from, n.next = j.Log, j.Batches[0].BaseOffset(), j.Batches[len(j.Batches)-1].NextOffset()
		}
	case job.Read:
		n.ticket = j.Ticket
	case job.Lookup:
		n.ticket = j.Ticket
	case job.FindExpired:
		n.ticket = j.Ticket
	case job.Scrub:
		n.ticket = j.Ticket
	case job.Inspect:
		n.ticket = j.Ticket
	case job.ReadCopy:
		n.ticket = j.Ticket
	case job.Recompress:
		n.ticket = j.Ticket
	case job.FindInvalid:
		n.ticket = j.Ticket
	case job.ReadBatches:
		n.ticket = j.Ticket
	case job.Load:
		n.ticket, n.loads = j.Ticket, true
	}
	return n
}

// jobKey encodes or decodes the fields of a key that its queue uses. The directory and the queue share one
// number.
func (c *coder) jobKey(n *jobKey) {
	queue := uint8(n.dir)*job.Lanes + uint8(n.lane)
	number(c, &queue)
	n.dir, n.lane = job.Dir(queue/job.Lanes), job.Lane(queue%job.Lanes)
	switch {
	case n.lane == job.Reads:
		number(c, &n.ticket)
		c.flag(&n.loads)
	case n.lane == job.Logs:
		if c.flag(&n.early); n.early {
			c.log(&n.log)
			number(c, &n.from)
			number(c, &n.next)
		}
	}
}

// pendingJobs holds the jobs that await results, by I/O queue and in order of submission.
type pendingJobs [job.Lanes][]job.Job

func (w *pendingJobs) add(j job.Job) { w[j.Lane()] = append(w[j.Lane()], j) }

// take returns the pending job with the given key, or nil. It removes the job unless the
// result is an early one.
func (w *pendingJobs) take(n jobKey) job.Job {
	lane := w[n.lane]
	i := slices.IndexFunc(lane, func(j job.Job) bool {
		_, inner := job.Unwrap(j)
		_, appends := inner.(job.Append)
		return (appends || !n.early) && keyOf(j, n.early) == n
	})
	if i < 0 {
		return nil
	}
	_, j := job.Unwrap(lane[i])
	if !n.early {
		w[n.lane] = slices.Delete(lane, i, i+1)
	}
	return j
}
