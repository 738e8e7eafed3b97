package partition

// DeleteRecords (key 21), versions 0 to 2.
//
//   - The log start offset advances to the requested offset, or to the high
//     watermark for -1. The response waits until that is durable on every live
//     replica (KIP-107) and on every eligible leader replica (KIP-966), so that no
//     future leader has the records.
//   - An offset above the high watermark or below -1 is OFFSET_OUT_OF_RANGE. While
//     the high watermark is uncertain, a new leader returns OFFSET_NOT_AVAILABLE
//     and an unconfirmed one NOT_LEADER_OR_FOLLOWER.
//   - A topic without delete in cleanup.policy is POLICY_VIOLATION, an internal one
//     INVALID_TOPIC_EXCEPTION, and a repeated partition INVALID_REQUEST.
//   - The request's timeout bounds the wait for followers, and a minute bounds that
//     and the leader's own write. The result is then REQUEST_TIMED_OUT, and the
//     deletion may still happen.
//   - Batches are sent whole, so a fetch may return records below the log start
//     offset, as in Kafka.

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// deletionWait is the longest wait of a request.
	deletionWait = time.Minute
	// deletionCheck is how often pending requests are examined. Followers report their log
	// start offsets in fetches, which raise no event here.
	deletionCheck = 20 * time.Millisecond
	// fullPause is how long a follower whose disk is full waits before it tries again.
	fullPause = time.Second
	// toHighWatermark is the offset that stands for the high watermark.
	toHighWatermark = -1
)

// deletion is a pending DeleteRecords request. The deletions component (log_start.go) holds them.
type deletion struct {
	caller   wire.Caller
	resp     *kmsg.DeleteRecordsResponse
	arrived  clock.Instant
	deadline clock.Instant  // for the followers
	open     []deletionPart // the partitions without a result
}

// deletionPart is a partition of a request that has no result yet.
type deletionPart struct {
	part         *Partition
	offset       record.Offset // the requested log start offset
	topic, index int           // of its entry in the response
	err          error         // why the deletion failed
}

// DeleteRecords handles a DeleteRecords request.
func (t *Table) DeleteRecords(c wire.Caller, req *wire.Request, at Moment, out *Out) {
	body := req.Body.(*kmsg.DeleteRecordsRequest)
	var partitions []*Partition // whose result depends on the high watermark being current
	for _, top := range body.Topics {
		for _, r := range top.Partitions {
			if p := t.led(top.Topic, r.Partition); p != nil && (r.Offset == toHighWatermark || r.Offset > int64(p.replica.HighWatermark())) {
				partitions = append(partitions, p)
			}
		}
	}
	// Wait until this broker is confirmed as their leader. In the callback, at is still the time of arrival.
	t.confirmer.await(partitions, at, out, func(now Moment, out *Out) { t.deletions.handle(c, body, at.Now, now, out) })
}

// handle starts the deletions and responds if nothing has to wait.
func (ds *deletions) handle(c wire.Caller, body *kmsg.DeleteRecordsRequest, arrived clock.Instant, at Moment, out *Out) {
	d := &deletion{caller: c, resp: kmsg.NewPtrDeleteRecordsResponse(), arrived: arrived}
	d.resp.SetVersion(body.Version)
	d.deadline = arrived.Add(min(time.Duration(max(body.TimeoutMillis, 0))*time.Millisecond, deletionWait))
	seen := map[*Partition]bool{}
	for i := range body.Topics {
		rt := kmsg.NewDeleteRecordsResponseTopic()
		rt.Topic = body.Topics[i].Topic
		for j := range body.Topics[i].Partitions {
			requested := &body.Topics[i].Partitions[j]
			rp := kmsg.NewDeleteRecordsResponseTopicPartition()
			rp.Partition, rp.LowWatermark = requested.Partition, -1
			p, offset, err := ds.validate(rt.Topic, requested, arrived)
			if err == nil && seen[p] {
				err = errDuplicatePartition
			}
			if err == nil {
				seen[p] = true
				ds.advanceStart(p, offset, out)
				d.open = append(d.open, deletionPart{p, offset, len(d.resp.Topics), j, nil})
			}
			rp.ErrorCode = wire.Code(err)
			rt.Partitions = append(rt.Partitions, rp)
		}
		if len(rt.Partitions) > 0 {
			d.resp.Topics = append(d.resp.Topics, rt)
		}
	}
	if ds.tryComplete(d, at, out) {
		return
	}
	ds.waiting = append(ds.waiting, d)
	ds.schedule(at.Now)
}

// validate returns the partition and its new log start offset. arrived is when the request arrived.
func (ds *deletions) validate(name string, requested *kmsg.DeleteRecordsRequestTopicPartition, arrived clock.Instant) (*Partition, record.Offset, error) {
	p, err := ds.table.find(name, requested.Partition)
	if err == nil {
		err = p.replica.CheckLeader(record.NoEpoch)
	}
	switch {
	case err != nil:
		return nil, 0, err
	case metadata.IsInternal(name):
		return nil, 0, fmt.Errorf("%w: %s is an internal topic", metadata.ErrInvalidTopic, name)
	case !p.topic.Config.Delete:
		return nil, 0, fmt.Errorf("%w: cleanup.policy of %s does not include delete", metadata.ErrPolicyViolation, name)
	}
	offset, committed := record.Offset(requested.Offset), p.replica.HighWatermark()
	// If the result depends on the high watermark, that must be up to date: this broker has been confirmed as
	// the leader since the request arrived (current), and its high watermark covers the earlier leader epochs
	// (Settled).
	switch all := offset == toHighWatermark; {
	case (all || offset > committed) && !ds.table.confirmer.current(p, arrived):
		return nil, 0, errNoLease
	case (all || offset > committed) && !p.replica.Settled():
		return nil, 0, wire.ErrOffsetNotAvailable
	case all:
		return p, committed, nil
	case offset < 0 || offset > committed:
		return nil, 0, fmt.Errorf("%w: %d, high watermark %d", storage.ErrOutOfRange, offset, committed)
	}
	return p, offset, nil
}

// lowWatermark returns the lowest log start offset among live and electable replicas,
// or 0 if one has not reported it.
func (ds *deletions) lowWatermark(p *Partition) record.Offset {
	low := p.replica.LogStart()
	p.replica.Lags(func(l replica.Lag) {
		// Ignore a follower that is down and is in neither the ISR nor the ELR.
		if b := ds.table.brokerOf(p, l.Node); !l.MayLead && (b == nil || !b.Active) {
			return
		}
		// A follower states its log start offset both in its progress reports (l) and in its fetch session
		// (ask). Use the higher one.
		start := l.LogStart
		p.watch.Followers(func(node metadata.NodeID, ask *session.Ask) {
			if node == l.Node && ask.LeaderEpoch == p.replica.Epoch() {
				start = max(start, ask.LogStart)
			}
		})
		low = min(low, start)
	})
	return low
}

// check completes the requests that are done. It also lets the follower replicas whose disk was full try
// again to adopt their leader's log start offset.
func (ds *deletions) check(at Moment, out *Out) {
	if at.Now >= ds.retryAt {
		full := ds.full
		ds.full = nil
		for _, p := range full {
			if ds.table.partition(p.log()) == p {
				ds.followStart(p, out)
			}
		}
	}
	ds.waiting = slices.DeleteFunc(ds.waiting, func(d *deletion) bool { return ds.tryComplete(d, at, out) })
	ds.checkAt = 0 // no check is scheduled
	if len(ds.waiting) > 0 {
		ds.schedule(at.Now)
	}
}

// tryComplete fills in the results that are known, and responds if that is all of them. It reports whether it
// has responded. A partition has its result when it has failed or timed out, or when the low watermark has
// reached the requested offset.
func (ds *deletions) tryComplete(d *deletion, at Moment, out *Out) bool {
	d.open = slices.DeleteFunc(d.open, func(o deletionPart) bool {
		entry := &d.resp.Topics[o.topic].Partitions[o.index]
		err := o.err
		if ds.table.partition(o.part.log()) != o.part || !o.part.replica.Leads() {
			err = fmt.Errorf("%w: leadership changed", replica.ErrNotLeader)
		}
		switch low := ds.lowWatermark(o.part); {
		case err != nil:
		case low >= o.offset:
			entry.LowWatermark = int64(low)
			return true
		case at.Now >= ds.deadline(d, o):
			assert.Reached("partition: DeleteRecords timed out")
			err = wire.ErrTimedOut
		default:
			return false
		}
		entry.ErrorCode = wire.Code(err)
		return true
	})
	if len(d.open) > 0 {
		return false
	}
	out.reply(d.caller, wire.Response{Body: d.resp})
	return true
}

// deadline returns when a partition of a request times out. The request's own timeout applies only once the
// leader's job that advances its log start offset has finished.
func (ds *deletions) deadline(d *deletion, o deletionPart) clock.Instant {
	if o.part.replica.LogStart() < o.offset && ds.raising[o.part].to >= o.offset { // the leader is still writing
		return d.arrived.Add(deletionWait)
	}
	return d.deadline
}

// schedule sets the time of the next check.
func (ds *deletions) schedule(now clock.Instant) {
	at := now.Add(deletionCheck)
	for _, d := range ds.waiting {
		if d.deadline > now { // otherwise it waits for the leader's write
			at = min(at, d.deadline)
		}
	}
	if ds.checkAt == 0 || at < ds.checkAt {
		ds.checkAt = at
	}
}

// next returns when check must be called.
func (ds *deletions) next() clock.Instant {
	at := clock.Never
	if ds.checkAt != 0 {
		at = ds.checkAt
	}
	if len(ds.full) > 0 {
		at = min(at, ds.retryAt)
	}
	return at
}
