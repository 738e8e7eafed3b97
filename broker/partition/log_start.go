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

// deletionManager tracks the outstanding RaiseStart jobs, and the DeleteRecords requests that wait for their
// results.
type deletionManager struct {
	table     *Table
	waiting   []*pendingDeletion // pending DeleteRecords requests
	checkAt   clock.Instant      // when those are next examined; 0 if there are none
	startJobs map[*Partition]logStartJobs
	diskFull  []*Partition  // followers that had no space to advance their log start offset
	retryAt   clock.Instant // for those in diskFull
}

// logStartJobs describes the outstanding RaiseStart jobs of a log, which advance its log start offset.
type logStartJobs struct {
	to   record.Offset // the log start offset of the last job
	jobs int           // results to come
}

// advanceStart submits a job that advances the log start offset to start, unless the log or an outstanding
// job has reached that offset. It skips a log that is offline or being truncated. The leader's next fetch
// response tells a follower the offset again.
func (dm *deletionManager) advanceStart(p *Partition, start record.Offset, out *Out) {
	inFlight := dm.startJobs[p]
	if start <= max(p.replica.LogStart(), inFlight.to) || p.offlineErr != nil || p.truncating {
		return
	}
	if dm.startJobs == nil {
		dm.startJobs = make(map[*Partition]logStartJobs)
	}
	dm.startJobs[p] = logStartJobs{to: start, jobs: inFlight.jobs + 1}
	// Deleted is the producer state of the deleted batches, which can no longer be rebuilt from the log.
	dm.table.submit(p, job.RaiseStart{Log: p.logID(), Start: start, Deleted: p.snapshotBelow(start)}, out)
}

// deleteBelow makes a leader delete the records below start, in both tiers.
func (dm *deletionManager) deleteBelow(p *Partition, start record.Offset, out *Out) {
	if p.isTiered() {
		dm.table.tier.DeleteBelow(p.logID(), start)
		return
	}
	dm.advanceStart(p, start, out)
}

// followLeaderStart makes a follower adopt its leader's log start offset. It goes no further than the follower's
// own high watermark, so that the log start offset never exceeds that.
func (dm *deletionManager) followLeaderStart(p *Partition, out *Out) {
	if r := &p.replica; r.Following() && dm.table.rescues(p, p.leaderLogStart) {
		dm.advanceStart(p, min(p.leaderLogStart, r.HighWatermark(), p.remoteLog().Start), out)
	} else if r.Following() {
		dm.advanceStart(p, min(p.leaderLogStart, r.HighWatermark()), out)
	}
}

// jobDone takes the result of a RaiseStart job.
func (dm *deletionManager) jobDone(j job.RaiseStart, res job.Result, at Moment, out *Out) {
	p := dm.table.partition(j.Log)
	stale := dm.table.dirs[res.Dir].consumeStaleResult(j.Log)
	if stale || p == nil { // the partition was dropped meanwhile
		return
	}
	if inFlight := dm.startJobs[p]; inFlight.jobs > 1 {
		dm.startJobs[p] = logStartJobs{to: inFlight.to, jobs: inFlight.jobs - 1}
	} else {
		delete(dm.startJobs, p)
	}
	if res.Err == nil {
		p.view = res.View
		advanced := p.replica.LogStartAdvanced(res.View.Start(), epochsOf(res.View))
		if advanced { // tell the delayed fetches and, on a follower, the fetcher
			assert.Reached("partition: records deleted")
			dm.table.fetches.notifyAll(p, at, out)
			dm.table.follower.updatePosition(p, at, out)
		}
	}
	if errors.Is(res.Err, storage.ErrNoSpace) && p.replica.Following() {
		// Retry on a timer, because an idle leader sends no response that would repeat the offset.
		dm.diskFull = append(dm.diskFull, p)
		dm.retryAt = at.Now.Add(diskFullBackoff)
	}
	// A failed job fails the DeleteRecords requests that it would have satisfied.
	for _, req := range dm.waiting {
		for i := range req.pending {
			if pending := &req.pending[i]; res.Err != nil && pending.partition == p && pending.offset <= j.Start {
				pending.err = res.Err
			}
		}
	}
	// Respond to the DeleteRecords requests that now have all their results.
	dm.wake(at, out)
	if isCorruption(res.Err) {
		dm.table.takeOfflineForRecopy(p, res.Err, at, out)
	}
}

// removePartition forgets a dropped partition and returns the number of its outstanding jobs. The caller counts their
// results as stale, so that jobDone does not apply them to a later replica of the same partition.
func (dm *deletionManager) removePartition(p *Partition) int {
	n := dm.startJobs[p].jobs
	delete(dm.startJobs, p)
	return n
}
