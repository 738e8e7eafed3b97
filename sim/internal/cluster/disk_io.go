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

// diskIO runs the disk jobs of one process. Storage code takes no simulated time, so latency comes from
// timers before it runs and before its results are delivered. Machine.fire dispatches those timers to the
// methods here. The power may fail at any file-system call.
//
// Every job belongs to a lane (job.Lane): log writes, metadata log writes, background work or reads. Each
// disk has a queue for each lane but reads, whose jobs run and complete in order. A job takes one of three
// paths:
//
//   - A read runs by itself, and may overtake others: runRead, deliverRead.
//   - Large or replicated appends form a commit group, which shares one sync and may overlap with the next
//     group: runQueue, syncCommit, finishCommit, deliver.
//   - All other jobs of a queue run together in one call: runQueue, deliver.
type diskIO struct {
	m           *Machine
	stores      []*job.Holder         // by job.Dir
	queues      []ioQueue             // by ioQueue.id
	queuedReads []job.Job             // submitted and not run, oldest first
	reads       map[uint64]job.Result // results of reads that are not delivered, by id
	lastID      uint64                // the latest id given to a read or a commit group
}

// ioQueue is one queue of jobs, with the state of its worker.
type ioQueue struct {
	job.Queue
	dir          job.Dir
	lane         job.Lane
	scheduled    bool          // runQueue will be called
	running      bool          // jobs other than a commit group have run, and await delivery
	commits      []*commit     // in flight, oldest first
	completions  []completion  // in the order of delivery
	lastDelivery clock.Instant // when the newest completion is due
}

// completion holds results that await delivery to the node. ofCommit says that they come from a commit
// group.
type completion struct {
	results  []job.Result
	ofCommit bool
}

// commit is a commit group in flight. It has three steps: job.Begin writes the segments, SyncSegments makes
// them durable, and Finish commits the group to the write-ahead journal. Each is a separate event, so that
// faults can occur between them.
type commit struct {
	id     uint64
	group  *job.Flight
	synced bool
}

func (q *ioQueue) canFinish() bool { return len(q.commits) > 0 && q.commits[0].synced }

// id returns the queue's index in diskIO.queues. job.Reads is the last lane and has no queue, so its value
// is the number of queues per disk.
func (q *ioQueue) id() uint64 { return uint64(q.dir)*uint64(job.Reads) + uint64(q.lane) }

func (d *diskIO) queue(id uint64) *ioQueue { return &d.queues[id] }

// open creates a store holder and job queues for each of the given number of disks.
func (d *diskIO) open(disks int) {
	for dir := range job.Dir(disks) {
		d.stores = append(d.stores, job.NewHolder(d.m.NewFileSystem(dir), storageConfig(&d.m.cluster.Config)))
		for lane := range job.Reads {
			d.queues = append(d.queues, ioQueue{dir: dir, lane: lane})
		}
	}
}

func (d *diskIO) busy() bool {
	return len(d.queuedReads) > 0 || slices.ContainsFunc(d.queues, func(q ioQueue) bool { return !q.Idle() || len(q.completions) > 0 })
}

// Submit queues a job, which may be wrapped with the directory that it is for. It implements broker.Disk.
func (d *diskIO) Submit(addressed job.Job) {
	m := d.m
	dir, j := job.Unwrap(addressed)
	m.cluster.Check.Submitted(m.Index, addressed)
	m.cluster.Camera.Submit(m.Index, j)
	if j.Lane() == job.Reads {
		d.queuedReads = append(d.queuedReads, addressed)
		m.after(d.readDelay(), whatRead, 0)
		return
	}
	q := d.queue((&ioQueue{dir: dir, lane: j.Lane()}).id())
	q.Add(j)
	d.schedule(q)
}

func (d *diskIO) schedule(q *ioQueue) {
	if !q.scheduled && !q.running && q.Runnable() {
		q.scheduled = true
		d.m.after(d.delay(), whatRunQueue, q.id())
	}
}

// delay draws the latency of one disk operation, including the effect of a slow or hung disk.
func (d *diskIO) delay() time.Duration {
	m, now := d.m, d.m.cluster.Kernel.Now()
	delay := kernel.Skewed(m.delays, 10*time.Microsecond, time.Duration(m.cluster.Config.DiskMicros)*time.Microsecond)
	if m.DiskSlowUntil > now {
		delay *= 50
	}
	return delay + max(0, m.DiskHungUntil.Sub(now))
}

// readDelay draws the latency of a read and extends Machine.readUntil, until which a late Fetch response is
// excused.
func (d *diskIO) readDelay() time.Duration {
	delay := d.delay()
	d.m.readUntil = max(d.m.readUntil, d.m.cluster.Kernel.Now().Add(delay))
	return delay
}

// runQueue runs the queued jobs. It first begins a commit group for the appends at the head of the log
// queue, for as long as job.Begin accepts them. The remaining jobs must not overlap with a commit group.
// They run now if none is in flight, and otherwise q.RunsAlone puts them back in the queue.
func (d *diskIO) runQueue(q *ioQueue) {
	q.scheduled = false
	jobs := q.Take()
	for q.lane == job.Logs && len(jobs) > 0 {
		var group *job.Flight
		var rest []job.Job
		if !d.call("begin", q.dir, q.lane, len(jobs), func() { group, rest = job.Begin(d.stores[q.dir], jobs) }) {
			return
		}
		if group == nil {
			break
		}
		d.lastID++
		q.commits = append(q.commits, &commit{id: d.lastID, group: group})
		// Began puts the remaining jobs back. Early results tell the node that appends are readable,
		// although they are not durable yet.
		q.Began(group.Large(), rest)
		if early := group.Early(); len(early) > 0 {
			d.m.cluster.Count("append shown early")
			d.complete(q, completion{early, true})
		}
		d.m.after(d.delay()+d.m.cluster.SyncDelay+d.m.CommitDelay, whatSync, d.lastID)
		jobs = q.Take()
	}
	if len(jobs) > 0 && q.RunsAlone(jobs) {
		if results, ok := d.run(q.dir, jobs); ok {
			q.running = true
			d.complete(q, completion{results: results})
		}
	}
}

// syncCommit makes the segments of a commit group durable.
func (d *diskIO) syncCommit(id uint64) {
	for i := range d.queues {
		for _, c := range d.queues[i].commits {
			if q := &d.queues[i]; c.id == id && d.call("sync", q.dir, job.Logs, 0, c.group.SyncSegments) {
				c.synced = true
				d.scheduleFinish(q)
			}
		}
	}
}

func (d *diskIO) scheduleFinish(q *ioQueue) {
	if q.canFinish() {
		d.m.after(d.delay()/4, whatFinish, q.id())
	}
}

// finishCommit commits the oldest group of a queue, if its segments are synced.
func (d *diskIO) finishCommit(q *ioQueue) {
	if !q.canFinish() {
		return
	}
	oldest := q.commits[0]
	q.commits = q.commits[1:]
	var results []job.Result
	if !d.call("finish", q.dir, job.Logs, 0, func() { results = oldest.group.Finish() }) {
		return
	}
	d.m.cluster.Count("commit group overlapped")
	d.complete(q, completion{results, true})
	d.scheduleFinish(q)
	q.Finished()
	d.schedule(q)
}

// run runs jobs, and reports whether the process has survived them.
func (d *diskIO) run(dir job.Dir, jobs []job.Job) (results []job.Result, ok bool) {
	if _, closes := jobs[len(jobs)-1].(job.Close); closes {
		d.m.drives[dir].storeClosing = true
	}
	if !d.call("ran", dir, jobs[0].Lane(), len(jobs), func() { results = job.Run(d.stores[dir], jobs) }) {
		return nil, false
	}
	if len(results) != len(jobs) {
		d.m.cluster.Check.Violate("one result for each job", "%d jobs, %d results", len(jobs), len(results))
	}
	return results, true
}

// call runs storage code f on a disk, and reports whether the process has survived it: f may panic or meet a
// power cut. what, lane and jobs describe the call in the trace.
func (d *diskIO) call(what string, dir job.Dir, lane job.Lane, jobs int, f func()) bool {
	m, c := d.m, d.m.cluster
	disk, drive := m.DiskAt(dir), &m.drives[dir]
	before := failedSyncs(disk)
	m.guard(f)
	// After the first failed sync, the node must stop using the disk soon, which Machine.afterStep checks.
	// The checker is told that unsynced writes may be lost.
	if drive.syncFailedAt == 0 && failedSyncs(disk) > before {
		if !drive.failed {
			drive.syncFailedAt = max(c.Kernel.Now(), m.DiskHungUntil) // the node cannot learn of it earlier
		}
		c.Check.Unsynced(m.Index)
	}
	c.Check.ReadErrors = c.Check.ReadErrors || m.sumDisks(func(disk *simdisk.Disk) int64 { return disk.Hits(simdisk.ReadError) }) > 0
	c.Kernel.Trace.Event(m.Name, what, uint64(dir)*job.Lanes+uint64(lane), uint64(jobs), uint64(disk.Sum()))
	if c.Camera != nil {
		c.Camera.Disk(m.Index, m.sumDisks((*simdisk.Disk).Used), m.sumDisks((*simdisk.Disk).Pending))
	}
	if m.powerLost() {
		m.PowerOff()
	}
	return m.Node != nil
}

func failedSyncs(disk *simdisk.Disk) int64 {
	return disk.Hits(simdisk.SyncError) + disk.Hits(simdisk.FullSync)
}

// complete schedules the delivery of results, in the order of their queue.
func (d *diskIO) complete(q *ioQueue, done completion) {
	k := d.m.cluster.Kernel
	q.completions = append(q.completions, done)
	delay := d.delay()
	if !done.ofCommit {
		delay += d.m.cluster.SyncDelay
	}
	q.lastDelivery = max(q.lastDelivery, k.Now().Add(delay))
	d.m.after(q.lastDelivery.Sub(k.Now()), whatResults, q.id())
}

// deliver gives the node the results of the queue's oldest completion, unless the process ends meanwhile.
func (d *diskIO) deliver(q *ioQueue) {
	done := q.completions[0]
	q.completions = q.completions[1:]
	for _, r := range done.results {
		if r.Dir = q.dir; r.Recovered != nil {
			d.checkRecovery(q.dir, r.Recovered)
		}
		if d.m.step(broker.JobDone{Result: r}); d.m.Node == nil {
			return
		}
	}
	if !done.ofCommit {
		q.running = false
	}
	d.schedule(q)
}

// checkRecovery passes the result of a recovery to the replication checker. It also tells the checker
// whether the store must have found the clean-shutdown marker, and whether it may have.
func (d *diskIO) checkRecovery(dir job.Dir, r *storage.Recovered) {
	m, c := d.m, d.m.cluster
	drive := &m.drives[dir]
	// The store must find the marker if the previous process closed it and no disk error has occurred
	// since. It may also find the marker after a Close that did not complete.
	closed, markerReadable := m.afterCleanStop && drive.wasClosed, diskErrors(m.DiskAt(dir)) == drive.errorsAtBoot
	c.Check.DirRecovered(m.Index, dir, r, closed && markerReadable, drive.storeClosing || closed)
	drive.storeClosing = false
	c.Count("recovery")
	if r.Groups > 0 {
		c.Count("recovery replayed the journal")
	}
}

// runRead runs one read. Reads may overtake each other.
func (d *diskIO) runRead() {
	dir, next := job.Unwrap(d.queuedReads[0])
	d.queuedReads = d.queuedReads[1:]
	if results, ok := d.run(dir, []job.Job{next}); ok && len(results) == 1 {
		results[0].Dir = dir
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

// withLowSpace falsifies a free-space result in runs with swarm.Cleanup.LowSpace: it reports at most 1.5
// times the reserve, so that the node always acts as if space were low.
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
