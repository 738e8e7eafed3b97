package recording

import (
	"slices"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// A jobKey identifies the pending job that a result belongs to, so that a recording need not store the job.
// Most I/O queues (job.Queue) complete their jobs in order, so the directory and the queue suffice. Jobs of
// the queue job.Reads complete in any order, and also need their ticket, the id that the submitter gave them.
// An unsynced result of an append, which precedes its sync, needs the log and the offset range [from, next).
type jobKey struct {
	dir       job.Dir
	queueKind job.QueueKind
	early     bool
	log       storage.LogID
	from      record.Offset
	next      record.Offset
	ticket    job.Ticket
	isLoad    bool // it is a job.Load, whose tickets are numbered separately
}

// keyOf returns the key of a job's early or final result. j is nil while a result is being decoded.
func keyOf(j job.Job, early bool) jobKey {
	if j == nil {
		return jobKey{}
	}
	// A job may be wrapped with the index of its data directory.
	dir, j := job.Unwrap(j)
	key := jobKey{dir: dir, queueKind: j.Queue(), early: early}
	if key.queueKind == job.Reads {
		_, key.ticket, _ = job.Describe(j)
		_, key.isLoad = j.(job.Load)
	} else if j, ok := j.(job.Append); ok && early {
		key.log = j.Log
		key.from = j.Batches[0].BaseOffset()
		key.next = j.Batches[len(j.Batches)-1].NextOffset()
	}
	return key
}

// jobKey encodes or decodes the fields of a key that its queue uses. The directory and the queue share one
// number.
func (c *coder) jobKey(key *jobKey) {
	queue := uint8(key.dir)*job.NumQueueKinds + uint8(key.queueKind)
	number(c, &queue)
	key.dir = job.Dir(queue / job.NumQueueKinds)
	key.queueKind = job.QueueKind(queue % job.NumQueueKinds)
	switch {
	case key.queueKind == job.Reads:
		number(c, &key.ticket)
		c.boolean(&key.isLoad)
	case key.queueKind == job.Logs:
		c.boolean(&key.early)
		if key.early {
			c.logID(&key.log)
			number(c, &key.from)
			number(c, &key.next)
		}
	}
}

// pendingJobs holds the jobs that await results, by I/O queue and in order of submission.
type pendingJobs [job.NumQueueKinds][]job.Job

func (p *pendingJobs) add(j job.Job) { p[j.Queue()] = append(p[j.Queue()], j) }

// take returns the pending job with the given key, or nil. It removes the job unless the
// result is an early one.
func (p *pendingJobs) take(key jobKey) job.Job {
	queueKind := p[key.queueKind]
	i := slices.IndexFunc(queueKind, func(j job.Job) bool {
		// Only an append can have an unsynced result.
		_, inner := job.Unwrap(j)
		_, isAppend := inner.(job.Append)
		return (isAppend || !key.early) && keyOf(j, key.early) == key
	})
	if i < 0 {
		return nil
	}
	_, j := job.Unwrap(queueKind[i])
	if !key.early {
		p[key.queueKind] = slices.Delete(queueKind, i, i+1)
	}
	return j
}
