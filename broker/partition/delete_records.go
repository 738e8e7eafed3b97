package partition

// DeleteRecords (key 21), versions 0 to 2.
//
//   - The log start offset advances to the requested offset, where -1 stands for the high watermark. The response waits
//     until the new start is durable on every live replica (KIP-107) and on every eligible leader replica (KIP-966), so
//     that no future leader has the records.
//   - A tiered topic first commits the offset to the metadata, which needs the controller but not the object store.
//   - An offset above the high watermark or below -1 fails with OFFSET_OUT_OF_RANGE.
//   - For -1 or an offset above the high watermark, the leader must know that its high watermark is current. If it
//     cannot confirm that it still leads (confirm.go), it returns NOT_LEADER_OR_FOLLOWER. If its high watermark does
//     not cover the earlier leader epochs yet, it returns OFFSET_NOT_AVAILABLE.
//   - A topic whose cleanup.policy lacks "delete" fails with POLICY_VIOLATION, and an internal topic with
//     INVALID_TOPIC_EXCEPTION. A second entry for the same partition fails with INVALID_REQUEST.
//   - There are two timeouts, both counted from the request's arrival. While the leader is writing the new start to its
//     own disk, only maxDeletionWait applies. At other times, as while it waits for followers, the request's timeout
//     applies too. Either gives REQUEST_TIMED_OUT, and the deletion may still happen.
//   - A wire.SkipLostRequest deletes nothing that can be read. It gets OFFSET_NOT_AVAILABLE until a repetition finds
//     it done, and OFFSET_OUT_OF_RANGE if its range has no lost records.
//   - Batches are sent whole, so a fetch may return records below the log start offset, as in Kafka.

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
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

const (
	// maxDeletionWait is the longest wait of a request.
	maxDeletionWait = time.Minute
	// deletionCheckInterval is how often pending requests are examined. Followers report their log
	// start offsets in fetches, which raise no event here.
	deletionCheckInterval = 20 * time.Millisecond
	// diskFullBackoff is how long a follower whose disk is full waits before it tries again.
	diskFullBackoff = time.Second
	// toHighWatermark is the offset that stands for the high watermark.
	toHighWatermark = -1
)

// pendingDeletion is a pending DeleteRecords request.
type pendingDeletion struct {
	caller   wire.Caller
	resp     *kmsg.DeleteRecordsResponse
	arrived  clock.Instant
	deadline clock.Instant       // when the request's own timeout expires; see deletionManager.deadline
	pending  []deletionPartition // the partitions without a result
}

// deletionPartition is a partition of a request that has no result yet.
type deletionPartition struct {
	partition                  *local.Partition
	offset                     record.Offset // the requested log start offset
	topicIndex, partitionIndex int           // of its entry in the response
	err                        error         // why the deletion failed
}

// DeleteRecords handles a DeleteRecords request.
func (t *Table) DeleteRecords(c wire.Caller, req *wire.Request, at EventTime, out *Output) {
	body := req.Body.(*kmsg.DeleteRecordsRequest)
	var partitions []*local.Partition // whose result depends on the high watermark being current
	for _, reqTopic := range body.Topics {
		for _, r := range reqTopic.Partitions {
			p := t.catalog.FindLeader(reqTopic.Topic, r.Partition)
			if p != nil && (r.Offset == toHighWatermark || r.Offset > int64(p.Replica.HighWatermark())) {
				partitions = append(partitions, p)
			}
		}
	}
	arrived := at.Now
	t.confirmer.await(partitions, at, out, func(at EventTime, out *Output) {
		t.deletions.handle(c, body, arrived, at, out)
	})
}

// handle starts the deletions and responds if nothing has to wait.
func (dm *deletionManager) handle(c wire.Caller, body *kmsg.DeleteRecordsRequest, arrived clock.Instant, at EventTime, out *Output) {
	req := &pendingDeletion{caller: c, resp: kmsg.NewPtrDeleteRecordsResponse(), arrived: arrived}
	req.resp.SetVersion(body.Version)
	timeout := time.Duration(max(body.TimeoutMillis, 0)) * time.Millisecond
	req.deadline = arrived.Add(min(timeout, maxDeletionWait))
	seen := map[*local.Partition]bool{}
	for i := range body.Topics {
		respTopic := kmsg.NewDeleteRecordsResponseTopic()
		respTopic.Topic = body.Topics[i].Topic
		for j := range body.Topics[i].Partitions {
			requested := &body.Topics[i].Partitions[j]
			respPartition := kmsg.NewDeleteRecordsResponseTopicPartition()
			respPartition.Partition, respPartition.LowWatermark = requested.Partition, -1
			if from, to, ok := wire.SkippedRange(requested); ok {
				respPartition.ErrorCode = wire.Code(dm.table.skipLost(respTopic.Topic, requested.Partition, tier.Range{From: from, To: to}))
				respTopic.Partitions = append(respTopic.Partitions, respPartition)
				continue
			}
			p, offset, err := dm.validate(body, respTopic.Topic, requested, arrived)
			if err == nil && seen[p] {
				err = errDuplicatePartition
			}
			if err == nil {
				seen[p] = true
				dm.deleteBelow(p, offset, out)
				req.pending = append(req.pending, deletionPartition{
					partition:      p,
					offset:         offset,
					topicIndex:     len(req.resp.Topics),
					partitionIndex: j,
				})
			}
			respPartition.ErrorCode = wire.Code(err)
			respTopic.Partitions = append(respTopic.Partitions, respPartition)
		}
		if len(respTopic.Partitions) > 0 {
			req.resp.Topics = append(req.resp.Topics, respTopic)
		}
	}
	if dm.tryComplete(req, at, out) {
		return
	}
	dm.waiting = append(dm.waiting, req)
	dm.schedule(at.Now)
}

// validate returns the partition and its new log start offset. arrived is when the request arrived.
func (dm *deletionManager) validate(
	body kmsg.Request, name string, requested *kmsg.DeleteRecordsRequestTopicPartition, arrived clock.Instant,
) (*local.Partition, record.Offset, error) {
	p, err := dm.FindActiveLeader(name, requested.Partition, record.NoEpoch)
	if err != nil {
		return nil, 0, err
	}
	switch fromLink, err := checkLink(dm.Catalog, p, body, &requested.UnknownTags); {
	case err != nil:
		return nil, 0, err
	case metadata.IsInternal(name):
		return nil, 0, fmt.Errorf("%w: %s is an internal topic", metadata.ErrInvalidTopic, name)
	case !p.Topic.Config.Delete && !fromLink:
		return nil, 0, fmt.Errorf("%w: cleanup.policy of %s does not include delete", metadata.ErrPolicyViolation, name)
	}
	offset, highWatermark := record.Offset(requested.Offset), p.Replica.HighWatermark()
	needsHighWatermark := offset == toHighWatermark || offset > highWatermark
	switch {
	case needsHighWatermark && !dm.table.confirmer.confirmedSince(p, arrived):
		return nil, 0, errNoLease
	case needsHighWatermark && !p.Replica.HighWatermarkCurrent():
		return nil, 0, wire.ErrOffsetNotAvailable
	case offset == toHighWatermark:
		return p, highWatermark, nil
	case offset < 0 || offset > highWatermark:
		return nil, 0, fmt.Errorf("%w: %d, high watermark %d", storage.ErrOutOfRange, offset, highWatermark)
	}
	return p, offset, nil
}

// lowWatermark returns the lowest log start offset among live and electable replicas,
// or 0 if one has not reported it.
func (dm *deletionManager) lowWatermark(p *local.Partition) record.Offset {
	// A deletion must have advanced the start of both tiers.
	low := min(p.Replica.LogStart(), p.LogStart())
	p.Replica.EachFollower(func(f replica.FollowerStatus) {
		if b := dm.BrokerOf(p, f.Node); !f.MayLead && (b == nil || !b.Active) {
			return
		}
		// A follower states its log start offset both in its progress reports and in its fetches.
		// An empty log that trails may restart lower, at the base offset of its first batch (resetToBatch). That matters
		// under quorum commit, where such a replica may be elected.
		settled := func(start, end record.Offset) record.Offset {
			if f.MayLead && end <= start && end < p.Replica.HighWatermark() {
				return 0
			}
			return start
		}
		start := settled(f.LogStart, f.Durable)
		p.Watch.Followers(func(node metadata.NodeID, params *session.FetchParams) {
			if node == f.Node && params.LeaderEpoch == p.Replica.Epoch() {
				start = max(start, settled(params.LogStart, params.Offset))
			}
		})
		low = min(low, start)
	})
	return low
}

// wake completes the requests that are done. It also lets the follower replicas whose disk was full try
// again to adopt their leader's log start offset.
func (dm *deletionManager) wake(at EventTime, out *Output) {
	if at.Now >= dm.retryAt {
		full := dm.diskFull
		dm.diskFull = nil
		for _, p := range full {
			if p.IsOpen() {
				dm.followLeaderStart(p, out)
			}
		}
	}
	dm.waiting = slices.DeleteFunc(dm.waiting, func(req *pendingDeletion) bool { return dm.tryComplete(req, at, out) })
	dm.checkAt = clock.Never
	if len(dm.waiting) > 0 {
		dm.schedule(at.Now)
	}
}

// tryComplete fills in the results that are known, and responds if that is all of them. It reports whether it
// has responded.
func (dm *deletionManager) tryComplete(req *pendingDeletion, at EventTime, out *Output) bool {
	req.pending = slices.DeleteFunc(req.pending, func(pending deletionPartition) bool {
		return dm.tryCompletePartition(req, pending, at, out)
	})
	if len(req.pending) > 0 {
		return false
	}
	sendReply(req.caller, wire.Response{Body: req.resp}, out)
	return true
}

// tryCompletePartition fills in a partition's result if it is known, and reports whether it is.
func (dm *deletionManager) tryCompletePartition(req *pendingDeletion, pending deletionPartition, at EventTime, out *Output) bool {
	entry := &req.resp.Topics[pending.topicIndex].Partitions[pending.partitionIndex]
	err := pending.err
	if !pending.partition.IsOpen() || !pending.partition.Replica.IsActiveLeader() {
		err = fmt.Errorf("%w: leadership changed", replica.ErrNotLeader)
	}
	low := dm.lowWatermark(pending.partition)
	switch {
	case err != nil:
	case low >= pending.offset:
		entry.LowWatermark = int64(low)
		return true
	case at.Now >= dm.deadline(req, pending):
		assert.Reached("partition: DeleteRecords timed out")
		err = wire.ErrTimedOut
	default:
		// With tiering, the new start must be committed to the metadata. A new leader epoch, or disabling tiering,
		// drops a start that is not committed yet, so request the deletion again. The remote log outlives tiering.
		if pending.partition.IsTiered() || pending.partition.RemoteLog() != nil {
			dm.deleteBelow(pending.partition, pending.offset, out)
		}
		return false
	}
	entry.ErrorCode = wire.Code(err)
	return true
}

// deadline returns when a partition of a request times out. The request's own timeout does not apply while the leader
// is writing the new log start offset to its disk.
func (dm *deletionManager) deadline(req *pendingDeletion, pending deletionPartition) clock.Instant {
	p := pending.partition
	leaderIsWriting := p.Replica.LogStart() < pending.offset && dm.startJobs[p].to >= pending.offset
	if leaderIsWriting {
		return req.arrived.Add(maxDeletionWait)
	}
	return req.deadline
}

func (dm *deletionManager) schedule(now clock.Instant) {
	at := now.Add(deletionCheckInterval)
	for _, req := range dm.waiting {
		if req.deadline > now { // otherwise it waits for the leader's write
			at = min(at, req.deadline)
		}
	}
	dm.checkAt = min(dm.checkAt, at)
}

func (dm *deletionManager) nextWake() clock.Instant {
	if len(dm.diskFull) > 0 {
		return min(dm.checkAt, dm.retryAt)
	}
	return dm.checkAt
}
