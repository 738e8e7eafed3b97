package partition

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// partialRetention applies retention within the first segment of a log, while a replica is short of space. Ordinary
// retention deletes only whole segments, so lowering the retention of a log with one segment would delete nothing.
// search starts jobs that find the first offset to keep, and jobDone deletes the records below it.
type partialRetention struct {
	table       *Table
	searches    map[storage.LogID]expirySearch // the running searches that have not been cancelled
	outstanding int                            // FindExpired jobs
}

// expirySearch is the state on which the result of a job.FindExpired depends.
type expirySearch struct {
	partition *Partition
	epoch     record.LeaderEpoch
	config    metadata.TopicConfig
}

func newExpirySearch(p *Partition) expirySearch {
	return expirySearch{p, p.replica.Epoch(), p.topic.Config}
}

// search submits a job for each log that this broker leads and that may have expired records. It does
// nothing while jobs of the previous search are outstanding.
func (pr *partialRetention) search(at Moment, out *Out) {
	t := pr.table
	spaceIsShort := t.disk.anyLow() || t.disk.fullBrokers > 0
	if pr.outstanding > 0 || !spaceIsShort {
		return
	}
	for _, p := range t.sortedPartitions() {
		_, deleting := t.deletions.startJobs[p]
		// Skip a partition that has objects in tiered storage. They hold its oldest records, which must expire first.
		if !p.replica.IsActiveLeader() || p.offlineErr != nil || deleting || p.hasObjects() {
			continue
		}
		// Search only if a replica is short of space: this one or a follower.
		if !t.spaceOf(p).Low() && !pr.hasFullFollower(p) {
			continue
		}
		// The job looks for the records that are older than the timestamp before, or in excess of retainBytes.
		// at.Cluster is the wall time that the cluster agrees on.
		if before, retainBytes, ok := p.cleanupLog().PartlyExpired(at.Cluster); ok {
			t.lastTicket++
			pr.outstanding++
			pr.searches[p.logID()] = newExpirySearch(p)
			out.Jobs = append(out.Jobs, job.FindExpired{
				Ticket:      t.lastTicket,
				Log:         p.logID(),
				View:        p.view,
				Before:      before,
				RetainBytes: retainBytes,
			})
		}
	}
}

func (pr *partialRetention) hasFullFollower(p *Partition) (full bool) {
	p.replica.EachFollower(func(f replica.FollowerStatus) {
		b := pr.table.brokerOf(p, f.Node)
		if b != nil && b.DiskFull {
			full = true
		}
	})
	return full
}

// cancel discards the result of a search in p, because compaction has changed the size of its log.
func (pr *partialRetention) cancel(p *Partition) { delete(pr.searches, p.logID()) }

// jobDone takes the result of a job.FindExpired. It ignores errors: if the log is corrupt, a fetch or the scrub, the
// background verification of logs, finds that too.
func (pr *partialRetention) jobDone(j job.FindExpired, res job.Result, at Moment, out *Out) {
	t, search := pr.table, pr.searches[j.Log]
	pr.outstanding--
	delete(pr.searches, j.Log)
	p := t.partition(j.Log)
	if res.Err != nil || p == nil || t.maintenance.stopped {
		return
	}
	// Discard the result if the search was cancelled, or if the partition, its leader epoch or its
	// configuration has changed since, or may have without this broker's knowledge.
	if newExpirySearch(p) != search || !p.replica.IsActiveLeader() || !t.MetadataRecent(at.Now) {
		return
	}
	// res.Next is the first offset that retention must keep.
	if start := min(res.Next, p.replica.HighWatermark()); start > p.replica.LogStart() && !p.hasObjects() {
		assert.Reached("partition: part of a segment expired")
		t.deletions.deleteBelow(p, start, out)
	}
}
