// Package actor executes the operations of a recorded workload as Kafka requests.
//
// Each operation ends with an outcome for the linearizability checker: OK, Failed if it certainly had no
// effect, or Unknown if it may have taken effect or may still do so. The actor also reports what it
// observes to a kafka.Watcher, which compares that with the observations of all other clients.
package actor

import (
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
	k       *kernel.Kernel
	cluster *kafka.Cluster
	turns   *schedule.Turns
	id      history.Client // within the workload
	load    workloads.Workload
	watch   kafka.Watcher
	cfg     kafka.Config
	rng     *rand.Rand // of this turn

	// op is the operation in progress, or nil, and call is when it began. A response that finds op nil
	// belongs to an operation that GiveUp has ended, and is ignored.
	op      workloads.Op
	call    history.Time
	retired bool
	paused  bool
	appends int64 // acknowledged

	producer      record.Producer
	hasProducerID bool
	sequences     map[history.Partition]record.Sequence // next
	batch         record.Batch                          // of the append in progress
}

// The actor's timer events, in addition to schedule.Turn.
const (
	whatRetry = schedule.Turn + 1 + iota // retry the operation
	whatSent                             // a Produce with acks=0 was sent
)

// New starts the client that has the given id in a workload.
func New(k *kernel.Kernel, c *kafka.Cluster, turns *schedule.Turns, id history.Client, load workloads.Workload, watch kafka.Watcher, cfg kafka.Config) *Actor {
	a := &Actor{
		k: k, cluster: c, turns: turns, id: id, load: load, watch: watch, cfg: cfg, rng: turns.Random(),
		sequences: map[history.Partition]record.Sequence{},
	}
	a.scheduleTurn()
	return a
}

// Busy returns the operation in progress, if any.
func (a *Actor) Busy() (workloads.Op, bool) { return a.op, a.op != nil }

// Began returns when the operation in progress began.
func (a *Actor) Began() clock.Instant { return clock.Instant(a.call) }

// Appends counts the acknowledged appends.
func (a *Actor) Appends() int64 { return a.appends }

// Retire makes the actor take no further turn.
func (a *Actor) Retire() { a.retired = true }

// SetPaused pauses or resumes the start of new operations.
func (a *Actor) SetPaused(paused bool) { a.paused = paused }

// GiveUp ends the operation in progress as unknown.
func (a *Actor) GiveUp() {
	if op := a.op; op != nil {
		a.op = nil
		a.load.Done(a.id, op, a.call, history.Never, workloads.Result{Outcome: history.Unknown, Note: "given up"})
	}
}

func (a *Actor) scheduleTurn() {
	a.turns.Schedule(kernel.Between(a.rng, 0, a.cfg.Think), a, 0)
}

// Happen implements kernel.Handler. The kernel calls it for each of the actor's timer events.
func (a *Actor) Happen(what kernel.What, _ uint64) {
	switch what {
	case schedule.Turn:
		switch {
		case a.paused:
			a.k.After(50*time.Millisecond, a, schedule.Turn, 0)
		case !a.retired:
			a.turn()
		}
	case whatRetry:
		a.try()
	case whatSent: // acks=0 has no response
		a.finish(workloads.Result{Outcome: history.Unknown, Note: "acks=0"})
	}
}

// turn starts the workload's next operation. If there is none yet, it asks again 10 ms later.
func (a *Actor) turn() {
	a.rng = a.turns.Begin()
	a.call = history.Time(a.k.Now())
	op, ok := a.load.Next(a.id, a.call, a.rng)
	if !ok {
		a.turns.Schedule(10*time.Millisecond, a, 0)
		return
	}
	a.op = op
	a.turns.Record(op)
	if a.k.Trace.Wanted() {
		a.k.Trace.Text(a.cluster.Name, op)
	}
	// An idempotent batch needs a producer id, so append builds it once the actor has one.
	if p, ok := op.(workloads.Append); ok {
		a.batch = nil
		if !p.Idempotent {
			a.batch = a.build(p)
		}
	}
	a.try()
}

// try makes one attempt at the operation.
func (a *Actor) try() {
	if a.op == nil {
		return
	}
	switch op := a.op.(type) {
	case workloads.Append:
		a.append(op)
	case workloads.Read:
		a.read(op)
	case workloads.ListEnd:
		a.list(op.Partition, kafka.Latest, func(at history.Offset) workloads.Result { return workloads.Result{End: at} })
	case workloads.ListStart:
		a.list(op.Partition, kafka.Earliest, func(at history.Offset) workloads.Result { return workloads.Result{Start: at} })
	case workloads.Commit:
		a.commit(op)
	case workloads.FetchCommitted:
		a.fetchCommitted(op)
	case workloads.DeleteCommitted:
		a.deleteCommitted(op)
	case workloads.DeleteRecords:
		a.deleteRecords(op)
	case workloads.CreateTopic, workloads.DeleteTopic, workloads.SetConfig, workloads.GetConfig:
		a.onTopic(op)
	default:
		a.finish(workloads.Result{Outcome: history.Failed, Note: "unsupported operation"})
	}
}

func (a *Actor) retry() {
	a.k.After(kernel.Between(a.rng, time.Millisecond, 50*time.Millisecond), a, whatRetry, 0)
}

// finish ends the operation in progress, passes its result to the workload, and schedules the next turn.
// An operation with an unknown outcome gets no return time, because it may still take effect.
func (a *Actor) finish(r workloads.Result) {
	op := a.op
	if op == nil {
		return
	}
	a.op = nil
	if _, ok := op.(workloads.Append); ok && r.Outcome == history.OK {
		a.appends++
	}
	ret := history.Time(a.k.Now())
	if r.Outcome == history.Unknown {
		ret = history.Never
	}
	a.k.Trace.Event(a.cluster.Name, outcomeNames[r.Outcome], uint64(r.Base), uint64(r.End), uint64(len(r.Records)))
	if r.Note != "" && a.k.Trace.Wanted() {
		a.k.Trace.Say(a.cluster.Name, r.Note)
	}
	a.load.Done(a.id, op, a.call, ret, r)
	if r.Outcome == history.Failed { // back off
		a.turns.Schedule(kernel.Between(a.rng, 5*time.Millisecond, 100*time.Millisecond), a, 0)
		return
	}
	a.scheduleTurn()
}

var outcomeNames = [...]string{"ok", "failed", "unknown"}

// failed ends an operation that had no effect.
func (a *Actor) failed(note string) {
	a.finish(workloads.Result{Outcome: history.Failed, Note: note})
}

// epoch draws the CurrentLeaderEpoch to put in a request (KIP-320). It is usually -1, which
// disables the broker's check.
func (a *Actor) epoch(p history.Partition) int32 {
	if a.cluster.Nodes() == 1 || a.rng.IntN(3) > 0 {
		return -1
	}
	known := a.cluster.Epoch(p)
	if known < 0 {
		return -1
	}
	switch a.rng.IntN(8) { // sometimes a stale or future one
	case 0:
		return max(known-1, 0)
	case 1:
		return known + kafka.FutureEpoch
	}
	return known
}

// askLeaderOrOther sometimes sends the request to a random node, which must not act as the
// leader.
func (a *Actor) askLeaderOrOther(p history.Partition, req kmsg.Request, answer kafka.Answer) {
	if n := a.cluster.Nodes(); n > 1 && a.rng.IntN(30) == 0 {
		a.cluster.AskNode(a.rng.IntN(n), req, answer)
		return
	}
	a.cluster.AskLeader(p, nil, req, answer)
}

// noteError invalidates the cached leader if the error calls for it.
func (a *Actor) noteError(p history.Partition, code int16) {
	if _, moved := kafka.Classify(code); moved {
		a.cluster.Moved(p)
	}
}
