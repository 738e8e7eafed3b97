package partition

import (
	"errors"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/repair"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Records are deleted by advancing a log's start offset with a job.RaiseStart. On a leader, DeleteRecords
// requests (delete_records.go) and retention cause that. A follower adopts the start offset that its leader
// reports in fetch responses.

// deletionManager tracks the outstanding RaiseStart jobs, and the DeleteRecords requests that wait for their
// results.
type deletionManager struct {
	*local.Catalog
	table     *Table
	waiting   []*pendingDeletion // pending DeleteRecords requests
	checkAt   clock.Instant      // when those are next examined, or clock.Never
	startJobs map[*local.Partition]logStartJobs
	diskFull  []*local.Partition // followers that had no space to advance their log start offset
	retryAt   clock.Instant      // for those in diskFull
}

// logStartJobs describes the outstanding RaiseStart jobs of a log, which advance its log start offset.
type logStartJobs struct {
	to   record.Offset // the log start offset of the last job
	jobs int           // results to come
}

// advanceStart submits a job that advances the log start offset to start, unless the log or an outstanding
// job has reached that offset. It skips a log that is offline or being truncated. The leader's next fetch
// response tells a follower the offset again.
func (dm *deletionManager) advanceStart(p *local.Partition, start record.Offset, out *Output) {
	inFlight := dm.startJobs[p]
	if start <= max(p.Replica.LogStart(), inFlight.to) || p.OfflineErr != nil || p.Truncating {
		return
	}
	dm.startJobs[p] = logStartJobs{to: start, jobs: inFlight.jobs + 1}
	dm.table.submit(p, dm.table.raiseStartJob(p, start), out)
}

// deleteBelow makes a leader delete the records below start, in both tiers.
func (dm *deletionManager) deleteBelow(p *local.Partition, start record.Offset, out *Output) {
	if p.IsTiered() {
		dm.table.tier.DeleteBelow(p.LogID(), start)
		return
	}
	dm.advanceStart(p, start, out)
}

// followLeaderStart makes a follower adopt its leader's log start offset. It goes no further than the follower's
// own high watermark, so that the log start offset never exceeds that.
func (dm *deletionManager) followLeaderStart(p *local.Partition, out *Output) {
	if r := &p.Replica; r.Following() && (dm.table.rescues.keeps(p, p.LeaderLogStart) || dm.table.rescues.retains(p)) {
		dm.advanceStart(p, min(p.LeaderLogStart, r.HighWatermark(), p.RemoteLog().Start), out)
	} else if r.Following() {
		dm.advanceStart(p, min(p.LeaderLogStart, r.HighWatermark()), out)
	}
}

func (dm *deletionManager) jobDone(res job.Result, at EventTime, out *Output) {
	j := res.Job.(job.RaiseStart)
	p := dm.PartitionForResult(res.Dir, j.Log)
	if p == nil {
		return
	}
	if inFlight := dm.startJobs[p]; inFlight.jobs > 1 {
		dm.startJobs[p] = logStartJobs{to: inFlight.to, jobs: inFlight.jobs - 1}
	} else {
		delete(dm.startJobs, p)
	}
	if res.Err == nil {
		p.View = res.View
		if awaitsRequiredStart(p) {
			dm.table.follower.endBackoff(p, at)
		}
		advanced := p.Replica.LogStartAdvanced(res.View.Start(), epochsOf(res.View))
		if advanced { // tell the delayed fetches and, on a follower, the fetcher and the leader
			assert.Reached("partition: records deleted")
			dm.table.fetches.notifyAll(p, at, out)
			dm.table.follower.updatePosition(p, at, out)
			dm.table.follower.reportProgress(p, at, out)
		}
	}
	if errors.Is(res.Err, storage.ErrNoSpace) && p.Replica.Following() {
		// Retry on a timer, because an idle leader sends no response that would repeat the offset.
		dm.diskFull = append(dm.diskFull, p)
		dm.retryAt = at.Now.Add(diskFullBackoff)
	}
	for _, req := range dm.waiting {
		for i := range req.pending {
			if pending := &req.pending[i]; res.Err != nil && pending.partition == p && pending.offset <= j.Start {
				pending.err = res.Err
			}
		}
	}
	dm.wake(at, out)
	if repair.IsCorruption(res.Err) {
		dm.table.repairer.TakeOfflineForRecopy(p, res.Err, at, out)
	}
}

// removePartition forgets a dropped partition and returns the number of its outstanding jobs.
func (dm *deletionManager) removePartition(p *local.Partition) int {
	n := dm.startJobs[p].jobs
	delete(dm.startJobs, p)
	return n
}
