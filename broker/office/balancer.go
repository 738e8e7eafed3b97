package office

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/internal/control/balance"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

const (
	// advanceEvery is the shortest time between two calls of advance that are caused by changes of the image.
	advanceEvery = 100 * time.Millisecond
	// slowestPace is the longest time between the starts of two moves.
	slowestPace = 500 * time.Millisecond
	// growEvery is the time between attempts to add missing replicas to the internal topics.
	growEvery = 5 * time.Second
	// defaultPlanSliceSteps bounds the planning work in one event (a slice) to some tens of milliseconds.
	defaultPlanSliceSteps = 500_000
	// planPause is the time from the start of one slice of planning to the next.
	planPause = time.Millisecond
)

// balancer decides when the active controller plans and executes replica moves. The plan is the set of moves
// that are still to be made. It is in the metadata log, so a failover loses only the timers here.
//
// Planning adds moves to the plan. It is triggered by an operator's request or by a timer (automatic
// planning). It begins with a survey, which asks the brokers for their disk usage, and continues with a
// planRound.
//
// Execution is independent of planning: advance starts the planned moves as reassignments. A move that
// changes a leader epoch briefly stalls its partition, so such moves are spread out. The time between two of
// them is the pace.
type balancer struct {
	office   *Office
	survey   survey           // collects the brokers' disk usage, which planning needs
	requests []balanceRequest // wait for the survey
	auto     bool             // automatic planning waits for the survey
	round    *planRound       // nil unless planning is under way

	advanced   uint64        // hash of the image at the last call of advance
	advancedAt clock.Instant // the time of that call
	// pausedUntil is the earliest start of the next move that changes a leader epoch. advance resets it
	// to 0 once it has passed.
	pausedUntil clock.Instant
	autoEvery   time.Duration                     // 0 if there is nothing to plan automatically
	autoAt      clock.Instant                     // when automatic planning last began
	fencedSince map[metadata.NodeID]clock.Instant // when each fenced broker was first seen to be fenced
}

// planRound is the planning for all requests that waited for one survey. It runs in slices of bounded
// work, so that it does not block the event loop.
type planRound struct {
	usage    balance.Usage       // the result of the survey
	requests []balanceRequest    // not decided yet, oldest first
	auto     bool                // automatic planning follows them
	task     controller.PlanTask // the planning in progress, for requests[0] or else the automatic one
	resumeAt clock.Instant       // when the next slice runs
}

type balanceRequest struct {
	pendingResponse
	body *wire.BalanceRequest
}

// reset restarts the timers when the active controller changes.
func (b *balancer) reset(now clock.Instant) {
	b.advanced, b.auto, b.autoEvery, b.autoAt, b.fencedSince = 0, false, 0, now, nil
	if b.round != nil {
		b.round.auto = false
	}
}

func (b *balancer) supported() bool {
	return b.office.log.Image().FeatureLevel() >= metadata.LevelAvailability
}

// active reports whether the feature level allows plans, and this node is the controller and accepts
// proposals.
func (b *balancer) active() bool { return b.supported() && b.office.log.Quorum().Deciding() }

// request queues a request that carries a BalanceRequest, and starts a survey for it. It reports false
// for any other request, which the caller must then handle.
func (b *balancer) request(p pendingResponse, now clock.Instant, out *Out) bool {
	switch body, err := wire.BalanceRequestOf(p.request.Body); {
	case err != nil:
		b.office.commit(p, controller.Result{Response: wire.ErrorResponse(p.request.Body, err)}, now, out)
	case body == nil || !b.supported():
		return false
	default:
		b.requests = append(b.requests, balanceRequest{p, body})
		b.survey.start(b.office.log.Image(), now, out)
	}
	return true
}

func (b *balancer) nextWake() clock.Instant {
	if !b.active() {
		return b.nextPlan()
	}
	return min(b.nextPlan(), b.nextAdvance(), b.nextAuto())
}

// nextPlan returns when the next slice of planning is due: in the current round, or in the one that begins
// when the survey ends.
func (b *balancer) nextPlan() clock.Instant {
	if b.round != nil {
		return b.round.resumeAt
	}
	return b.survey.doneAt()
}

// nextAdvance returns when advance is due. If the image has not changed since the last call, no move has
// finished, so only the end of a pause can let another start.
func (b *balancer) nextAdvance() clock.Instant {
	if b.office.log.Scratch().Hash() == b.advanced {
		return cmp.Or(b.pausedUntil, clock.Never)
	}
	return b.advancedAt.Add(advanceEvery)
}

func (b *balancer) nextAuto() clock.Instant {
	if b.autoEvery == 0 {
		return clock.Never
	}
	return b.autoAt.Add(b.autoEvery)
}

func (b *balancer) wake(now clock.Instant, out *Out) {
	if now >= b.nextPlan() {
		if b.round == nil {
			b.round = &planRound{usage: b.survey.take(), requests: b.requests, auto: b.auto, task: b.newTask()}
			b.requests, b.auto = nil, false
		}
		b.plan(now, out)
	}
	if b.active() && now >= b.nextAdvance() {
		b.advance(now, out)
	}
	if b.active() && now >= b.nextAuto() {
		b.auto, b.autoAt = true, now
		b.survey.start(b.office.log.Image(), now, out)
	}
}

// advance makes one pass over the plan, after the image has changed or a pause has ended. It retires the
// finished moves, starts as many as the pace allows, and updates the interval of automatic planning.
func (b *balancer) advance(now clock.Instant, out *Out) {
	o := b.office
	m := o.log.Scratch()
	b.advanced, b.advancedAt, b.autoEvery = m.Hash(), now, 0
	if cfg := b.config(); cfg.Bool("pawl.rebalance.continuous") {
		b.autoEvery = time.Duration(cfg.Int("pawl.rebalance.interval.ms")) * time.Millisecond
	}
	// An internal topic has fewer replicas than it should. Automatic planning adds them, so it runs at least
	// every growEvery, even without continuous rebalancing.
	if o.controller.InternalTopicsCanGrow(m) {
		b.autoEvery = min(cmp.Or(b.autoEvery, growEvery), growEvery)
	}
	b.trackFenced(m, now)
	// allowed is how many moves that change a leader epoch may start now: none during a pause, and otherwise
	// as many as the pace permits within advanceEvery. The next pause lasts one pace for each that starts.
	pace, allowed := b.pace(m), 0
	if now >= b.pausedUntil {
		b.pausedUntil, allowed = 0, max(1, int(advanceEvery/pace))
	}
	res, started := o.controller.AdvancePlan(m, allowed)
	if started > 0 {
		b.pausedUntil = now.Add(time.Duration(started) * pace)
	}
	if len(res.Records) > 0 {
		o.propose(res.Batches(), pendingResponse{}, now, out)
	}
}

// pace returns the time between the starts of two moves that change a leader epoch. It follows from
// pawl.rebalance.percent.per.second, the share of all partitions that may be moved per second.
func (b *balancer) pace(m metadata.Image) time.Duration {
	// Moving n percent of the partitions per second means n times the partition count in 100 seconds.
	per100Seconds := b.config().Int("pawl.rebalance.percent.per.second") * int64(max(m.PartitionCount(), 1))
	return min(100*time.Second/time.Duration(per100Seconds), slowestPace)
}

// trackFenced updates fencedSince from the brokers of m.
func (b *balancer) trackFenced(m metadata.Image, now clock.Instant) {
	since := map[metadata.NodeID]clock.Instant{}
	for broker := range m.Brokers() {
		if broker.Fenced {
			since[broker.Node] = cmp.Or(b.fencedSince[broker.Node], now)
		}
	}
	b.fencedSince = since
}

// plan continues the current round until it is finished or a slice of work is used up.
func (b *balancer) plan(now clock.Instant, out *Out) {
	o, r := b.office, b.round
	r.resumeAt = now.Add(planPause)
	// Continue runs one slice of a task that has begun, and reports whether no work is left in it.
	if b.active() && !r.task.Continue() {
		return
	}
	// Decide the requests in order, each with a new task. If TryBalance is not done, it has begun planning in
	// r.task, and the request stays first in the queue until a later call.
	for ; len(r.requests) > 0; r.requests, r.task = r.requests[1:], b.newTask() {
		req := r.requests[0]
		if !b.active() {
			out.Replies = append(out.Replies, wire.Reply{Caller: req.caller, Response: notController(req.request)})
			continue
		}
		res, done := o.controller.WithContext(req.request.Context()).TryBalance(o.log.Scratch(), req.request.Body, req.body, r.usage, &r.task)
		if !done {
			return
		}
		o.commit(req.pendingResponse, res, now, out)
	}
	// The round ends unless automatic planning follows and needs more slices.
	if !r.auto || !b.active() || b.planAutomatically(now, out) {
		b.round = nil
	}
}

// planAutomatically runs one slice of automatic planning, and reports whether that has finished.
func (b *balancer) planAutomatically(now clock.Instant, out *Out) bool {
	o, dead := b.office, b.deadNodes(now)
	res, done := o.controller.TryAutoBalance(o.log.Scratch(), b.round.usage, b.config().Bool("pawl.rebalance.continuous"), dead, &b.round.task)
	if len(res.Records) > 0 {
		assert.Reached("office: automatic replica moves planned")
		out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "planned automatic replica moves",
			Attrs: []slog.Attr{slog.Int("partitions", len(res.Records)), slog.String("dead_nodes", fmt.Sprint(dead))}})
		o.propose(res.Batches(), pendingResponse{}, now, out)
	}
	return done
}

func (b *balancer) newTask() controller.PlanTask {
	return controller.PlanTask{SliceSteps: cmp.Or(b.office.cfg.PlanSliceSteps, defaultPlanSliceSteps)}
}

// deadNodes updates fencedSince, and returns the brokers that have been fenced for too long.
func (b *balancer) deadNodes(now clock.Instant) []metadata.NodeID {
	b.trackFenced(b.office.log.Scratch(), now)
	timeout := time.Duration(b.config().Int("pawl.rebalance.dead.node.timeout.ms")) * time.Millisecond
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.fencedSince)), func(n metadata.NodeID) bool { return now.Sub(b.fencedSince[n]) < timeout })
}

// config returns this node's static configuration with the cluster-wide dynamic settings applied.
func (b *balancer) config() metadata.BrokerConfig {
	return b.office.cfg.Controller.Broker.On(b.office.log.Scratch(), metadata.EveryBroker)
}
