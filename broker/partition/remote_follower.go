package partition

// An empty follower of a tiered partition does not copy the uploaded records. Its leader tells it where to start, and
// sends the producer state of the records below that offset. Unlike in Kafka, replication thus never waits for the
// object store. A follower that is too far behind, or corrupt, first discards its log as in any other topic.

import (
	"log/slog"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/remotelog"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// startFollower runs on the leader, for a follower's fetch e. If the follower's log is empty and is to begin after the
// partition's oldest record, it puts the starting point in res and returns true. maxBytes is the room left in the
// response.
func (pr *partitionReader) startFollower(p *Partition, e *session.Entry, maxBytes int64, res *readResult) bool {
	// A follower sends NoEpoch if its log is empty and it has no starting point yet; see emptyLogEpoch.
	if e.LastFetchedEpoch != record.NoEpoch || !p.hasObjects() {
		return false
	}
	// p.replica.LogStart is the start of the local log, while p.logStart includes the object store.
	start := max(e.Offset, p.replica.LogStart())
	if pr.table.tier.FollowersSkipUploaded() {
		start = max(start, p.remoteLog().End())
	}
	if start <= p.logStart() {
		return false
	}
	if maxBytes <= 0 { // a response without an error would say that the logs match
		res.blockedErr = wire.ErrOffsetNotAvailable
		return true
	}
	res.respondNow = true
	res.more = &wire.FetchMore{
		Diverging: wire.Divergence{Epoch: record.NoEpoch}, Leader: metadata.NoNode, LeaderEpoch: record.NoEpoch, ReadReplica: metadata.NoNode,
		Start: &wire.FollowerStart{Offset: start, Producers: p.producers.SnapshotBelow(start)},
	}
	return true
}

// endsWithRemoteLog reports whether a follower's log ends with the last uploaded record. That proves a match to a
// leader whose own log started after that record.
func (p *Partition) endsWithRemoteLog(e *session.Entry) bool {
	if !p.hasObjects() {
		return false
	}
	last := p.remoteLog().Last()
	return e.Offset == last.Next && e.LastFetchedEpoch == last.LastEpoch
}

// contradictsRemoteLog reports whether the metadata shows that the store has another record at the offset of the
// replica's last committed one.
func (p *Partition) contradictsRemoteLog() bool {
	remote, last := p.remoteLog(), p.replica.HighWatermark()-1
	if remote == nil || last < max(remote.Start, p.replica.LogStart()) || last >= remote.End() {
		return false
	}
	return remote.Objects[remotelog.Find(remote.Objects, last)].ExcludesEpoch(p.replica.EpochOf(last))
}

// startAt runs on the follower. It restarts an empty log at the starting point that the leader has sent.
func (f *follower) startAt(p *Partition, start *wire.FollowerStart, at Moment, out *Out) {
	if !p.replica.Empty() || start.Offset < p.replica.LogEnd() {
		f.backOff(p, at)
		return
	}
	assert.Reached("partition: follower starts after the uploaded records")
	if start.Offset > p.replica.LogEnd() {
		out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "replica skips the records that are in the object store",
			Attrs: append(p.attrs(), slog.Int64("offset", int64(start.Offset)))})
	}
	p.replica.Reset()
	// Remember the epoch for emptyLogEpoch. p.rare holds the state that few partitions need.
	p.ensureRare().startedIn = new(p.replica.Epoch())
	f.submitReset(p, start.Offset, start.Producers, out)
}

// submitReset submits the job that restarts a log at start, with the producer state of the records below it.
func (f *follower) submitReset(p *Partition, start record.Offset, producers []byte, out *Out) {
	p.truncating = true
	f.table.submit(p, job.Reset{Log: p.logID(), Start: start, Snapshot: string(encodeSnapshot(start, producers))}, out)
}

// emptyLogEpoch returns the LastFetchedEpoch that a follower with an empty log sends. NoEpoch lets the leader choose a
// starting point. Once the current leader has done so, the follower sends that leader's epoch, and gets records
// instead.
func (p *Partition) emptyLogEpoch() record.LeaderEpoch {
	if p.rare != nil && p.rare.startedIn != nil && *p.rare.startedIn == p.replica.Epoch() {
		return p.replica.Epoch()
	}
	return record.NoEpoch
}
