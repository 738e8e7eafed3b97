package cluster

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// diskIO runs the disk jobs of one process. It runs everything in a queue at one instant
// and delivers the results later. The power may fail at any file-system call.
type diskIO struct {
	m           *Machine
	store       *job.Holder
	queues      [job.Reads]ioQueue
	queuedReads []job.Job
	reads       map[uint64]job.Result // completed and not delivered
	lastID      uint64                // of a read or a commit group
}

// ioQueue is one queue of jobs, with the state of its worker.
type ioQueue struct {
	job.Queue
	scheduled    bool         // runQueue will be called
	running      bool         // the results of the last jobs are not delivered
	commits      []*commit    // in flight, oldest first
	completions  []completion // in the order of delivery
	lastDelivery clock.Instant
}

type completion struct {
	results  []job.Result
	ofCommit bool
}

type commit struct {
	id     uint64
	group  *job.Flight
	synced bool
}

func (q *ioQueue) canFinish() bool { return len(q.commits) > 0 && q.commits[0].synced }

func newDiskIO(m *Machine) *diskIO {
	return &diskIO{m: m, store: job.NewHolder(m.NewFileSystem(), storageConfig(&m.cluster.Config)), reads: map[uint64]job.Result{}}
}

func (d *diskIO) busy() bool {
	return len(d.queuedReads) > 0 || slices.ContainsFunc(d.queues[:], func(q ioQueue) bool { return !q.Idle() || len(q.completions) > 0 })
}

// Submit implements broker.Disk.
func (d *diskIO) Submit(j job.Job) {
	m, lane := d.m, j.Lane()
	m.cluster.Check.Submitted(m.Index, j)
	m.cluster.Camera.Submit(m.Index, j)
	if lane == job.Reads {
		d.queuedReads = append(d.queuedReads, j)
		m.after(d.readDelay(), whatRead, 0)
	} else {
		d.queues[lane].Add(j)
		d.schedule(lane)
	}
}

func (d *diskIO) schedule(lane job.Lane) {
	if q := &d.queues[lane]; !q.scheduled && !q.running && q.Runnable() {
		q.scheduled = true
		d.m.after(d.delay(), whatRunQueue, uint64(lane))
	}
}

func (d *diskIO) delay() time.Duration {
	m, now := d.m, d.m.cluster.Kernel.Now()
	delay := kernel.Skewed(m.delays, 10*time.Microsecond, time.Duration(m.cluster.Config.DiskMicros)*time.Microsecond)
	if m.DiskSlowUntil > now {
		delay *= 50
	}
	return delay + max(0, m.DiskHungUntil.Sub(now))
}

func (d *diskIO) readDelay() time.Duration {
	delay := d.delay()
	d.m.readUntil = max(d.m.readUntil, d.m.cluster.Kernel.Now().Add(delay))
	return delay
}

// runQueue begins the commit groups at the head of a queue, or runs its jobs together.
func (d *diskIO) runQueue(lane job.Lane) {
	q := &d.queues[lane]
	q.scheduled = false
	jobs := q.Take()
	for lane == job.Logs && len(jobs) > 0 {
		var group *job.Flight
		var rest []job.Job
		if !d.call("begin", lane, len(jobs), func() { group, rest = job.Begin(d.store, jobs) }) {
			return
		}
		if group == nil {
			break
		}
		d.lastID++
		q.commits = append(q.commits, &commit{id: d.lastID, group: group})
		q.Began(group.Large(), rest)
		if early := group.Early(); len(early) > 0 {
			d.m.cluster.Count("append shown early")
			d.complete(lane, completion{early, true})
		}
		d.m.after(d.delay()+d.m.cluster.SyncDelay+d.m.CommitDelay, whatSync, d.lastID)
		jobs = q.Take()
	}
	if len(jobs) > 0 && q.RunsAlone(jobs) {
		if results, ok := d.run(jobs); ok {
			q.running = true
			d.complete(lane, completion{results: results})
		}
	}
}

// syncCommit makes the segments of a commit group durable.
func (d *diskIO) syncCommit(id uint64) {
	for _, c := range d.queues[job.Logs].commits {
		if c.id == id {
			if !d.call("sync", job.Logs, 0, c.group.SyncSegments) {
				return
			}
			c.synced = true
		}
	}
	d.scheduleFinish()
}

func (d *diskIO) scheduleFinish() {
	if d.queues[job.Logs].canFinish() {
		d.m.after(d.delay()/4, whatFinish, 0)
	}
}

func (d *diskIO) finishCommit() {
	q := &d.queues[job.Logs]
	if !q.canFinish() {
		return
	}
	oldest := q.commits[0]
	q.commits = q.commits[1:]
	var results []job.Result
	if !d.call("finish", job.Logs, 0, func() { results = oldest.group.Finish() }) {
		return
	}
	d.m.cluster.Count("commit group overlapped")
	d.complete(job.Logs, completion{results, true})
	d.scheduleFinish()
	q.Finished()
	d.schedule(job.Logs)
}

// run runs jobs, and reports whether the process has survived them.
func (d *diskIO) run(jobs []job.Job) (results []job.Result, ok bool) {
	if _, closes := jobs[len(jobs)-1].(job.Close); closes {
		d.m.storeClosing = true
	}
	if !d.call("ran", jobs[0].Lane(), len(jobs), func() { results = job.Run(d.store, jobs) }) {
		return nil, false
	}
	if len(results) != len(jobs) {
		d.m.cluster.Check.Violate("one result for each job", "%d jobs, %d results", len(jobs), len(results))
	}
	return results, true
}

// call runs storage code, and reports whether the process has survived it.
func (d *diskIO) call(what string, lane job.Lane, jobs int, f func()) bool {
	m, c := d.m, d.m.cluster
	before := failedSyncs(m.Disk)
	m.guard(f)
	if m.syncFailedAt == 0 && failedSyncs(m.Disk) > before {
		m.syncFailedAt = max(c.Kernel.Now(), m.DiskHungUntil) // the node cannot learn of it earlier
		c.Check.Unsynced(m.Index)
	}
	c.Check.ReadErrors = c.Check.ReadErrors || m.Disk.Hits(simdisk.ReadError) > 0
	c.Kernel.Trace.Event(m.Name, what, uint64(lane), uint64(jobs), uint64(m.Disk.Sum()))
	if c.Camera != nil {
		c.Camera.Disk(m.Index, m.Disk.Used(), m.Disk.Pending())
	}
	if m.Disk.Crashed() {
		m.PowerOff()
	}
	return m.Node != nil
}

func failedSyncs(disk *simdisk.Disk) int64 {
	return disk.Hits(simdisk.SyncError) + disk.Hits(simdisk.FullSync)
}

// complete schedules the delivery of results, in the order of their queue.
func (d *diskIO) complete(lane job.Lane, done completion) {
	q, k := &d.queues[lane], d.m.cluster.Kernel
	q.completions = append(q.completions, done)
	delay := d.delay()
	if !done.ofCommit {
		delay += d.m.cluster.SyncDelay
	}
	q.lastDelivery = max(q.lastDelivery, k.Now().Add(delay))
	d.m.after(q.lastDelivery.Sub(k.Now()), whatResults, uint64(lane))
}

func (d *diskIO) deliver(lane job.Lane) {
	q := &d.queues[lane]
	done := q.completions[0]
	q.completions = q.completions[1:]
	for _, r := range done.results {
		if r.Recovered != nil {
			d.checkRecovery(r.Recovered)
		}
		if d.m.step(broker.JobDone{Result: r}); d.m.Node == nil {
			return
		}
	}
	if !done.ofCommit {
		q.running = false
	}
	d.schedule(lane)
}

func (d *diskIO) checkRecovery(r *storage.Recovered) {
	m, c := d.m, d.m.cluster
	markerReadable := m.diskErrors() == m.errorsAtBoot
	c.Check.Recovered(m.Index, r, m.afterCleanStop && markerReadable, m.storeClosing || m.afterCleanStop)
	m.storeClosing = false
	c.Count("recovery")
	if r.Groups > 0 {
		c.Count("recovery replayed the journal")
	}
}

// runRead runs one read. Reads may overtake each other.
func (d *diskIO) runRead() {
	next := d.queuedReads[:1:1]
	d.queuedReads = d.queuedReads[1:]
	if results, ok := d.run(next); ok && len(results) == 1 {
		d.lastID++
		d.reads[d.lastID] = d.withLowSpace(results[0])
		d.m.after(d.readDelay(), whatReadDone, d.lastID)
	}
}

func (d *diskIO) deliverRead(id uint64) {
	r := d.reads[id]
	delete(d.reads, id)
	d.m.step(broker.JobDone{Result: r})
}

// withLowSpace applies swarm.Cleanup.LowSpace to a measurement of the disk.
func (d *diskIO) withLowSpace(r job.Result) job.Result {
	cfg := &d.m.cluster.Config.Cleanup
	if _, measures := r.Job.(job.Space); measures && r.Err == nil && cfg.LowSpace == 1 && cfg.ReserveBytes > 0 {
		low := cfg.ReserveBytes * 3 / 2
		if r.Space.Total == 0 || r.Space.Free > low {
			r.Space.Total, r.Space.Free = 2*low, low
		}
	}
	return r
}
