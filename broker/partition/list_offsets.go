package partition

// ListOffsets (key 2), versions 1 to 11.
//
//   - Timestamp -1 returns the high watermark, or the last stable offset for
//     read_committed. -2 returns the log start offset, and -3 the first record
//     with the greatest timestamp, in either tier.
//   - -4 returns the first offset on the leader's disk, -5 the last uploaded one, and -6 the
//     one after it. The last two find nothing in a partition without objects.
//   - Any other timestamp returns the first record at or after it, also inside a
//     compressed batch, or offset -1.
//   - A repeated partition is INVALID_REQUEST.
//   - Responses reflect every acknowledged produce. So each partition is first confirmed. Until a new leader's high
//     watermark covers earlier epochs, results that depend on it are OFFSET_NOT_AVAILABLE (KIP-207), or
//     LEADER_NOT_AVAILABLE before version 5.
//
// Versions: v2 adds the isolation level, v4 leader epochs (KIP-320), v7 timestamp -3 (KIP-734), v8 timestamp -4
// (KIP-405), v9 timestamp -5 (KIP-1005), v10 a timeout, and v11 timestamp -6 (KIP-1023).

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/grouplag"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/repair"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Sentinel timestamps.
const (
	latestTimestamp                = -1
	earliestTimestamp              = -2
	maxTimestamp                   = -3
	earliestLocalTimestamp         = -4
	latestTieredTimestamp          = -5
	earliestPendingUploadTimestamp = -6
)

// supportsTimestamp reports whether a request of the version may have the timestamp.
func supportsTimestamp(version int16, timestamp int64) bool {
	switch timestamp {
	case maxTimestamp:
		return version >= 7
	case earliestLocalTimestamp:
		return version >= 8
	case latestTieredTimestamp:
		return version >= 9
	case earliestPendingUploadTimestamp:
		return version >= 11
	}
	return timestamp >= earliestTimestamp
}

type namedPartition struct {
	topic string
	index int32
}

// listOffsetsHandler serves ListOffsets requests.
type listOffsetsHandler struct {
	*local.Catalog
	table         *Table
	confirmer     *confirmer
	remoteLookups *remoteLookups
	repairer      *repair.Repairer
	lastPosition  func(grouplag.Group, string, int32) int64 // nil without a monitor
}

// pendingListOffsets is a pending ListOffsets request.
type pendingListOffsets struct {
	caller      wire.Caller
	body        *kmsg.ListOffsetsRequest
	arrived     clock.Instant
	pendingJobs int // outstanding lookups, plus 1 until resolve has finished
	consumers   int // fetch offsets in the response
	resp        kmsg.ListOffsetsResponse
}

// offsetLookup is a job that a pendingListOffsets waits for.
type offsetLookup struct {
	request   *pendingListOffsets
	partition *local.Partition
	entry     *kmsg.ListOffsetsResponseTopicPartition
	// staleHighWatermark says that the high watermark was uncertain, so a miss is inconclusive.
	staleHighWatermark bool
}

// ListOffsets handles a ListOffsets request.
func (t *Table) ListOffsets(c wire.Caller, req *wire.Request, at EventTime, out *Output) {
	t.listOffsets.handle(c, req, at, out)
}

// handle resolves the request once its partitions are confirmed.
func (h *listOffsetsHandler) handle(c wire.Caller, req *wire.Request, at EventTime, out *Output) {
	list := &pendingListOffsets{caller: c, body: req.Body.(*kmsg.ListOffsetsRequest), arrived: at.Now, pendingJobs: 1}
	var partitions []*local.Partition
	for _, reqTopic := range list.body.Topics {
		for i := range reqTopic.Partitions {
			partitions = append(partitions, h.FindLeader(reqTopic.Topic, reqTopic.Partitions[i].Partition))
		}
	}
	h.confirmer.await(partitions, at, out, func(at EventTime, out *Output) { h.resolve(list, at, out) })
}

// resolve fills in the response, and submits jobs for lookups by timestamp.
func (h *listOffsetsHandler) resolve(list *pendingListOffsets, at EventTime, out *Output) {
	list.resp.Default()
	list.resp.SetVersion(list.body.Version)
	// counts has the occurrences of each partition in the request, and is set to 0 once it has its result.
	counts := map[namedPartition]int{}
	for _, reqTopic := range list.body.Topics {
		for i := range reqTopic.Partitions {
			counts[namedPartition{reqTopic.Topic, reqTopic.Partitions[i].Partition}]++
		}
	}
	for _, reqTopic := range list.body.Topics {
		respTopic := kmsg.NewListOffsetsResponseTopic()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, 0, len(reqTopic.Partitions)) // lookups point into it
		for i := range reqTopic.Partitions {
			key := namedPartition{reqTopic.Topic, reqTopic.Partitions[i].Partition}
			if counts[key] == 0 {
				continue // a repeated partition has one result
			}
			respTopic.Partitions = append(respTopic.Partitions, kmsg.NewListOffsetsResponseTopicPartition())
			entry := &respTopic.Partitions[len(respTopic.Partitions)-1]
			entry.Partition = key.index
			err := errDuplicatePartition
			if counts[key] == 1 {
				err = h.resolvePartition(list, entry, reqTopic.Topic, &reqTopic.Partitions[i], at, out)
			}
			if err != nil {
				entry.ErrorCode = wire.Code(list.errorForVersion(err))
			}
			counts[key] = 0
		}
		if len(respTopic.Partitions) > 0 {
			list.resp.Topics = append(list.resp.Topics, respTopic)
		}
	}
	list.finishJob(out)
}

// errorForVersion maps err to an error that the request's version supports.
func (l *pendingListOffsets) errorForVersion(err error) error {
	if l.body.Version < 5 && errors.Is(err, wire.ErrOffsetNotAvailable) {
		return metadata.ErrLeaderNotAvailable
	}
	return err
}

// resolvePartition fills in entry, submits a job that will, or returns the partition's error. An entry that
// is left unchanged has offset and timestamp -1, which means that nothing was found.
func (h *listOffsetsHandler) resolvePartition(
	list *pendingListOffsets, entry *kmsg.ListOffsetsResponseTopicPartition, name string,
	requested *kmsg.ListOffsetsRequestTopicPartition, at EventTime, out *Output,
) error {
	if !supportsTimestamp(list.body.Version, requested.Timestamp) {
		return fmt.Errorf("%w: timestamp %d in version %d", wire.ErrUnsupportedVersion, requested.Timestamp, list.body.Version)
	}
	p, err := h.FindActiveLeader(name, requested.Partition, record.LeaderEpoch(requested.CurrentLeaderEpoch))
	if list.body.ReplicaID == debuggingConsumer && p != nil && errors.Is(err, replica.ErrNotLeader) {
		return resolveOnFollower(p, requested.Timestamp, entry)
	}
	if err != nil {
		return err
	}
	r := &p.Replica
	if !h.confirmer.confirmedSince(p, list.arrived) {
		return errNoLease
	}
	h.listPositions(list, p, &requested.UnknownTags, &entry.UnknownTags)

	// Only records below end count. A new leader's end may be too low until its high watermark covers the
	// earlier leader epochs.
	end := r.HighWatermark()
	if list.body.IsolationLevel == readCommitted {
		end = p.LastStable()
	}
	lookup := offsetLookup{request: list, partition: p, entry: entry, staleHighWatermark: !r.HighWatermarkCurrent()}
	lookupJob := job.Lookup{View: localView(p), Timestamp: record.Timestamp(requested.Timestamp), Limit: end}
	switch requested.Timestamp {
	case latestTimestamp:
		if !r.HighWatermarkCurrent() {
			return wire.ErrOffsetNotAvailable
		}
		entry.Offset, entry.LeaderEpoch = int64(end), int32(r.Epoch())
		return nil
	case earliestTimestamp:
		// The log start offset is known, but its leader epoch may have to be loaded from the object store.
		h.remoteLookups.start(lookup, startEpoch, record.NoTimestamp, end, at, out)
		return nil
	case earliestLocalTimestamp:
		start := max(r.LogStart(), p.LogStart())
		entry.Offset, entry.LeaderEpoch = int64(start), int32(epochAt(p, start))
		return nil
	case latestTieredTimestamp:
		if p.HasObjects() {
			last := p.RemoteLog().Last()
			entry.Offset, entry.LeaderEpoch = int64(last.Next-1), int32(last.LastEpoch)
		}
		return nil
	case earliestPendingUploadTimestamp:
		if p.HasObjects() {
			entry.Offset, entry.LeaderEpoch = int64(p.RemoteLog().End()), int32(epochAt(p, p.RemoteLog().End()))
		}
		return nil
	case maxTimestamp:
		if !r.HighWatermarkCurrent() {
			return wire.ErrOffsetNotAvailable
		}
		lookupJob.Latest = true
	}

	if end <= p.LogStart() {
		if !r.HighWatermarkCurrent() {
			return wire.ErrOffsetNotAvailable
		}
		return nil // nothing to find: offset and timestamp stay -1
	}
	h.startSearch(lookup, lookupJob, at, out)
	return nil
}

// resolveOnFollower gives a debugging consumer the bounds of what it can read from a follower.
func resolveOnFollower(p *local.Partition, timestamp int64, entry *kmsg.ListOffsetsResponseTopicPartition) error {
	offset := max(p.Replica.LogStart(), p.LogStart())
	switch timestamp {
	case latestTimestamp:
		offset = p.Replica.HighWatermark()
	case earliestTimestamp, earliestLocalTimestamp:
	default:
		return replica.ErrNotLeader
	}
	entry.Offset, entry.LeaderEpoch = int64(offset), int32(epochAt(p, offset))
	return nil
}

// startSearch starts a search by timestamp, for which the request then waits. A tiered partition is searched in both
// tiers, and any other by lookupJob alone.
func (h *listOffsetsHandler) startSearch(lookup offsetLookup, lookupJob job.Lookup, at EventTime, out *Output) {
	if lookup.partition.IsTiered() {
		goal := firstAtTimestamp
		if lookupJob.Latest {
			goal = greatestTimestamp
		}
		h.remoteLookups.start(lookup, goal, lookupJob.Timestamp, lookupJob.Limit, at, out)
		return
	}
	lookupJob.Ticket = h.Events.Await(func(res job.Result, at EventTime, out *Output) {
		h.repairer.ReadFailed(lookup.partition, res.Err, at, out)
		lookup.complete(res.Found, res.Err, out)
	})
	lookup.request.pendingJobs++
	out.Jobs = append(out.Jobs, lookupJob)
}

func (l offsetLookup) complete(found storage.TimestampOffset, err error, out *Output) {
	switch {
	case err != nil:
		l.entry.ErrorCode = wire.Code(err)
	case found.Offset == job.NotFound && l.staleHighWatermark:
		l.entry.ErrorCode = wire.Code(l.request.errorForVersion(wire.ErrOffsetNotAvailable))
	default:
		l.entry.Offset = int64(found.Offset)
		l.entry.Timestamp = int64(found.Timestamp)
		l.entry.LeaderEpoch = int32(found.Epoch)
	}
	l.request.finishJob(out)
}

// epochAt returns the leader epoch of the record at offset, or NoEpoch if the local log does not tell. At the log end
// it is the current epoch.
func epochAt(p *local.Partition, offset record.Offset) record.LeaderEpoch {
	if offset == p.Replica.LogEnd() {
		return p.Replica.Epoch()
	}
	return p.Replica.EpochOf(offset)
}

// finishJob counts a finished lookup and responds after the last.
func (l *pendingListOffsets) finishJob(out *Output) {
	l.pendingJobs--
	if l.pendingJobs == 0 {
		sendReply(l.caller, wire.Response{Body: &l.resp}, out)
	}
}
