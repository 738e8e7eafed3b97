package transaction

// This file ends a transaction:
//  1. prepare writes the Prepare record, which decides between commit and abort.
//  2. Once that record has committed, sendMarkers asks the leader of each of the transaction's partitions to
//     write a marker.
//  3. handleResults takes the responses. A failed marker is sent again after a backoff (wake), or when its
//     partition has a new leader.
//  4. When every partition has its marker, finishIfWritten writes the Complete record, and resumes the
//     requests that have waited for the transactional id.
//
// A coordinator that loads a Prepare record from the log continues at the second step.

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/internal/assert"
)

const (
	// maxMarkerWait is the time after a Prepare record during which requests wait for the markers. After it
	// they get CONCURRENT_TRANSACTIONS. It is short because responses on a connection are ordered, so a
	// waiting request delays all those behind it.
	maxMarkerWait = 500 * time.Millisecond

	minMarkerBackoff = 5 * time.Millisecond
	maxMarkerBackoff = 500 * time.Millisecond
	// markerWarnAfter is how long markers may fail before that is logged.
	markerWarnAfter = 10 * time.Second
)

// completion takes one transaction from its Prepare record to its Complete record.
type completion struct {
	shard *shard
	id    string // the transactional id
	// pendingMarkers maps each partition that lacks its marker to the broker to which the marker is in flight,
	// or to NoNode if it has to be sent (again). It is nil until the Prepare record commits.
	pendingMarkers map[markerTarget]metadata.NodeID
	targets        []markerTarget // the initial keys of pendingMarkers, in order

	// Failed markers are sent again at retryAt, after a backoff that doubles each time. The first failure
	// from warnAt on is logged.
	backoff         time.Duration
	retryAt, warnAt clock.Instant // or clock.Never

	// Requests that need to write a record for this id wait here until the markers are written, or until
	// waitUntil, after which they get CONCURRENT_TRANSACTIONS.
	waiting   []coordination.Operation // requests to handle again, in order
	waitUntil clock.Instant
}

// prepare writes the Prepare record, and creates the completion that starts when the record has committed.
// outcome is prepareCommit or prepareAbort. In transaction version 2, prepare also bumps the producer epoch.
// It returns the producer that owns the transactional id after the completion.
func (s *shard) prepare(id string, st state, outcome kmsg.TransactionState, version int16, at eventTime, fx *effects) (Producer, error) {
	if version >= ProtocolV2 {
		next, err := s.nextProducer(st.current)
		if err != nil {
			return noProducer, err
		}
		// A different id means that the epochs of the current one are exhausted. The markers still carry
		// the current id with a bumped epoch, and nextID takes over when the transaction completes.
		if next.ID != st.current.ID {
			st.nextID = next.ID
		}
		st.previous = st.current
		st.current.Epoch++
	}
	// Transaction version 2 may abort a transaction that has not begun, and so has no start time.
	if st.status != ongoing {
		st.startedAt = at.Time()
	}
	st.status = outcome
	st.version = version
	delete(s.deadlines, id)
	c := s.newCompletion(id, at)
	writeState(id, st, c.start, at, fx)
	return st.afterMarkers().current, nil
}

// newCompletion creates the completion of a transactional id and adds it to s.completions. It sends nothing
// until start is called.
func (s *shard) newCompletion(id string, at eventTime) *completion {
	c := &completion{
		shard: s, id: strings.Clone(id), backoff: minMarkerBackoff,
		retryAt: clock.Never, warnAt: at.Now.Add(markerWarnAfter), waitUntil: at.Now.Add(maxMarkerWait),
	}
	s.completions[c.id] = c
	return c
}

// start runs when the Prepare record has committed.
func (c *completion) start(at eventTime, fx *effects) {
	c.pendingMarkers = map[markerTarget]metadata.NodeID{}
	c.targets = c.shard.entries[c.id].markerTargets(c.shard.image)
	for _, p := range c.targets {
		c.pendingMarkers[p] = metadata.NoNode
	}
	c.sendMarkers(at, fx)
}

// sendMarkers sends every unwritten marker to its partition's current leader, with one call per leader, unless the
// marker is already in flight to that broker. A partition without a leader waits for the next metadata
// image, which calls sendMarkers again.
func (c *completion) sendMarkers(at eventTime, fx *effects) {
	s := c.shard
	e := s.entries[c.id]
	byLeader := map[metadata.NodeID][]markerTarget{}
	for _, p := range c.targets {
		sentTo, unwritten := c.pendingMarkers[p]
		if !unwritten {
			continue
		}
		// This image is no older than the one in which p was added, so a missing partition was deleted.
		leader, exists := leaderOf(s.image, p.resolve(s.image))
		if !exists {
			assert.Reached("transaction: marker dropped for a deleted topic")
			delete(c.pendingMarkers, p)
		} else if leader != sentTo && leader != metadata.NoNode {
			c.pendingMarkers[p] = leader
			byLeader[leader] = append(byLeader[leader], p)
		}
	}
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		partitions := make([]Partition, len(byLeader[leader]))
		for i, target := range byLeader[leader] {
			partitions[i] = target.resolve(s.image)
		}
		sorted := sortedSet(slices.Clone(partitions))
		fx.Calls = append(fx.Calls, coordination.Call{
			To: leader, Request: s.markerRequest(e, sorted), Batcher: markerBatcher{}, BatchKey: batchKey(sorted...),
			Done: func(resp kmsg.Response, err error, at eventTime, fx *effects) {
				c.handleResults(leader, byLeader[leader], partitions, markerResults(resp, err), at, fx)
			},
		})
	}
	c.finishIfWritten(at, fx)
}

// handleResults takes the results of one call of sendMarkers to a broker. It retries even a failure that says that
// this coordinator is fenced. Those retries end when the runtime learns of the new coordinator and unloads
// the shard.
func (c *completion) handleResults(broker metadata.NodeID, targets []markerTarget, sentAs []Partition, results partitionResults, at eventTime, fx *effects) {
	if c.shard.completions[c.id] != c {
		return // the completion has finished, through a call to a newer leader
	}
	for i, p := range targets {
		sentTo, unwritten := c.pendingMarkers[p]
		// ErrFenced means that the partition has seen a newer producer epoch, so it has nothing left to
		// end. Any other failure is ignored if the marker has since been written, or sent to another
		// broker.
		if err := results.errorFor(sentAs[i]); err == nil || errors.Is(err, producer.ErrFenced) {
			delete(c.pendingMarkers, p)
		} else if unwritten && sentTo == broker {
			c.retryLater(p, err, at, fx)
		}
	}
	c.finishIfWritten(at, fx)
}

// retryLater marks p's marker as not in flight, and makes the shard wake when the backoff has passed.
func (c *completion) retryLater(p markerTarget, err error, at eventTime, fx *effects) {
	assert.Reached("transaction: marker retried")
	c.shard.Stats.MarkerRetries++
	c.pendingMarkers[p] = metadata.NoNode
	c.retryAt = min(c.retryAt, at.Now.Add(c.backoff))
	c.shard.nextCompletionScan = min(c.shard.nextCompletionScan, c.retryAt)
	if at.Now >= c.warnAt {
		c.warnAt = clock.Never
		fx.Log(slog.LevelWarn, "cannot write transaction marker; still retrying", slog.String("transactional_id", c.id),
			slog.String("topic", p.Topic), slog.Int("partition", int(p.Index)), slog.String("err", err.Error()))
	}
}

// wake sends the failed markers again if their backoff has passed, and releases the waiting requests if
// their wait is over. It then makes the shard scan its completions again by this one's next deadline.
func (c *completion) wake(at eventTime, fx *effects) {
	if at.Now >= c.retryAt {
		c.retryAt = clock.Never
		c.backoff = min(2*c.backoff, maxMarkerBackoff)
		c.sendMarkers(at, fx)
	}
	next := c.retryAt
	if at.Now >= c.waitUntil {
		c.resumeWaiting(fx)
	} else if len(c.waiting) > 0 {
		next = min(next, c.waitUntil)
	}
	c.shard.nextCompletionScan = min(c.shard.nextCompletionScan, next)
}

// finishIfWritten writes the Complete record once every partition has its marker. It resumes the waiting
// requests before that record commits, so that their records share its sync.
func (c *completion) finishIfWritten(at eventTime, fx *effects) {
	if len(c.pendingMarkers) > 0 {
		return
	}
	s := c.shard
	st := s.entries[c.id].afterMarkers()
	counter := &s.Stats.Aborted
	if st.status == completeCommit {
		counter = &s.Stats.Committed
	}
	delete(s.completions, c.id)
	if len(s.completions) == 0 {
		s.nextCompletionScan = clock.Never
	}
	onCommit := func(eventTime, *effects) { *counter++ }
	writeState(c.id, st, onCommit, at, fx)
	c.resumeWaiting(fx)
}

// resumeWaiting has the waiting requests handled again after the current operation.
func (c *completion) resumeWaiting(fx *effects) {
	fx.FollowUps = append(fx.FollowUps, c.waiting...)
	c.waiting = nil
}
