package partition

import (
	"errors"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Records are deleted by advancing a log's start offset with a job.RaiseStart. On a leader, DeleteRecords
// requests (delete_records.go) and retention cause that. A follower adopts the start offset that its leader
// reports in fetch responses.

// deletions tracks the outstanding RaiseStart jobs, and the DeleteRecords requests that wait for their
// results.
type deletions struct {
	table   *Table
	waiting []*deletion   // pending DeleteRecords requests
	checkAt clock.Instant // when those are next examined; 0 if there are none
	raising map[*Partition]raising
	full    []*Partition  // followers that had no space to advance their log start offset
	retryAt clock.Instant // for those in full
}

// raising describes the outstanding RaiseStart jobs of a log, which advance its log start offset.
type raising struct {
	to   record.Offset // the log start offset of the last job
	jobs int           // results to come
}

// advanceStart submits a job that advances the log start offset to start, unless the log or an outstanding
// job has reached that offset. It skips a log that is offline or being truncated. The leader's next fetch
// response tells a follower the offset again.
func (ds *deletions) advanceStart(p *Partition, start record.Offset, out *Out) {
	r := ds.raising[p]
	if start <= max(p.replica.LogStart(), r.to) || p.offline != nil || p.resetting {
		return
	}
	if ds.raising == nil {
		ds.raising = make(map[*Partition]raising)
	}
	ds.raising[p] = raising{start, r.jobs + 1}
	// Deleted is the producer state of the deleted batches, which can no longer be rebuilt from the log.
	ds.table.submit(p, job.RaiseStart{Log: p.log(), Start: start, Deleted: p.deletion(start)}, out)
}

// followStart makes a follower adopt its leader's log start offset. It goes no further than the follower's
// own high watermark, so that the log start offset never exceeds that.
func (ds *deletions) followStart(p *Partition, out *Out) {
	if r := &p.replica; r.Following() {
		ds.advanceStart(p, min(p.leaderStart, r.HighWatermark()), out)
	}
}

// startAdvanced takes the result of a RaiseStart job.
func (ds *deletions) startAdvanced(j job.RaiseStart, res job.Result, at Moment, out *Out) {
	p := ds.table.partition(j.Log)
	if ds.table.dirs[res.Dir].discardStale(j.Log) || p == nil { // the partition was dropped meanwhile
		return
	}
	if r := ds.raising[p]; r.jobs > 1 {
		ds.raising[p] = raising{r.to, r.jobs - 1}
	} else {
		delete(ds.raising, p)
	}
	if res.Err == nil {
		p.view = res.View
		// Raised passes the new offset and leader epochs to the replica. If the offset has advanced, tell the
		// delayed fetches and, on a follower, the fetcher.
		if p.replica.Raised(res.View.Start(), epochsOf(res.View)) {
			assert.Reached("partition: records deleted")
			ds.table.fetches.notify(p, false, at, out)
			ds.table.follower.updatePosition(p, at, out)
		}
	}
	if errors.Is(res.Err, storage.ErrNoSpace) && p.replica.Following() {
		// Retry on a timer, because an idle leader sends no response that would repeat the offset.
		ds.full = append(ds.full, p)
		ds.retryAt = at.Now.Add(fullPause)
	}
	// A failed job fails the DeleteRecords requests that it would have satisfied.
	for _, d := range ds.waiting {
		for i := range d.open {
			if o := &d.open[i]; res.Err != nil && o.part == p && o.offset <= j.Start {
				o.err = res.Err
			}
		}
	}
	// Respond to the DeleteRecords requests that now have all their results.
	ds.check(at, out)
	if errors.As(res.Err, new(*storage.DamageError)) {
		ds.table.markOffline(p, res.Err, at, out)
	}
}

// forget removes a dropped partition and returns the number of its outstanding jobs.
func (ds *deletions) forget(p *Partition) int {
	n := ds.raising[p].jobs
	delete(ds.raising, p)
	return n
}
