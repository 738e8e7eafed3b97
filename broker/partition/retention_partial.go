package partition

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// partialExpiries applies retention within the first segment of a log, while a replica is short of
// space. Otherwise lowering the retention of a log with one segment would delete nothing.
type partialExpiries struct {
	table       *Table
	searches    map[storage.LogID]expirySearch // those whose results still apply
	outstanding int                            // FindExpired jobs
}

// expirySearch is the state on which the result of a job.FindExpired depends.
type expirySearch struct {
	partition *Partition
	epoch     record.LeaderEpoch
	config    metadata.TopicConfig
}

func searchOf(p *Partition) expirySearch { return expirySearch{p, p.replica.Epoch(), p.topic.Config} }

// search submits a job for each log that this broker leads and that may have expired records. It does
// nothing while jobs of the previous search are outstanding.
func (x *partialExpiries) search(at Moment, out *Out) {
	t := x.table
	if x.outstanding > 0 || !t.disk.anyLow() && t.disk.fullBrokers == 0 {
		return
	}
	for _, p := range t.sorted() {
		_, deleting := t.deletions.raising[p]
		// Search only a log that this broker leads, whose log start offset is not already being advanced, and
		// that has a replica which is short of space: this one or a follower.
		if !p.replica.Leads() || p.offline != nil || deleting || !t.spaceOf(p).Low() && !x.hasFullFollower(p) {
			continue
		}
		if before, retainBytes, ok := p.cleanupLog().PartlyExpired(at.Cluster); ok {
			t.lastTicket++
			x.outstanding++
			x.searches[p.log()] = searchOf(p)
			out.Jobs = append(out.Jobs, job.FindExpired{Ticket: t.lastTicket, Log: p.log(), View: p.view, Before: before, RetainBytes: retainBytes})
		}
	}
}

func (x *partialExpiries) hasFullFollower(p *Partition) (full bool) {
	p.replica.Lags(func(l replica.Lag) {
		b := x.table.brokerOf(p, l.Node)
		full = full || b != nil && b.DiskFull
	})
	return full
}

// cancel discards the result of a search in p, because compaction has changed the size of its log.
func (x *partialExpiries) cancel(p *Partition) { delete(x.searches, p.log()) }

// done takes the result of a job.FindExpired. After an error, reads or the scrub find the cause.
func (x *partialExpiries) done(j job.FindExpired, res job.Result, at Moment, out *Out) {
	t, search := x.table, x.searches[j.Log]
	x.outstanding--
	delete(x.searches, j.Log)
	p := t.partition(j.Log)
	// Discard the result if the search was cancelled, or if the partition, its leader epoch or its
	// configuration has changed since, or may have without this broker's knowledge.
	if res.Err != nil || p == nil || searchOf(p) != search || !p.replica.Leads() || t.maintenance.stopped || !t.MetadataRecent(at.Now) {
		return
	}
	// res.Next is the first offset that retention must keep.
	if start := min(res.Next, p.replica.HighWatermark()); start > p.replica.LogStart() {
		assert.Reached("partition: part of a segment expired")
		t.deletions.advanceStart(p, start, out)
	}
}
