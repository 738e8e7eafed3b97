// Package objectqueue schedules a node's tasks on its object store. It bounds their concurrency and memory, backs
// off while the store fails, and keeps tasks away from a store that is not the cluster's.
//
// The queue never repeats a task, because a repeated upload needs a new key. If an error concerns the whole store
// (objstore.StoreFailed), the caller may submit the next attempt at once, since the queue backs off for it. Callers
// bound the number of their waiting tasks.
package objectqueue

import (
	"errors"
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// TransferBytes is the memory for the objects that the tasks of one class read or write.
const TransferBytes = 128 << 20

// maxMemoryBytes limits the memory of the running tasks of each class, or kind of task. A larger task runs alone.
// Cleanups have room for listings beside the objects that they read.
var maxMemoryBytes = [objstore.Classes]int64{objstore.Download: TransferBytes, objstore.Upload: TransferBytes, objstore.Cleanup: TransferBytes + 32<<20}

// Output is the output of a Queue.
type Output struct {
	Started    []Started
	Finished   []Finished
	LogEntries []component.LogEntry
}

// Started is a task that the host must run.
type Started struct {
	ID   objstore.TaskID
	Task objstore.Task
}

// Finished is the outcome of a submitted task.
type Finished struct {
	Task objstore.Task
	objstore.Output
	Err error
}

// Queue holds the tasks of one node. It does no I/O: Submit queues a task, Poll outputs it for the host to run, and
// Done takes its result.
//
// The queue also runs a periodic task of its own, the probe. That checks that the store responds and has this
// cluster's marker, an object with which a cluster claims a store (see claimTask). Other tasks start only while the
// store is known to be the cluster's (probe.owned).
type Queue struct {
	classes [objstore.Classes]classQueue
	running map[objstore.TaskID]runningTask
	lastID  objstore.TaskID
	probe   probe
	traffic objstore.Traffic
	// lastWarning is when a failure was last logged, or clock.Never. warned is set until the recovery is logged.
	lastWarning clock.Instant
	warned      bool
}

// classQueue has the tasks of one class. Each class backs off by itself, since a store may reject writes and still
// serve reads.
type classQueue struct {
	waiting      []objstore.Task // oldest first
	running      int
	runningBytes int64
	maxRunning   int
	maxBytes     int64
	backoff      backoff
	completed    int64
	failed       int64
	taskTime     time.Duration // of the completed and failed tasks
}

type runningTask struct {
	task    objstore.Task
	started clock.Instant
}

// New returns a queue that runs one task of each class at a time. fresh is a random id, which becomes the store's id
// if this node is the one that writes the marker.
func New(clusterID string, fresh objstore.StoreID) *Queue {
	q := &Queue{running: map[objstore.TaskID]runningTask{}, lastWarning: clock.Never}
	q.probe.task = claimTask{clusterID: clusterID, fresh: fresh}
	for class := range q.classes {
		q.classes[class].maxRunning = 1
		q.classes[class].maxBytes = maxMemoryBytes[class]
	}
	return q
}

// SetConcurrency sets how many tasks of a class may run at once.
func (q *Queue) SetConcurrency(class objstore.Class, tasks int) { q.classes[class].maxRunning = tasks }

// SetTransferBytes replaces TransferBytes for this queue.
func (q *Queue) SetTransferBytes(bytes int64) {
	for class := range q.classes {
		q.classes[class].maxBytes = maxMemoryBytes[class] * bytes / TransferBytes
	}
}

// Submit queues a task, which a later Poll starts. It appears in Output.Finished exactly once.
func (q *Queue) Submit(task objstore.Task) {
	c := &q.classes[task.Class()]
	c.waiting = append(c.waiting, task)
}

// NextWake returns when Poll has something to start, or clock.Never.
func (q *Queue) NextWake() clock.Instant {
	next := q.nextProbe()
	for class := range objstore.Class(objstore.Classes) {
		next = min(next, q.nextStart(class))
	}
	return next
}

// nextStart returns when the oldest waiting task of a class may start, or clock.Never if that depends on a result.
func (q *Queue) nextStart(class objstore.Class) clock.Instant {
	c := &q.classes[class]
	if len(c.waiting) == 0 || !q.probe.owned {
		return clock.Never
	}
	fits := c.running < c.maxRunning && c.runningBytes+c.waiting[0].MemoryBytes() <= c.maxBytes
	// While the store fails, one task at a time finds out whether it is back.
	if c.running > 0 && (!fits || c.backoff.failing()) {
		return clock.Never
	}
	return c.backoff.resumeAt
}

// Poll starts the tasks that may run now.
func (q *Queue) Poll(now clock.Instant, out *Output) {
	if q.nextProbe() <= now {
		q.probe.running = q.start(q.probe.task, q.probe.task, now, out)
	}
	for class := range objstore.Class(objstore.Classes) {
		c := &q.classes[class]
		for q.nextStart(class) <= now {
			task := c.waiting[0]
			c.waiting[0] = nil
			c.waiting = c.waiting[1:]
			c.running++
			c.runningBytes += task.MemoryBytes()
			q.start(task, checkedTask{task, q.probe.task.marker(q.StoreID())}, now, out)
		}
	}
}

// start has the host execute run on behalf of task.
func (q *Queue) start(task, run objstore.Task, now clock.Instant, out *Output) objstore.TaskID {
	q.lastID++
	q.running[q.lastID] = runningTask{task, now}
	out.Started = append(out.Started, Started{q.lastID, run})
	return q.lastID
}

// Done takes the result of a started task.
func (q *Queue) Done(res objstore.Result, now clock.Instant, out *Output) {
	r, ok := q.running[res.ID]
	assert.That(ok, "objectqueue: result of a task that is not running")
	delete(q.running, res.ID)
	q.traffic.Add(res.Traffic)
	if res.ID == q.probe.running {
		q.probeDone(r, res, now, out)
	} else {
		q.classes[r.task.Class()].done(r, res, now)
		out.Finished = append(out.Finished, Finished{r.task, res.Output, res.Err})
		if errors.Is(res.Err, objstore.ErrWrongStore) && q.probe.owned {
			q.probe.owned, q.probe.due = false, now
		}
	}
	q.logHealth(res.Err, now, out)
}

func (c *classQueue) done(r runningTask, res objstore.Result, now clock.Instant) {
	c.running--
	c.runningBytes -= r.task.MemoryBytes()
	c.taskTime += now.Sub(r.started)
	if res.Err == nil {
		c.completed++
	} else {
		c.failed++
	}
	switch {
	case objstore.StoreFailed(res.Err):
		c.backoff.fail(res.Err, r.started, now)
	case res.Traffic.Requests() > 0: // a task that sent no request does not show that the store works
		c.backoff = backoff{}
	}
}

// warningInterval is the least time between two log lines about failures of the store.
const warningInterval = time.Minute

// logHealth logs a failure of the store, or the recovery from a logged one.
func (q *Queue) logHealth(err error, now clock.Instant, out *Output) {
	mayWarn := q.lastWarning == clock.Never || now.Sub(q.lastWarning) >= warningInterval
	switch {
	case objstore.StoreFailed(err) && mayWarn:
		q.lastWarning, q.warned = now, true
		level := slog.LevelError
		if objstore.Retriable(err) {
			level = slog.LevelWarn
		}
		out.LogEntries = append(out.LogEntries, component.LogEntry{Level: level, Text: "object store request failed; retrying",
			Attrs: []slog.Attr{slog.String("err", err.Error())}})
	case q.warned && q.Status(now).Err == nil:
		q.warned = false
		out.LogEntries = append(out.LogEntries, component.LogEntry{Level: slog.LevelInfo, Text: "object store has recovered"})
	}
}
