package partition

import (
	"errors"
	"fmt"
	"math"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// partitionReader decides what a consumer or a follower may read from a partition.
type partitionReader struct{ table *Table }

// readResult is the outcome of reading one partition for a fetch. more is set if the response has a diverging
// epoch, the current leader or a preferred read replica, and then it has no records.
type readResult struct {
	part       *Partition // nil if the broker has no replica
	code       int16      // Kafka error code
	more       *wire.FetchMore
	blocked    error // the fetch must wait, and fails with this error if it cannot
	needsLease bool  // it is blocked until the broker's leadership is confirmed
	immediate  bool  // the response must not be delayed
	cold       bool  // the records must be read by a job

	limit         record.Offset  // records below may be sent
	region        storage.Region // locates the records to send
	deferred      int64          // bytes left for the next fetch because the response is full
	rest          int64          // unused room, if the next batch exists and does not fit
	highWatermark record.Offset
	lastStable    record.Offset
	logStart      record.Offset
	aborted       []storage.AbortedTxn // in region
	compaction    storage.Compaction   // of the view that the records come from; zero for clients
}

// bytes is what the result counts towards the fetch's min bytes. If the next batch exists but exceeds the
// size limit, the unused space counts too, because waiting would not fill it.
func (v *readResult) bytes() int64 { return v.region.Len + v.deferred + v.rest }

// reportable reports whether an incremental response includes the partition. It does if there is an error, a
// divergence or redirect, records, or offsets that differ from those last sent (News).
func (v *readResult) reportable(e *session.Entry) bool {
	return v.code != wire.CodeNone || v.more != nil || v.cold || v.region.Len > 0 || v.blocked == nil && e.News(v.highWatermark, v.logStart)
}

// fail turns the result into an error. An error code that the request's version does not know becomes
// NOT_LEADER_OR_FOLLOWER, which is retriable too.
func (v *readResult) fail(err error, version int16) {
	if errors.Is(err, wire.ErrOffsetNotAvailable) && version < offsetNotAvailableVersion {
		err = replica.ErrNotLeader
	}
	v.code, v.immediate, v.cold, v.region, v.blocked = wire.Code(err), true, false, storage.Region{}, nil
	if version < storageErrorVersion && v.code == wire.Code(wire.ErrStorage) {
		v.code = wire.Code(replica.ErrNotLeader)
	}
	if errors.Is(err, storage.ErrOutOfRange) {
		return // followers and librdkafka use the offsets
	}
	v.highWatermark, v.lastStable, v.logStart = -1, -1, -1
}

var errNoLease = fmt.Errorf("%w: lease expired", replica.ErrNotLeader)

const (
	storageErrorVersion       = 6  // first version whose clients know KAFKA_STORAGE_ERROR
	readReplicaVersion        = 11 // first version whose clients read from followers
	offsetNotAvailableVersion = 11 // first version whose clients know the error
	topicIDVersion            = 13 // first version that names topics by id
	fetchLeaderVersion        = 16 // first version that returns the current leader
)

// read finds up to max bytes, but at least one batch, for e, which is one partition of a fetch session. It
// also subscribes e to the partition's changes.
func (pr *partitionReader) read(e *session.Entry, a *fetchParams, max int64, at Moment, out *Out) (v readResult) {
	pr.table.Stats.FetchLooks++
	p, err := pr.table.entryOf(e, a.version)
	// A lack of permission takes precedence, so that the error does not reveal whether the topic exists.
	if !pr.mayRead(p, e, a) {
		p, err = nil, wire.ErrTopicAuthorization
	}
	if p == nil {
		v.fail(err, a.version)
		pr.addLeader(&v, err, e, a.version)
		return v
	}
	if !e.Watched() && e.Session() != nil {
		p.watch.Add(e)
	}
	v.part = p
	v.highWatermark, v.lastStable, v.logStart = p.replica.HighWatermark(), p.lastStable(), p.replica.LogStart()
	if err == nil { // otherwise the partition is offline
		if a.peer != wire.NoPeer {
			err = pr.checkFollower(p, e, a, &v, at, out)
		} else {
			err = pr.checkConsumer(p, e, a, &v, at)
		}
	}
	if err != nil {
		v.fail(err, a.version)
		pr.addLeader(&v, err, e, a.version)
		return v
	}
	if a.readCommitted {
		v.limit = v.lastStable
	}
	if v.blocked != nil || v.more != nil || e.Offset >= v.limit {
		return v
	}
	if a.peer != wire.NoPeer && pr.table.throttles.delaysSend(p, a.peer, at.Now) {
		return v
	}
	// A follower needs to know how far the log that it copies has been compacted.
	if !a.consumer() {
		v.compaction = p.view.Compaction()
	}
	most := min(int64(e.MaxBytes), max)
	// hot means that the records are in the log's in-memory tail, so no read job is needed.
	region, hot := p.view.Find(e.Offset, v.limit, most)
	if hot && a.readCommitted {
		v.aborted, hot = p.view.FindAborted(p.producers.Aborted(), e.Offset, v.limit)
	}
	// A consumer also needs a job where compaction may have left empty batches, which it must not be sent as
	// they are; see storage.View.ReadForConsumer.
	if v.cold = !hot || a.consumer() && p.view.MayHaveGaps(e.Offset); v.cold {
		return v
	}
	v.region = region
	// If the records fall short of min bytes only because the next batch does not fit, count the unused room.
	if region.Len > 0 && region.Len < min(most, a.minBytes) {
		if all, _ := p.view.Find(e.Offset, v.limit, math.MaxInt64); all.Len > region.Len {
			v.rest = most - region.Len
		}
	}
	return v
}

// checkFollower validates a follower's position and sets its limit.
func (pr *partitionReader) checkFollower(p *Partition, e *session.Entry, a *fetchParams, v *readResult, at Moment, out *Out) error {
	r := &p.replica
	if e.LeaderEpoch == record.NoEpoch {
		return fmt.Errorf("%w: fetch from node %d has no leader epoch", replica.ErrFencedEpoch, a.peer)
	}
	if err := r.CheckLeader(e.LeaderEpoch); err != nil {
		return err
	}
	if !r.Knows(a.peer, a.process, pr.table.nodeFor(p)) {
		return fmt.Errorf("%w: node %d with broker epoch %d is not a replica", replica.ErrNotLeader, a.peer, a.process)
	}
	// The follower reports that its log is corrupt. OFFSET_OUT_OF_RANGE allows it to discard the log, so
	// the fetch waits until the follower has left the ISR and ELR.
	if e.Offset == corruptLogOffset {
		var ro replica.Out
		// Lost proposes the follower's removal from the ISR, and reports whether it has left both.
		over := r.Lost(a.peer, a.process, pr.table.nodeFor(p), at.Now, &ro)
		if ro.Propose != nil {
			pr.table.isr.propose(p, ro.Propose, out)
		}
		pr.table.isr.schedule(p)
		if over {
			return storage.ErrOutOfRange
		}
		v.blocked = wire.ErrOffsetNotAvailable
		return nil
	}
	if v.checkDivergence(r, e); v.blocked != nil || v.more != nil {
		return nil
	}
	// The leader has deleted all records of the follower's last epoch and before, so it cannot tell whether
	// the logs match. An end offset of 0 makes the follower discard its log.
	if r.Forgot(e.LastFetchedEpoch) {
		v.diverge(replica.Divergence{Epoch: e.LastFetchedEpoch})
		return nil
	}
	if e.Offset < r.LogStart() {
		return storage.ErrOutOfRange
	}
	// A follower may read beyond the high watermark, including records that are not synced yet.
	v.limit = r.Shown()
	// Respond at once if the high watermark or log start offset has changed since the last response
	// (KIP-1166). Only a cached session, which has an id, remembers what that response said.
	v.immediate = e.Session().ID() != 0 && e.News(v.highWatermark, v.logStart)
	return nil
}

// checkDivergence compares the fetcher's last epoch with the leader's log.
func (v *readResult) checkDivergence(r *replica.Replica, e *session.Entry) {
	switch j, d := r.Judge(e.Offset, e.LastFetchedEpoch); j {
	// The fetch offset is within appends that may still be rejected.
	case replica.Unsure:
		v.blocked = wire.ErrOffsetNotAvailable
	case replica.Diverges:
		v.diverge(d)
	}
}

// diverge tells the fetcher where its log diverges.
func (v *readResult) diverge(d replica.Divergence) {
	v.immediate = true
	v.more = &wire.FetchMore{
		Diverging: wire.Divergence{Epoch: d.Epoch, End: d.End}, Leader: metadata.NoNode, LeaderEpoch: record.NoEpoch, ReadReplica: metadata.NoNode,
	}
}

// checkConsumer validates a consumer's position and sets its limit.
func (pr *partitionReader) checkConsumer(p *Partition, e *session.Entry, a *fetchParams, v *readResult, at Moment) error {
	r := &p.replica
	if err := r.CheckEpoch(e.LeaderEpoch); err != nil {
		return err
	}
	v.limit = r.HighWatermark()
	switch {
	case !r.Leading() && !(r.Following() && r.InSync() && a.anyReplica):
		// A consumer without a rack expects the leader, so its metadata is stale.
		return replica.ErrNotLeader
	// The broker has held no lease, and has not been confirmed as the leader, since the fetch arrived.
	case !pr.table.confirmer.current(p, a.arrived):
		assert.Reached("partition: a consumer waits for the lease")
		v.blocked, v.needsLease = errNoLease, true
		return nil
	case r.Following():
		return checkFollowerRead(r, e, v)
	// The new leader is still truncating, or its high watermark does not cover the earlier epochs yet.
	case !r.Leads() || !r.Settled():
		assert.Reached("partition: consumer waits for a new leader's high watermark")
		v.blocked = wire.ErrOffsetNotAvailable
		return nil
	}
	if e.LastFetchedEpoch > r.Epoch() || e.Offset < r.LogStart() {
		return storage.ErrOutOfRange
	}
	if e.LastFetchedEpoch != record.NoEpoch {
		if v.checkDivergence(r, e); v.blocked != nil || v.more != nil {
			return nil
		}
	}
	if e.Offset > r.LogEnd() {
		return storage.ErrOutOfRange
	}
	// Redirect only while the controller is reachable. Otherwise the follower has no lease, and would send
	// the consumer back.
	if near := pr.preferredReplica(p, e.Offset, a); near != metadata.NoNode && pr.table.MetadataRecent(at.Now) {
		v.immediate = true
		v.more = &wire.FetchMore{
			Diverging: wire.Divergence{Epoch: record.NoEpoch}, Leader: metadata.NoNode, LeaderEpoch: record.NoEpoch, ReadReplica: near,
		}
	}
	return nil
}

// checkFollowerRead validates a consumer's position on a follower. Only the leader can
// tell that an offset is beyond the log end.
func checkFollowerRead(r *replica.Replica, e *session.Entry, v *readResult) error {
	if e.Offset < r.LogStart() {
		return storage.ErrOutOfRange
	}
	if e.Offset > r.Shown() {
		v.blocked = wire.ErrOffsetNotAvailable
	}
	return nil
}

// preferredReplica returns the most advanced in-sync follower in the consumer's rack,
// or NoNode if there is none or the leader is in that rack (KIP-392).
func (pr *partitionReader) preferredReplica(p *Partition, offset record.Offset, a *fetchParams) metadata.NodeID {
	if a.rack == "" || a.version < readReplicaVersion || !pr.table.cfg.RackAware {
		return metadata.NoNode
	}
	if b := pr.table.broker(pr.table.node.Self); b == nil || b.Rack == a.rack {
		return metadata.NoNode
	}
	// A candidate must have synced its log up to the consumer's offset. Among equals the first is chosen.
	best, most := metadata.NoNode, offset
	p.replica.Lags(func(l replica.Lag) {
		if b := pr.table.brokerOf(p, l.Node); l.InSync && l.Durable >= most && b != nil && b.Active && b.Rack == a.rack && (best == metadata.NoNode || l.Durable > most) {
			best, most = l.Node, l.Durable
		}
	})
	return best
}
