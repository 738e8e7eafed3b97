package partition

// ListOffsets (key 2), versions 1 to 11.
//
//   - Timestamp -1 returns the high watermark, or the last stable offset for
//     read_committed. -2 and -4 return the log start offset, and -3 the first record
//     with the greatest timestamp. -5 and -6 find nothing, as there is no tiered storage.
//   - Any other timestamp returns the first record at or after it, also inside a
//     compressed batch, or offset -1.
//   - A repeated partition is INVALID_REQUEST.
//   - Responses reflect every acknowledged produce. The leader is confirmed first.
//     Until a new leader's high watermark covers earlier epochs, results that depend
//     on it are OFFSET_NOT_AVAILABLE (KIP-207), or LEADER_NOT_AVAILABLE before
//     version 5.
//
// Versions: 2 adds the isolation level, 4 leader epochs (KIP-320), 7 timestamp -3
// (KIP-734), 8 -4 (KIP-405), 9 -5 (KIP-1005), 10 a timeout, 11 -6 (KIP-1023).

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Sentinel timestamps.
const (
	latest                = -1
	earliest              = -2
	maxTimestamp          = -3
	earliestLocal         = -4
	latestTiered          = -5
	earliestPendingUpload = -6
)

// supportsTimestamp reports whether a request of the version may have the timestamp.
func supportsTimestamp(version int16, timestamp int64) bool {
	switch timestamp {
	case maxTimestamp:
		return version >= 7
	case earliestLocal:
		return version >= 8
	case latestTiered:
		return version >= 9
	case earliestPendingUpload:
		return version >= 11
	}
	return timestamp >= earliest
}

type namedPartition struct {
	topic string
	index int32
}

// listOffsetsHandler holds the pending ListOffsets requests.
type listOffsetsHandler struct {
	table   *Table
	lookups map[job.Ticket]lookup
}

// listOffsets is a pending ListOffsets request.
type listOffsets struct {
	caller  wire.Caller
	body    *kmsg.ListOffsetsRequest
	arrived clock.Instant
	jobs    int // outstanding lookups, plus 1 until resolve has finished
	resp    kmsg.ListOffsetsResponse
}

// lookup is a job that a listOffsets waits for.
type lookup struct {
	list  *listOffsets
	part  *Partition
	entry *kmsg.ListOffsetsResponseTopicPartition
	// unsettled says that the high watermark was uncertain, so a miss is inconclusive.
	unsettled bool
}

// ListOffsets handles a ListOffsets request.
func (t *Table) ListOffsets(c wire.Caller, req *wire.Request, at Moment, out *Out) {
	t.offsets.handle(c, req, at, out)
}

// handle resolves the request once its partitions are confirmed.
func (h *listOffsetsHandler) handle(c wire.Caller, req *wire.Request, at Moment, out *Out) {
	l := &listOffsets{caller: c, body: req.Body.(*kmsg.ListOffsetsRequest), arrived: at.Now, jobs: 1}
	var partitions []*Partition
	for _, top := range l.body.Topics {
		for i := range top.Partitions {
			partitions = append(partitions, h.table.led(top.Topic, top.Partitions[i].Partition))
		}
	}
	h.table.confirmer.await(partitions, at, out, func(_ Moment, out *Out) { h.resolve(l, out) })
}

// resolve fills in the response, and submits jobs for lookups by timestamp.
func (h *listOffsetsHandler) resolve(l *listOffsets, out *Out) {
	l.resp.Default()
	l.resp.SetVersion(l.body.Version)
	// counts has the occurrences of each partition in the request, and is set to 0 once it has its result.
	counts := map[namedPartition]int{}
	for _, top := range l.body.Topics {
		for i := range top.Partitions {
			counts[namedPartition{top.Topic, top.Partitions[i].Partition}]++
		}
	}
	for _, top := range l.body.Topics {
		rt := kmsg.NewListOffsetsResponseTopic()
		rt.Topic = top.Topic
		rt.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, 0, len(top.Partitions)) // lookups point into it
		for i := range top.Partitions {
			key := namedPartition{top.Topic, top.Partitions[i].Partition}
			if counts[key] == 0 {
				continue // a repeated partition has one result
			}
			rt.Partitions = append(rt.Partitions, kmsg.NewListOffsetsResponseTopicPartition())
			entry, err := &rt.Partitions[len(rt.Partitions)-1], errDuplicatePartition
			if entry.Partition = key.index; counts[key] == 1 {
				err = h.resolvePartition(l, entry, top.Topic, &top.Partitions[i], out)
			}
			entry.ErrorCode, counts[key] = wire.Code(l.known(err)), 0
		}
		if len(rt.Partitions) > 0 {
			l.resp.Topics = append(l.resp.Topics, rt)
		}
	}
	l.done(out)
}

// known maps err to an error that the request's version supports.
func (l *listOffsets) known(err error) error {
	if l.body.Version < 5 && errors.Is(err, wire.ErrOffsetNotAvailable) {
		return metadata.ErrLeaderNotAvailable
	}
	return err
}

// resolvePartition fills in entry, submits a job that will, or returns the partition's error. An entry that
// is left unchanged has offset and timestamp -1, which means that nothing was found.
func (h *listOffsetsHandler) resolvePartition(l *listOffsets, entry *kmsg.ListOffsetsResponseTopicPartition, name string, ask *kmsg.ListOffsetsRequestTopicPartition, out *Out) error {
	if !supportsTimestamp(l.body.Version, ask.Timestamp) {
		return fmt.Errorf("%w: timestamp %d in version %d", wire.ErrUnsupportedVersion, ask.Timestamp, l.body.Version)
	}
	p, err := h.table.find(name, ask.Partition)
	if err != nil {
		return err
	}
	r := &p.replica
	if err := r.CheckLeader(record.LeaderEpoch(ask.CurrentLeaderEpoch)); err != nil {
		return err
	}
	// The broker must have been confirmed as the leader since the request arrived.
	if !h.table.confirmer.current(p, l.arrived) {
		return errNoLease
	}
	// Only records below end count. A new leader's end may be too low until it is Settled, that is, until its
	// high watermark covers the earlier leader epochs.
	end := r.HighWatermark()
	if l.body.IsolationLevel == readCommitted {
		end = p.lastStable()
	}
	look := job.Lookup{View: p.view, Timestamp: record.Timestamp(ask.Timestamp), Limit: end}
	switch ask.Timestamp {
	case latest:
		if !r.Settled() {
			return wire.ErrOffsetNotAvailable
		}
		entry.Offset, entry.LeaderEpoch = int64(end), int32(r.Epoch())
		return nil
	case earliest, earliestLocal:
		start := r.LogStart()
		entry.Offset, entry.LeaderEpoch = int64(start), int32(r.EpochOf(start))
		if start == r.LogEnd() { // an empty log has no record to take the epoch from
			entry.LeaderEpoch = int32(r.Epoch())
		}
		return nil
	case latestTiered, earliestPendingUpload:
		return nil
	case maxTimestamp:
		if !r.Settled() {
			return wire.ErrOffsetNotAvailable
		}
		look.Latest = true
	}
	if end == r.LogStart() {
		if !r.Settled() {
			return wire.ErrOffsetNotAvailable
		}
		return nil // nothing to find: offset and timestamp stay -1
	}
	h.table.lastTicket++
	look.Ticket = h.table.lastTicket
	h.lookups[look.Ticket] = lookup{l, p, entry, !r.Settled()}
	l.jobs++
	out.Jobs = append(out.Jobs, look)
	return nil
}

// lookupDone takes the result of a lookup.
func (h *listOffsetsHandler) lookupDone(j job.Lookup, res job.Result, at Moment, out *Out) {
	l, ok := h.lookups[j.Ticket]
	assert.That(ok, "partition: offset lookup completed twice")
	delete(h.lookups, j.Ticket)
	switch {
	case res.Err != nil:
		if h.table.partition(l.part.log()) == l.part {
			h.table.readFailed(l.part, res.Err, at, out)
		}
		l.entry.ErrorCode = wire.Code(res.Err)
	case res.Found.Offset == job.NotFound && l.unsettled:
		l.entry.ErrorCode = wire.Code(l.list.known(wire.ErrOffsetNotAvailable))
	default:
		l.entry.Offset, l.entry.Timestamp, l.entry.LeaderEpoch = int64(res.Found.Offset), int64(res.Found.Timestamp), int32(res.Found.Epoch)
	}
	l.list.done(out)
}

// done counts a finished lookup and responds after the last.
func (l *listOffsets) done(out *Out) {
	if l.jobs--; l.jobs == 0 {
		out.reply(l.caller, wire.Response{Body: &l.resp})
	}
}
