package partition

import (
	"errors"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/repair"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/partition/tier"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// startEpochWait is how long the log start offset waits for its leader epoch, which clients can do without.
	startEpochWait = time.Second
	// maxRemoteLookupWait caps a request's timeout.
	maxRemoteLookupWait = 5 * time.Minute
	// listOffsetsTimeoutVersion is the first version of ListOffsets that has a timeout.
	listOffsetsTimeoutVersion = 10
)

// remoteLookups serves the ListOffsets entries of tiered partitions that may need the object store.
type remoteLookups struct {
	*local.Catalog
	tier      *tier.Manager
	repairer  *repair.Repairer
	waiting   map[*local.Partition][]*remoteLookup // for data from the object store
	deadlines clock.Deadlines[*remoteLookup]
}

// lookupGoal is what a remoteLookup is looking for.
type lookupGoal uint8

const (
	startEpoch        lookupGoal = iota // the leader epoch of the log start offset
	firstAtTimestamp                    // the first record at or after timestamp
	greatestTimestamp                   // the greatest timestamp in the log
)

// A remoteLookup searches a tiered log in offset order: first the uploaded records, then the local ones.
//
// The uploaded records are visited in spans. A span is an object or one of its chunks, and its greatest timestamp is
// known without reading its records. That is enough to pass over most spans (see needsRecords). Any other chunk is
// loaded and searched by a job, as the local log is.
//
// The record with the greatest timestamp takes two passes. The first, with the goal greatestTimestamp, finds the
// timestamp. The second, with the goal firstAtTimestamp, starts at greatestFrom and finds the record.
type remoteLookup struct {
	offsetLookup
	epoch    record.LeaderEpoch
	deadline clock.Instant
	goal     lookupGoal
	// timestamp is the one to find or, while the goal is greatestTimestamp, the greatest so far.
	timestamp record.Timestamp
	// The offsets [next, limit) are left to search. The running job searches those up to jobEnd.
	next, limit, jobEnd record.Offset
	// greatestFrom is at or before the first record with the greatest timestamp, or -1 if none was seen.
	greatestFrom record.Offset
	isWaiting    bool // it is in remoteLookups.waiting
	hasDeadline  bool // it is in remoteLookups.deadlines
}

// start begins a lookup. The request waits for it as for a job.
func (rl *remoteLookups) start(base offsetLookup, goal lookupGoal, timestamp record.Timestamp, limit record.Offset, at EventTime, out *Output) {
	list := base.request
	wait := rl.tier.ListOffsetsTimeout()
	if list.body.Version >= listOffsetsTimeoutVersion && list.body.TimeoutMillis > 0 {
		wait = local.Millis(int64(list.body.TimeoutMillis))
	}
	if goal == startEpoch {
		wait = min(wait, startEpochWait)
	}
	list.pendingJobs++
	rl.advance(&remoteLookup{
		offsetLookup: base, epoch: base.partition.Replica.Epoch(), deadline: at.Now.Add(min(wait, maxRemoteLookupWait)),
		goal: goal, timestamp: timestamp, limit: limit, greatestFrom: -1,
	}, at, out)
}

// advance continues a lookup until it completes or has to wait.
func (rl *remoteLookups) advance(l *remoteLookup, at EventTime, out *Output) {
	p := l.partition
	var err error
	switch {
	case p.OfflineErr != nil:
		err = p.OfflineErr
	case p.Replica.CheckLeader(l.epoch) != nil:
		err = replica.ErrNotLeader
	case l.goal == startEpoch:
		err = rl.findStartEpoch(l, at, out)
	default:
		err = rl.search(l, at, out)
	}
	switch {
	case errors.Is(err, tier.ErrPending):
		rl.wait(l, at, out)
	case err != nil:
		l.complete(storage.TimestampOffset{}, err, out)
	}
}

// findStartEpoch completes a lookup with the log start offset and its leader epoch. It returns tier.ErrPending while
// the epoch is being loaded. After the deadline or any other error, the lookup completes without the epoch.
func (rl *remoteLookups) findStartEpoch(l *remoteLookup, at EventTime, out *Output) error {
	p := l.partition
	start := p.LogStart()
	epoch := epochAt(p, start)
	if epoch == record.NoEpoch && p.HasObjects() {
		var err error
		epoch, err = rl.tier.Reader.EpochOf(p.RemoteLog(), start, at.Now)
		if errors.Is(err, tier.ErrPending) && at.Now < l.deadline && !rl.Events.Draining {
			return err
		}
	}
	l.complete(storage.TimestampOffset{Offset: start, Timestamp: record.NoTimestamp, Epoch: epoch}, nil, out)
	return nil
}

// search passes over the spans that cannot change the result, and submits a job for the first one that can.
func (rl *remoteLookups) search(l *remoteLookup, at EventTime, out *Output) error {
	p := l.partition
	l.next = max(l.next, p.LogStart())
	for l.next < min(p.Replica.LogStart(), l.limit) {
		span, chunk, err := rl.tier.Reader.Search(p.RemoteLog(), l.next, l.needsRecords, at.Now)
		if err != nil {
			return err
		}
		if chunk != nil {
			assert.Reached("partition: timestamp searched in the object store")
			rl.submit(l, chunk.View, span.Next, out)
			return nil
		}
		if l.goal == greatestTimestamp {
			l.observe(l.next, span.MaxTimestamp)
		}
		l.next = span.Next
	}
	switch {
	case l.next < l.limit: // the rest is in the local log
		rl.submit(l, localView(p), l.limit, out)
	case l.goal == greatestTimestamp && l.greatestFrom >= 0:
		// The first pass is complete, so begin the second.
		l.goal = firstAtTimestamp
		l.next = l.greatestFrom
		return rl.search(l, at, out)
	case l.goal == firstAtTimestamp && l.greatestFrom >= 0 && l.greatestFrom < p.LogStart():
		// The record with the greatest timestamp has been deleted meanwhile, so start over.
		l.goal = greatestTimestamp
		l.next = 0
		l.greatestFrom = -1
		return rl.search(l, at, out)
	default:
		l.complete(storage.TimestampOffset{Offset: job.NotFound, Timestamp: record.NoTimestamp, Epoch: record.NoEpoch}, nil, out)
	}
	return nil
}

// needsRecords reports whether the records of a span must be searched. They must if the span may hold the wanted
// record, or if it has a new greatest timestamp that may belong to a record outside [l.next, l.limit).
func (l *remoteLookup) needsRecords(s tier.Span) bool {
	if l.goal == firstAtTimestamp {
		return s.MaxTimestamp >= l.timestamp
	}
	return l.isGreater(s.MaxTimestamp) && (s.Base < l.next || s.Next > l.limit)
}

// isGreater reports whether t exceeds every timestamp seen so far.
func (l *remoteLookup) isGreater(t record.Timestamp) bool {
	return l.greatestFrom < 0 || t > l.timestamp
}

// observe notes that the timestamp t occurs at or after an offset.
func (l *remoteLookup) observe(offset record.Offset, t record.Timestamp) {
	if l.isGreater(t) {
		l.greatestFrom, l.timestamp = offset, t
	}
}

// submit starts a job that searches view. Unless that completes the lookup, it continues at end.
func (rl *remoteLookups) submit(l *remoteLookup, view storage.View, end record.Offset, out *Output) {
	l.jobEnd = end
	out.Jobs = append(out.Jobs, job.Lookup{
		Ticket:    rl.Events.Await(func(res job.Result, at EventTime, out *Output) { rl.jobDone(l, res, at, out) }),
		View:      view,
		Timestamp: l.timestamp,
		Latest:    l.goal == greatestTimestamp,
		Limit:     l.limit,
	})
}

func (rl *remoteLookups) jobDone(l *remoteLookup, res job.Result, at EventTime, out *Output) {
	j := res.Job.(job.Lookup)
	switch found := res.Found.Offset != job.NotFound; {
	case errors.Is(res.Err, storage.ErrGone) && j.View.Start() < l.partition.View.Start(): // the records may now be remote
		rl.advance(l, at, out)
	case res.Err != nil:
		rl.repairer.ReadFailed(l.partition, res.Err, at, out)
		l.complete(res.Found, res.Err, out)
	case found && l.goal == firstAtTimestamp:
		l.complete(res.Found, nil, out)
	default:
		if found {
			l.observe(res.Found.Offset, res.Found.Timestamp)
		}
		l.next = l.jobEnd
		rl.advance(l, at, out)
	}
}

// wait holds a lookup until resume is called. It fails the lookup if its deadline has passed or the broker is stopping.
func (rl *remoteLookups) wait(l *remoteLookup, at EventTime, out *Output) {
	if at.Now >= l.deadline || rl.Events.Draining {
		assert.Reached("partition: ListOffsets timed out waiting for the object store")
		l.complete(storage.TimestampOffset{}, wire.ErrTimedOut, out)
		return
	}
	l.isWaiting = true
	rl.waiting[l.partition] = append(rl.waiting[l.partition], l)
	if !l.hasDeadline {
		l.hasDeadline = true
		rl.deadlines.Add(l.deadline, l)
	}
}

// resume continues the lookups that wait in a partition.
func (rl *remoteLookups) resume(p *local.Partition, at EventTime, out *Output) {
	waiting := rl.waiting[p]
	delete(rl.waiting, p)
	for _, l := range waiting {
		l.isWaiting = false
		rl.advance(l, at, out)
	}
}

// expire resumes the lookups whose deadline is at or before due, so that they fail.
func (rl *remoteLookups) expire(due clock.Instant, at EventTime, out *Output) {
	for l, ok := rl.deadlines.PopDue(due); ok; l, ok = rl.deadlines.PopDue(due) {
		if l.isWaiting {
			rl.resume(l.partition, at, out)
		}
	}
}
