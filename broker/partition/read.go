package partition

import (
	"errors"
	"fmt"
	"math"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/session"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/partition/tier"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// reader decides what a consumer or a follower may read from a partition.
type reader struct {
	*local.Catalog
	table *Table
}

// readResult is the outcome of reading one partition for a fetch. more holds the uncommon parts of a response: a
// diverging epoch, the current leader, a preferred read replica, or the offset at which an empty follower must start.
// A result with more has no records.
type readResult struct {
	partition    *local.Partition // nil if the broker has no replica
	errorCode    int16            // Kafka error code
	more         *wire.FetchMore
	blockedErr   error        // the fetch must wait, and fails with this error if it cannot
	needsLease   bool         // it is blocked until the broker's leadership is confirmed
	respondNow   bool         // the response must not be delayed
	needsReadJob bool         // the records must be read by a job
	exceedsRoom  bool         // region is a stream's completed read, whose batches exceed the room in the response
	awaitsRemote bool         // the records are being loaded from the object store, so the entry must stay ready
	remote       *tier.Source // holds the records if they come from the object store

	limit         record.Offset  // records below may be sent
	region        storage.Region // locates the records to send
	deferredBytes int64          // bytes left for the next fetch because the response is full
	unusedBytes   int64          // unused room, if the next batch exists and does not fit
	highWatermark record.Offset
	lastStable    record.Offset
	logStart      record.Offset
	aborted       []storage.AbortedTxn // in region
	compaction    storage.Compaction   // of the view that the records come from; zero for ordinary clients
	expiredBelow  record.Offset        // see producer.State.ExpiredBelow; set only for a follower that reads below it
}

// availableBytes is what the result counts towards the fetch's min bytes. If the next batch exists but exceeds the
// size limit, the unused space counts too, because waiting would not fill it.
func (res *readResult) availableBytes() int64 {
	return res.region.Len + res.deferredBytes + res.unusedBytes
}

// reportable reports whether an incremental response includes the partition.
func (res *readResult) reportable(e *session.Entry) bool {
	if res.errorCode != wire.CodeNone || res.more != nil || res.needsReadJob || res.region.Len > 0 {
		return true
	}
	return res.blockedErr == nil && e.OffsetsChanged(res.highWatermark, res.logStart)
}

// fail turns the result into an error. An error code that the request's version does not know becomes
// NOT_LEADER_OR_FOLLOWER, which is retriable too.
func (res *readResult) fail(err error, version int16) {
	if errors.Is(err, wire.ErrOffsetNotAvailable) && version < offsetNotAvailableVersion {
		err = replica.ErrNotLeader
	}
	res.errorCode = wire.Code(err)
	res.respondNow = true
	res.needsReadJob = false
	res.region = storage.Region{}
	res.blockedErr = nil
	if version < storageErrorVersion && res.errorCode == wire.Code(wire.ErrStorage) {
		res.errorCode = wire.Code(replica.ErrNotLeader)
	}
	if errors.Is(err, storage.ErrOutOfRange) {
		return // followers and librdkafka use the offsets
	}
	res.highWatermark, res.lastStable, res.logStart = -1, -1, -1
}

// addMore sets and returns res.more, with none of its parts present. Such a response is not delayed.
func (res *readResult) addMore() *wire.FetchMore {
	res.respondNow = true
	res.more = &wire.FetchMore{
		Diverging: wire.Divergence{Epoch: record.NoEpoch}, Leader: metadata.NoNode, LeaderEpoch: record.NoEpoch, ReadReplica: metadata.NoNode,
	}
	return res.more
}

var errNoLease = fmt.Errorf("%w: lease expired", replica.ErrNotLeader)

const (
	storageErrorVersion       = 6  // first version whose clients know KAFKA_STORAGE_ERROR
	readReplicaVersion        = 11 // first version whose clients read from followers
	offsetNotAvailableVersion = 11 // first version whose clients know the error
	topicIDVersion            = 13 // first version that names topics by id
	fetchLeaderVersion        = 16 // first version that returns the current leader
)

// read finds up to maxBytes, but at least one batch, for e, which is one partition of a fetch session. It
// also subscribes e to the partition's changes.
func (pr *reader) read(e *session.Entry, params *fetchParams, maxBytes int64, at EventTime, out *Output) (res readResult) {
	pr.Stats.FetchLooks++
	p, err := pr.findByEntry(e, params.version)
	if p == nil && params.peer != wire.NoPeer { // followers replicate the trash too
		if p = pr.Partition(storage.LogID{Topic: e.Topic().ID, Partition: e.Index()}); p != nil {
			err = p.OfflineErr
		}
	}
	// A lack of permission takes precedence, so that the error does not reveal whether the topic exists.
	if !pr.mayRead(p, e, params) {
		p, err = nil, wire.ErrTopicAuthorization
	}
	if p == nil {
		res.fail(err, params.version)
		pr.addLeader(&res, err, e, params.version)
		return res
	}
	if e.Session() != nil {
		p.Watch.Adopt(e)
	}

	res.partition = p
	res.highWatermark = p.Replica.HighWatermark()
	res.lastStable = p.LastStable()
	res.logStart = p.Replica.LogStart() // followers copy the local log
	if params.peer == wire.NoPeer {
		res.logStart = min(p.LogStart(), res.highWatermark)
	}
	if err == nil { // otherwise the partition is offline
		if params.peer != wire.NoPeer {
			err = pr.checkFollower(p, e, params, maxBytes, &res, at, out)
		} else {
			err = pr.checkConsumer(p, e, params, &res, at)
		}
	}
	if err != nil {
		res.fail(err, params.version)
		pr.addLeader(&res, err, e, params.version)
		return res
	}
	if params.readCommitted {
		res.limit = res.lastStable
	}
	if res.blockedErr != nil || res.more != nil || e.Offset >= res.limit || params.finalGaps[e] == res.limit {
		return res
	}
	if params.peer != wire.NoPeer {
		if pr.table.throttles.delaysSend(p, params.peer, &e.FetchParams, at.Now) ||
			pr.table.copies.delays(p, params.peer, e.Offset, res.highWatermark, at.Now) {
			return res
		}
	}

	// A follower or a backup needs to know how far the log that it copies has been compacted.
	if !params.isConsumer() || params.forBackup {
		res.compaction = p.View.Compaction()
	}
	if below := min(p.Producers.ExpiredBelow(), res.highWatermark); params.peer != wire.NoPeer && e.Offset < below {
		res.expiredBelow = below
	}
	if params.forBackup {
		res.compaction.Reach = reachWithoutGaps(p)
	}
	limitBytes := min(int64(e.MaxBytes), maxBytes)
	if e.Offset < p.Replica.LogStart() {
		pr.readRemote(p, e, params, limitBytes, &res, at)
	} else {
		pr.readLocal(p, e, params, limitBytes, &res)
	}
	if res.needsReadJob && params.stream != nil {
		pr.readForStream(p, e, params, maxBytes, &res, out)
	}
	return res
}

// readLocal locates the records from e.Offset to res.limit in the local log. If that cannot be done from memory, it
// sets res.needsReadJob instead.
func (pr *reader) readLocal(p *local.Partition, e *session.Entry, params *fetchParams, limitBytes int64, res *readResult) {
	region, inMemory := p.View.Find(e.Offset, res.limit, limitBytes)
	if inMemory && params.readCommitted {
		res.aborted, inMemory = p.View.FindAborted(p.Producers.Aborted(), e.Offset, res.limit)
	}
	// A consumer also needs a job where compaction may have left empty batches, which it must not be sent as
	// they are; see storage.View.ReadForConsumer.
	res.needsReadJob = !inMemory || (params.isConsumer() && p.View.MayHaveGaps(e.Offset))
	if res.needsReadJob {
		return
	}
	res.region = region
	if region.Len > 0 && region.Len < min(limitBytes, params.minBytes) {
		if all, _ := p.View.Find(e.Offset, res.limit, math.MaxInt64); all.Len > region.Len {
			res.unusedBytes = limitBytes - region.Len
		}
	}
}

// checkFollower validates a follower's position and sets its limit.
func (pr *reader) checkFollower(
	p *local.Partition, e *session.Entry, params *fetchParams, maxBytes int64, res *readResult, at EventTime, out *Output,
) error {
	r := &p.Replica
	if e.LeaderEpoch == record.NoEpoch {
		return fmt.Errorf("%w: fetch from node %d has no leader epoch", replica.ErrFencedEpoch, params.peer)
	}
	if err := r.CheckLeader(e.LeaderEpoch); err != nil {
		return err
	}
	if !r.IsCurrentFollower(params.peer, params.brokerEpoch, pr.NodeFor(p)) {
		return fmt.Errorf("%w: node %d with broker epoch %d is not a replica", replica.ErrNotLeader, params.peer, params.brokerEpoch)
	}
	if e.Offset == corruptLogOffset {
		return pr.handleCorruptFollower(p, params, res, at, out)
	}
	res.checkDivergence(r, e)
	if res.blockedErr != nil || res.more != nil {
		return nil
	}
	// The leader has deleted all records of the follower's last epoch and before, so it cannot tell whether
	// the logs match. An end offset of 0 makes the follower discard its log.
	// A log that ends with the last uploaded record is exempt, because that proves a match.
	if r.EpochDeleted(e.LastFetchedEpoch) && !endsWithRemoteLog(p, e) {
		res.setDivergence(replica.Divergence{Epoch: e.LastFetchedEpoch})
		return nil
	}
	if needsStart := pr.startFollower(p, e, params.peer, maxBytes, res, at); needsStart {
		return nil
	}
	if e.Offset < r.LogStart() {
		return storage.ErrOutOfRange
	}
	r.HandleFetch(params.peer, e.Offset)
	// A follower may read beyond the high watermark, including records that are not synced yet.
	res.limit = r.VisibleEnd()
	// Respond at once if the high watermark or log start offset has changed since the last response
	// (KIP-1166). Only a cached session, which has an id, remembers what that response said.
	res.respondNow = e.Session().ID() != 0 && e.OffsetsChanged(res.highWatermark, res.logStart)
	if s := params.stream; s != nil && !s.Eager && e.OnlyHighWatermarkChanged(res.highWatermark, res.logStart) {
		res.respondNow = false
		s.sendBy(at.Now.Add(highWatermarkDelay))
	}
	return nil
}

// handleCorruptFollower takes a fetch by which a follower reports that its log is corrupt. OFFSET_OUT_OF_RANGE allows
// it to discard the log, so the fetch waits until the follower has left the ISR and ELR.
func (pr *reader) handleCorruptFollower(p *local.Partition, params *fetchParams, res *readResult, at EventTime, out *Output) error {
	var replicaOut replica.Output
	mayDiscardLog := p.Replica.HandleCorruptLog(params.peer, params.brokerEpoch, pr.NodeFor(p), at.Now, &replicaOut)
	if replicaOut.Propose != nil {
		pr.table.isr.propose(p, replicaOut.Propose, out)
	}
	pr.table.isr.schedule(p)
	if mayDiscardLog {
		return storage.ErrOutOfRange
	}
	res.blockedErr = wire.ErrOffsetNotAvailable
	return nil
}

// checkDivergence compares the fetcher's last epoch with the leader's log.
func (res *readResult) checkDivergence(r *replica.Replica, e *session.Entry) {
	match, divergence := r.CheckDivergence(e.Offset, e.LastFetchedEpoch)
	switch match {
	// The fetch offset is within appends that may still be rejected.
	case replica.LogMatchUnknown:
		res.blockedErr = wire.ErrOffsetNotAvailable
	case replica.LogDiverges:
		res.setDivergence(divergence)
	}
}

func (res *readResult) setDivergence(d replica.Divergence) {
	res.addMore().Diverging = wire.Divergence{Epoch: d.Epoch, End: d.End}
}

// checkConsumer validates a consumer's position and sets its limit.
func (pr *reader) checkConsumer(p *local.Partition, e *session.Entry, params *fetchParams, res *readResult, at EventTime) error {
	r := &p.Replica
	if err := r.CheckEpoch(e.LeaderEpoch); err != nil {
		return err
	}
	servesAsFollower := r.Following() && r.InSync() && params.mayReadFollower
	res.limit = r.HighWatermark()
	switch {
	case !r.Leading() && !servesAsFollower:
		// A consumer without a rack expects the leader, so its metadata is stale.
		return replica.ErrNotLeader
	case !pr.table.confirmer.confirmedSince(p, params.arrived):
		assert.Reached("partition: a consumer waits for the lease")
		res.blockedErr = errNoLease
		res.needsLease = true
		return nil
	case r.Following():
		return pr.checkFollowerRead(p, e, res)
	case !r.IsActiveLeader() || !r.HighWatermarkCurrent():
		assert.Reached("partition: consumer waits for a new leader's high watermark")
		res.blockedErr = wire.ErrOffsetNotAvailable
		return nil
	}
	if e.LastFetchedEpoch > r.Epoch() || e.Offset < p.LogStart() {
		return storage.ErrOutOfRange
	}
	if e.LastFetchedEpoch != record.NoEpoch {
		res.checkDivergence(r, e)
		if res.blockedErr != nil || res.more != nil {
			return nil
		}
	}
	if e.Offset > r.LogEnd() {
		return storage.ErrOutOfRange
	}
	// Redirect only while the controller is reachable. Otherwise the follower has no lease, and would send
	// the consumer back.
	if preferred := pr.preferredReplica(p, e.Offset, params); preferred != metadata.NoNode && pr.MetadataRecent(at.Now) {
		res.addMore().ReadReplica = preferred
	}
	return nil
}

// checkFollowerRead validates a consumer's position on a follower. Only the leader can
// tell that an offset is beyond the log end.
func (pr *reader) checkFollowerRead(p *local.Partition, e *session.Entry, res *readResult) error {
	r := &p.Replica
	// The records may be in the object store, even if this broker's metadata does not say so yet.
	if e.Offset < r.LogStart() && pr.table.tier.HasStore() {
		return fmt.Errorf("%w: only the leader serves offsets below the local log", replica.ErrNotLeader)
	}
	if e.Offset < p.LogStart() {
		return storage.ErrOutOfRange
	}
	if e.Offset > r.VisibleEnd() {
		res.blockedErr = wire.ErrOffsetNotAvailable
	}
	return nil
}

// preferredReplica returns the most advanced in-sync follower in the consumer's rack,
// or NoNode if there is none or the leader is in that rack (KIP-392).
func (pr *reader) preferredReplica(p *local.Partition, offset record.Offset, params *fetchParams) metadata.NodeID {
	if params.rack == "" || params.version < readReplicaVersion || !pr.table.cfg.RackAware {
		return metadata.NoNode
	}
	if b := pr.Broker(pr.Node.Self); b == nil || b.Rack == params.rack {
		return metadata.NoNode
	}
	// A candidate must have synced its log up to the consumer's offset. Among equals the first is chosen.
	best, bestEnd := metadata.NoNode, offset
	p.Replica.EachFollower(func(f replica.FollowerStatus) {
		b := pr.BrokerOf(p, f.Node)
		activeInRack := b != nil && b.Active && b.Rack == params.rack
		isBetter := f.Durable > bestEnd || (f.Durable == bestEnd && best == metadata.NoNode)
		hasOffset := !p.HasObjects() || offset >= p.RemoteLog().End() // a follower may lack any uploaded record
		if f.InSync && activeInRack && isBetter && hasOffset {
			best, bestEnd = f.Node, f.Durable
		}
	})
	return best
}

// findByEntry returns the partition of an entry of a fetch session.
func (pr *reader) findByEntry(e *session.Entry, version int16) (*local.Partition, error) {
	if version >= topicIDVersion {
		return pr.FindByID(e.Topic().ID, e.Index())
	}
	return pr.Find(e.Topic().Name, e.Index())
}
