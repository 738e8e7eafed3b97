package partition

// An empty follower of a tiered partition may skip the uploaded records; see tier.Manager.FollowerStart. Its leader tells
// it where to start, and sends the producer state of the records below that offset. Unlike in Kafka, replication thus
// works without the object store. A follower that is too far behind, or corrupt, first discards its log as in any other
// topic.

import (
	"log/slog"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/session"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// startFollower runs on the leader, for a follower's fetch e. If the follower's log is empty and is to begin after the
// partition's oldest record, it puts the starting point in res and returns true. maxBytes is the room left in the
// response.
func (pr *reader) startFollower(p *local.Partition, e *session.Entry, follower metadata.NodeID, maxBytes int64, res *readResult, at EventTime) bool {
	// A follower sends NoEpoch if its log is empty and it has no starting point yet; see emptyLogEpoch.
	if e.LastFetchedEpoch != record.NoEpoch || !p.HasObjects() {
		return false
	}
	start, err := pr.table.tier.FollowerStart(p.LogID(), follower, max(e.Offset, p.Replica.LogStart()), at.Now)
	if err == nil && start <= p.LogStart() {
		return false
	}
	if err != nil || maxBytes <= 0 { // a response without an error would say that the logs match
		res.blockedErr = wire.ErrOffsetNotAvailable
		return true
	}
	res.addMore().Start = &wire.FollowerStart{Offset: start, Producers: p.Producers.SnapshotBelow(start)}
	return true
}

// endsWithRemoteLog reports whether a follower's log ends with the last uploaded record. That proves a match to a
// leader whose own log started after that record.
func endsWithRemoteLog(p *local.Partition, e *session.Entry) bool {
	if !p.HasObjects() {
		return false
	}
	last := p.RemoteLog().Last()
	return e.Offset == last.Next && e.LastFetchedEpoch == last.LastEpoch
}

// contradictsRemoteLog reports whether the metadata shows that the store has another record at the offset of the
// replica's last committed one.
func contradictsRemoteLog(p *local.Partition) bool {
	remote, last := p.RemoteLog(), p.Replica.HighWatermark()-1
	if remote == nil || last < max(remote.Start, p.Replica.LogStart()) || last >= remote.End() {
		return false
	}
	return remote.Objects[remotelog.Find(remote.Objects, last)].ExcludesEpoch(p.Replica.EpochOf(last))
}

// startAt runs on the follower. It restarts an empty log at the starting point that the leader has sent.
func (f *follower) startAt(p *local.Partition, start *wire.FollowerStart, at EventTime, out *Output) {
	if !p.Replica.Empty() || start.Offset < p.Replica.LogEnd() {
		f.backOff(p, at)
		return
	}
	assert.Reached("partition: follower starts after the uploaded records")
	if start.Offset > p.Replica.LogEnd() {
		p.Log(out, slog.LevelInfo, "replica skips the records that are in the object store",
			slog.Int64("offset", int64(start.Offset)))
	}
	p.Replica.Reset()
	p.EnsureCold().StartedIn = new(p.Replica.Epoch())
	f.submitReset(p, start.Offset, start.Producers, out)
}

// submitReset submits the job that restarts a log at start, with the producer state of the records below it.
func (f *follower) submitReset(p *local.Partition, start record.Offset, producers []byte, out *Output) {
	p.Truncating = true
	f.table.submit(p, job.Reset{Log: p.LogID(), Start: start, Snapshot: string(encodeSnapshot(start, producers))}, out)
}

// emptyLogEpoch returns the LastFetchedEpoch that a follower with an empty log sends. NoEpoch lets the leader choose a
// starting point. Once the current leader has done so, the follower sends that leader's epoch, and gets records
// instead.
func emptyLogEpoch(p *local.Partition) record.LeaderEpoch {
	if p.Cold != nil && p.Cold.StartedIn != nil && *p.Cold.StartedIn == p.Replica.Epoch() {
		return p.Replica.Epoch()
	}
	return record.NoEpoch
}
