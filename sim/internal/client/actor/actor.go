// Package actor executes the operations of a recorded workload as Kafka requests.
//
// Each operation ends with an outcome for the linearizability checker: OK, Failed if it certainly had no
// effect, or Unknown if it may have taken effect or may still do so. The actor also reports what it
// observes to a kafka.Watcher, which compares that with the observations of all other clients.
package actor

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// Actor is a client that executes the operations of a workload, one at a time. It starts each in
// a turn, which is a time that the run's schedule gives it to act.
type Actor struct {
	k        *kernel.Kernel
	cluster  *kafka.Cluster
	turns    *schedule.Turns
	id       history.Client // within the workload
	workload workloads.Workload
	watcher  kafka.Watcher
	cfg      kafka.Config
	rng      *rand.Rand // of this turn

	// op is the operation in progress, or nil. A response that finds op nil belongs to an operation that
	// Abandon has ended, and is ignored.
	op           workloads.Op
	opStart      history.Time
	retired      bool
	paused       bool
	ackedAppends int64

	producer      record.Producer
	hasProducerID bool
	sequences     map[history.Partition]record.Sequence // of each partition's next batch
	batch         record.Batch                          // of the append in progress
}

// The actor's timer events, in addition to schedule.TurnEvent.
const (
	eventRetry           = schedule.TurnEvent + 1 + iota // retry the operation
	eventSentWithoutAcks                                 // a Produce with acks=0 was sent
)

// misrouteOneIn is how rarely a request goes to a random node instead of the leader or coordinator.
const misrouteOneIn = 30

// New starts the client that has the given id in a workload.
func New(k *kernel.Kernel, c *kafka.Cluster, turns *schedule.Turns, id history.Client, workload workloads.Workload,
	watcher kafka.Watcher, cfg kafka.Config) *Actor {
	a := &Actor{
		k: k, cluster: c, turns: turns, id: id, workload: workload, watcher: watcher, cfg: cfg, rng: turns.Random(),
		sequences: map[history.Partition]record.Sequence{},
	}
	a.scheduleTurn()
	return a
}

// CurrentOp returns the operation in progress, if any.
func (a *Actor) CurrentOp() (workloads.Op, bool) { return a.op, a.op != nil }

// OpStart returns when the operation in progress began.
func (a *Actor) OpStart() clock.Instant { return clock.Instant(a.opStart) }

// Appends counts the acknowledged appends.
func (a *Actor) Appends() int64 { return a.ackedAppends }

// Retire makes the actor take no further turn.
func (a *Actor) Retire() { a.retired = true }

// SetPaused pauses or resumes the start of new operations.
func (a *Actor) SetPaused(paused bool) { a.paused = paused }

// Abandon ends the operation in progress as unknown.
func (a *Actor) Abandon() {
	if op := a.op; op != nil {
		a.op = nil
		a.workload.Done(a.id, op, a.opStart, history.Never, workloads.Result{Outcome: history.Unknown, Note: "given up"})
	}
}

func (a *Actor) scheduleTurn() {
	a.turns.Schedule(kernel.Between(a.rng, 0, a.cfg.MaxPause), a, 0)
}

// Happen implements kernel.Handler. The kernel calls it for each of the actor's timer events.
func (a *Actor) Happen(what kernel.EventType, _ uint64) {
	switch what {
	case schedule.TurnEvent:
		switch {
		case a.paused:
			a.k.After(50*time.Millisecond, a, schedule.TurnEvent, 0)
		case !a.retired:
			a.startOp()
		}
	case eventRetry:
		a.attempt()
	case eventSentWithoutAcks: // acks=0 has no response
		a.finish(workloads.Result{Outcome: history.Unknown, Note: "acks=0"})
	}
}

// startOp starts the workload's next operation. If there is none yet, it asks again 10 ms later.
func (a *Actor) startOp() {
	a.rng = a.turns.Begin()
	a.opStart = history.Time(a.k.Now())
	op, ok := a.workload.Next(a.id, a.opStart, a.rng)
	if !ok {
		a.turns.Schedule(10*time.Millisecond, a, 0)
		return
	}
	a.op = op
	a.turns.Record(op)
	if a.k.Trace.Printing() {
		a.k.Trace.Text(a.cluster.Name, op)
	}
	// An idempotent batch needs a producer id, so produce builds it once the actor has one.
	if appendOp, ok := op.(workloads.Append); ok {
		a.batch = nil
		if !appendOp.Idempotent {
			a.batch = a.buildBatch(appendOp)
		}
	}
	a.attempt()
}

// attempt makes one attempt at the operation.
func (a *Actor) attempt() {
	if a.op == nil {
		return
	}
	switch op := a.op.(type) {
	case workloads.Append:
		a.produce(op)
	case workloads.Read:
		a.read(op)
	case workloads.ListEnd:
		a.listOffsets(op.Partition, kafka.LatestTimestamp, func(offset history.Offset) workloads.Result { return workloads.Result{End: offset} })
	case workloads.ListStart:
		a.listOffsets(op.Partition, kafka.EarliestTimestamp, func(offset history.Offset) workloads.Result {
			return workloads.Result{Start: offset}
		})
	case workloads.Commit:
		a.commit(op)
	case workloads.FetchCommitted:
		a.fetchCommitted(op)
	case workloads.DeleteCommitted:
		a.deleteCommitted(op)
	case workloads.DeleteRecords:
		a.deleteRecords(op)
	case workloads.CreateTopic, workloads.DeleteTopic, workloads.SetConfig, workloads.GetConfig:
		a.runTopicOp(op)
	default:
		a.finish(workloads.Result{Outcome: history.Failed, Note: "unsupported operation"})
	}
}

func (a *Actor) scheduleRetry() {
	a.k.After(kernel.Between(a.rng, time.Millisecond, 50*time.Millisecond), a, eventRetry, 0)
}

// finish ends the operation in progress, passes its result to the workload, and schedules the next turn.
// An operation with an unknown outcome gets no return time, because it may still take effect.
func (a *Actor) finish(result workloads.Result) {
	op := a.op
	if op == nil {
		return
	}
	a.op = nil
	if _, ok := op.(workloads.Append); ok && result.Outcome == history.OK {
		a.ackedAppends++
	}
	returnTime := history.Time(a.k.Now())
	if result.Outcome == history.Unknown {
		returnTime = history.Never
	}
	a.k.Trace.Event(a.cluster.Name, outcomeNames[result.Outcome], uint64(result.Base), uint64(result.End), uint64(len(result.Records)))
	if result.Note != "" && a.k.Trace.Printing() {
		a.k.Trace.Line(a.cluster.Name, result.Note)
	}
	a.workload.Done(a.id, op, a.opStart, returnTime, result)
	if result.Outcome == history.Failed { // back off
		a.turns.Schedule(kernel.Between(a.rng, 5*time.Millisecond, 100*time.Millisecond), a, 0)
		return
	}
	a.scheduleTurn()
}

var outcomeNames = [...]string{"ok", "failed", "unknown"}

// fail ends an operation that had no effect.
func (a *Actor) fail(note string) {
	a.finish(workloads.Result{Outcome: history.Failed, Note: note})
}

// drawLeaderEpoch draws the CurrentLeaderEpoch to put in a request (KIP-320). It is usually -1, which
// disables the broker's check.
func (a *Actor) drawLeaderEpoch(p history.Partition) int32 {
	if a.cluster.Nodes() == 1 || a.rng.IntN(3) > 0 {
		return -1
	}
	cached := a.cluster.LeaderEpoch(p)
	if cached < 0 {
		return -1
	}
	switch a.rng.IntN(8) { // sometimes a stale or future one
	case 0:
		return max(cached-1, 0)
	case 1:
		return cached + kafka.FutureEpoch
	}
	return cached
}

// sendToLeaderOrRandomNode sometimes sends the request to a random node, which must not act as the
// leader.
func (a *Actor) sendToLeaderOrRandomNode(p history.Partition, req kmsg.Request, callback kafka.Callback) {
	if n := a.cluster.Nodes(); n > 1 && a.rng.IntN(misrouteOneIn) == 0 {
		a.cluster.SendToNode(a.rng.IntN(n), req, callback)
		return
	}
	a.cluster.SendToLeader(p, nil, req, callback)
}

// invalidateLeaderOn invalidates the cached leader if the error calls for it.
func (a *Actor) invalidateLeaderOn(p history.Partition, code int16) {
	if _, leaderMoved := kafka.Classify(code); leaderMoved {
		a.cluster.InvalidateLeader(p)
	}
}

// onWriteResponse returns the callback of a write that is not retried. Without a response it ends the operation.
func (a *Actor) onWriteResponse(handle func(kmsg.Response)) kafka.Callback {
	return func(resp kmsg.Response, err error) {
		switch {
		case a.op == nil: // abandoned
		case errors.Is(err, kafka.ErrNotSent):
			a.fail(err.Error())
		case err != nil:
			a.finish(workloads.Result{Outcome: history.Unknown, Note: err.Error()})
		default:
			handle(resp)
		}
	}
}
