package partition

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// partialRetention applies retention within the first segment of a log, while a replica is short of space. Ordinary
// retention deletes only whole segments, so lowering the retention of a log with one segment would delete nothing.
// search starts jobs that find the first offset to keep, and jobDone deletes the records below it.
type partialRetention struct {
	*local.Catalog
	deletions   *deletionManager
	disk        *diskGuard
	searches    map[storage.LogID]expirySearch // the running searches that have not been cancelled
	outstanding int                            // FindExpired jobs
}

// expirySearch is the state on which the result of a job.FindExpired depends.
type expirySearch struct {
	partition *local.Partition
	epoch     record.LeaderEpoch
	config    metadata.TopicConfig
}

func newExpirySearch(p *local.Partition) expirySearch {
	return expirySearch{p, p.Replica.Epoch(), p.Topic.Config}
}

// search submits a job for each log that this broker leads and that may have expired records. It does
// nothing while jobs of the previous search are outstanding.
func (pr *partialRetention) search(at EventTime, out *Output) {
	spaceIsShort := pr.disk.anyLow() || pr.FullBrokers > 0
	if pr.outstanding > 0 || !spaceIsShort {
		return
	}
	for _, p := range pr.SortedPartitions() {
		_, deleting := pr.deletions.startJobs[p]
		// Objects hold the oldest records, which must expire first.
		if !p.Replica.IsActiveLeader() || p.OfflineErr != nil || deleting || p.HasObjects() {
			continue
		}
		if !pr.SpaceOf(p).Low() && !pr.hasFullFollower(p) {
			continue
		}
		if before, retainBytes, ok := p.CleanupLog().PartlyExpired(at.Cluster); ok {
			pr.outstanding++
			pr.searches[p.LogID()] = newExpirySearch(p)
			out.Jobs = append(out.Jobs, job.FindExpired{
				Ticket:      pr.Events.Await(pr.jobDone),
				Log:         p.LogID(),
				View:        p.View,
				Before:      before,
				RetainBytes: retainBytes,
			})
		}
	}
}

func (pr *partialRetention) hasFullFollower(p *local.Partition) (full bool) {
	p.Replica.EachFollower(func(f replica.FollowerStatus) {
		b := pr.BrokerOf(p, f.Node)
		if b != nil && b.DiskFull {
			full = true
		}
	})
	return full
}

// cancel discards the result of a search in p, because its segments have been replaced.
func (pr *partialRetention) cancel(p *local.Partition) { delete(pr.searches, p.LogID()) }

// jobDone takes the result of a job.FindExpired. It ignores errors: a fetch or the scrub finds corruption too.
func (pr *partialRetention) jobDone(res job.Result, at EventTime, out *Output) {
	j := res.Job.(job.FindExpired)
	search := pr.searches[j.Log]
	pr.outstanding--
	delete(pr.searches, j.Log)
	p := pr.Partition(j.Log)
	if res.Err != nil || p == nil || pr.Events.Draining {
		return
	}
	if newExpirySearch(p) != search || !p.Replica.IsActiveLeader() || !pr.MetadataRecent(at.Now) {
		return
	}
	// res.Next is the first offset that retention must keep.
	if start := min(res.Next, p.Replica.HighWatermark()); start > p.Replica.LogStart() && !p.HasObjects() {
		assert.Reached("partition: part of a segment expired")
		pr.deletions.deleteBelow(p, start, out)
	}
}
