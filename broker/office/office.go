// Package office is the controller runtime, like Kafka's QuorumController. It holds the
// node's copy of the metadata log and runs the controller while the node is the Raft
// leader.
//
// A response waits until its records are committed. A response without records waits
// until a majority has confirmed that this node is still the leader, so that it is not
// stale. So does a heartbeat response, which grants a lease (see package membership).
package office

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/internal/candidate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metalog"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Config of an Office.
type Config struct {
	Node       metadata.NodeID
	Quorum     quorum.Config
	Controller controller.Config
	// Controllers says where the configured voters are, before they register.
	Controllers []wire.Peer
	// SnapshotEntries is how long the metadata log grows before it is replaced
	// by a snapshot.
	SnapshotEntries uint64
	// VoterTimeout is how long the answer to a change of voters waits at most,
	// whatever the request says. It is less than a call between nodes may take.
	// Kafka: controller.quorum.request.timeout.ms.
	VoterTimeout time.Duration
	// MaxLevel is the highest feature level that this node supports, and
	// BootstrapLevel the highest that it gives a new cluster. Zero means
	// metadata.NewestLevel.
	MaxLevel, BootstrapLevel metadata.FeatureLevel
	// BootstrapUsers are created if the cluster has never had a SCRAM credential.
	BootstrapUsers []metadata.SCRAMCredential
	// PlanSliceSteps is about how many replicas the rebalance planner examines in one event.
	// Zero means the default.
	PlanSliceSteps int
}

// Out is what a call decided. The caller acts on it and resets it.
type Out struct {
	// Save must be made durable; then Saved is called, or SaveFailed.
	Save *quorum.Save
	// Messages go to other nodes. They may be lost.
	Messages []quorum.Message
	// Deltas are how the image moved, oldest first. They come before Replies.
	Deltas  []metadata.Delta
	Replies []wire.Reply
	// Calls are requests to brokers.
	Calls []Call
	// Leader is set when another node, or none, became the active controller.
	Leader *metadata.NodeID
	Lines  []Line
	// Joining are nodes that ask to join the quorum, and where they listen.
	Joining []quorum.Joining
	// Err says the log holds what cannot be read: the node must stop.
	Err error
}

// Line is one line for the operator.
type Line struct {
	Level slog.Level
	Text  string
	Attrs []slog.Attr
}

// promise is a request whose answer waits.
type promise struct {
	caller    wire.Caller
	request   *wire.Request // nil if nobody asked
	response  kmsg.Response
	changes   bool // something was proposed
	confirmed bool // a majority is asked, or need not be
	change    *voterChange
	until     clock.Instant // when whoever asked wants to be told that it takes too long
}

// Office is one node's.
type Office struct {
	cfg        Config
	rand       *rand.Rand
	log        *metalog.Log
	out        metalog.Out
	controller *controller.Controller
	sessions   *controller.Sessions

	down map[metadata.NodeID]clock.Instant // when, while another node was the active controller
	gone []metadata.NodeID                 // perhaps members of the quorum that are not registered, while this node leads

	promises map[metalog.Promise]promise
	last     metalog.Promise
	lateAt   clock.Instant // not after the first of the promises is late
	woken    clock.Instant // last; the active controller of several brokers is woken at every tick of the quorum

	previous   formerLeader
	balancer   balancer
	demoter    demoter
	leaderless leaderless
	outsiders  *quorum.Outsiders
	lossLog    lossLog
	change     *voterChange // that is waited for, or nil

	candidates   candidate.Reports
	recoveryWait time.Duration // pawl.recovery.wait.ms

	reports          reports
	upgrades         []pendingUpgrade
	nextRejectionLog clock.Instant
}

// formerLeader is the last other node that this one knew as the active controller.
type formerLeader struct {
	node   metadata.NodeID
	heard  clock.Instant // its last quorum message; 0 if there is no such node
	lostAt clock.Instant // when the last election began
}

// New goes on with the metadata log that was saved.
func New(cfg Config, rng *rand.Rand, saved [][]byte, out *Out) (*Office, error) {
	cfg.Controller.MinNodes = max(cfg.Controller.MinNodes, len(cfg.Controllers))
	o := &Office{
		cfg: cfg, rand: rng,
		controller: controller.New(cfg.Controller), sessions: controller.NewSessions(controller.NewSessionsConfig(cfg.Node, cfg.Controller.Broker)),
		down: make(map[metadata.NodeID]clock.Instant), promises: make(map[metalog.Promise]promise), lateAt: clock.Never,
		recoveryWait: time.Duration(cfg.Controller.Broker.Int("pawl.recovery.wait.ms")) * time.Millisecond,
	}
	log, err := metalog.New(cfg.Quorum, rng, saved, cfg.SnapshotEntries, &o.out)
	if err != nil {
		return nil, err
	}
	o.log, o.balancer.office, o.demoter.office = log, o, o
	o.outsiders = quorum.NewOutsiders(log.Quorum())
	o.demoter.reset()
	o.settle(0, out)
	return o, nil
}

// Log is the node's copy of the metadata log, for questions.
func (o *Office) Log() *metalog.Log { return o.log }

// NextWake is when Wake wants to be called.
func (o *Office) NextWake() clock.Instant {
	at := min(o.log.NextWake(), o.lateAt, o.balancer.nextWake(), o.demoter.nextWake(), o.outsiders.NextWake())
	if o.change != nil {
		at = min(at, o.change.until)
	}
	for _, u := range o.upgrades {
		at = min(at, u.decideAt)
	}
	if o.log.Quorum().Deciding() {
		at = min(at, o.sessions.NextWake())
	}
	return at
}

// Wake says what time it is. The active controller does what nobody asked it
// for: it fences brokers that are silent, and gives partitions back to their
// preferred leaders.
func (o *Office) Wake(now clock.Instant, out *Out) {
	if now.Sub(o.woken) > controller.Hearing {
		o.sessions.Overslept(now)
	}
	o.woken = now
	o.log.Wake(now, &o.out)
	o.settle(now, out)
	o.watchOutsiders(now, out)
	o.watch(now, out)
	if o.log.Quorum().Deciding() && now >= o.sessions.NextWake() {
		for _, records := range o.controller.Due(o.log.Scratch(), o.sessions, now) {
			o.propose([][]metadata.Record{records}, promise{}, now, out)
		}
	}
	o.forget()
	o.settle(now, out)
	o.decideUpgrades(now, out)
	o.balancer.wake(now, out)
	o.demoter.wake(now, out)
	o.expireChange(now, out)
	o.expire(now, out)
}

// leastPatience is how long a request waits at least, also one that says that it will not: mostly
// it is done by then.
const leastPatience = 100 * time.Millisecond

// expire answers those who have waited for as long as they wanted to: a majority may be away. What
// they asked for may be done all the same.
func (o *Office) expire(now clock.Instant, out *Out) {
	if now < o.lateAt {
		return
	}
	o.lateAt = clock.Never
	for _, id := range slices.Sorted(maps.Keys(o.promises)) {
		p := o.promises[id]
		if now < p.until {
			o.lateAt = min(o.lateAt, p.until)
			continue
		}
		assert.Reached("office: request timed out")
		resp := unknown(p.request, "the metadata quorum did not commit in time")
		if !o.log.Leading() {
			resp = deposed(p)
		}
		out.Replies = append(out.Replies, wire.Reply{Caller: p.caller, Response: resp})
		o.promises[id] = promise{until: clock.Never}
	}
}

// handOverTime is how long a controller that is none any more waits to hear from the next what
// became of what it has proposed. There may be no next for long.
const handOverTime = time.Second

// hurry has nobody wait for longer than that.
func (o *Office) hurry(now clock.Instant) {
	for id, p := range o.promises { //pawl:unordered each by itself
		if p.request != nil && p.change == nil {
			p.until = min(p.until, now.Add(handOverTime))
			o.lateAt = min(o.lateAt, p.until)
			o.promises[id] = p
		}
	}
}

// unknown is the answer to a client whose request may have been done, or may yet be.
func unknown(r *wire.Request, why string) wire.Response {
	return wire.Response{Body: wire.ErrorResponse(r.Body, fmt.Errorf("%w: %s; the request may have been applied", wire.ErrTimedOut, why))}
}

// forget has the nodes leave the quorum that have left the cluster.
func (o *Office) forget() {
	if !o.log.Leading() {
		return
	}
	o.gone = slices.DeleteFunc(o.gone, func(n metadata.NodeID) bool {
		_, back := o.log.Image().Broker(n)
		return back || o.log.Forget(n, &o.out)
	})
}

// Resign has another node lead, as before a stop that was asked for.
func (o *Office) Resign(now clock.Instant, out *Out) {
	o.log.Resign(now, &o.out)
	o.settle(now, out)
}

// Received takes what another node's quorum says.
func (o *Office) Received(body *wire.QuorumMessages, now clock.Instant, out *Out) {
	if len(body.Messages) == 0 { // the host has found a bootstrap server
		o.log.Quorum().AddContact(quorum.NodeID(body.From))
	}
	for _, b := range body.Messages {
		m, err := quorum.UnmarshalMessage(b)
		if err != nil {
			out.Lines = append(out.Lines, Line{slog.LevelWarn, "invalid raft message",
				[]slog.Attr{slog.Int("peer", int(body.From)), slog.String("err", err.Error())}})
			break
		}
		out.Messages = append(out.Messages, o.outsiders.Observe(m, now)...)
		o.log.Received(m, now, &o.out)
	}
	if body.From == o.log.Leader() || body.From == o.previous.node {
		o.previous.node, o.previous.heard = body.From, now
	}
	o.settle(now, out)
}

// Down takes the hint that a node's process has ended.
func (o *Office) Down(node metadata.NodeID, now clock.Instant, out *Out) {
	o.down[node] = now
	o.sessions.Suspect(node, now)
	if o.log.Leader() == node {
		o.log.Suspect(node, now, &o.out)
	}
	o.settle(now, out)
}

// Saved says that the outstanding save is durable.
func (o *Office) Saved(now clock.Instant, out *Out) {
	o.log.Saved(&o.out)
	o.settle(now, out)
}

// SaveFailed says that there was no space for the outstanding save.
func (o *Office) SaveFailed(now clock.Instant) { o.log.SaveFailed(now) }

// Busy reports whether a stop has to wait a moment: for the disk, and for clients to hear what becomes
// of what this node has proposed, whoever leads by then. It does not wait for space.
func (o *Office) Busy() bool {
	q := o.log.Quorum()
	if q.Refused() {
		return false
	}
	for _, p := range o.promises { //pawl:unordered whether there is any
		if p.changes && p.request != nil && p.request.Forwarded {
			return true
		}
	}
	return q.Saving()
}

// quorum is what is known of those that keep the log.
func (o *Office) quorum(now clock.Instant, wall record.Timestamp) controller.Quorum {
	when := func(at clock.Instant) record.Timestamp {
		if at < 0 {
			return -1
		}
		return wall - record.Timestamp(now.Sub(at).Milliseconds())
	}
	st := o.log.Quorum().Status(now)
	q := controller.Quorum{Leading: o.log.Leading(), Term: int32(st.Term), Committed: metadata.Offset(st.Commit)}
	for _, m := range st.Members {
		q.Members = append(q.Members, controller.QuorumMember{
			Node: metadata.NodeID(m.Node), Incarnation: m.Incarnation, Voter: m.Voter, Awaited: o.log.Quorum().Awaited(m.Member),
			Match: metadata.Offset(m.Match), Heard: when(m.Heard), CaughtUp: when(m.CaughtUp),
		})
	}
	return q
}

// Directory is the id of this node's data directory.
func (o *Office) Directory() [16]byte {
	m := controller.QuorumMember{Incarnation: o.log.Quorum().Incarnation()}
	return m.Directory()
}

// Lone reports whether nothing is decided without this node, and everything with
// it alone.
func (o *Office) Lone() bool { return o.log.Quorum().Lone() }

// propose asks for what was decided to become true.
func (o *Office) propose(batches [][]metadata.Record, p promise, now clock.Instant, out *Out) {
	p.changes = len(batches) > 0
	if p.request == nil || p.change != nil { // or it has its own time
		p.until = clock.Never
	}
	o.lateAt = min(o.lateAt, p.until)
	o.last++
	o.promises[o.last] = p
	o.log.Propose(batches, o.last, &o.out)
	o.settle(now, out)
}

// settle takes what the log decided, until nothing is left.
func (o *Office) settle(now clock.Instant, out *Out) {
	for {
		got := o.out
		o.out = metalog.Out{}
		if got.Save != nil {
			out.Save = got.Save
		}
		out.Messages = append(out.Messages, got.Messages...)
		out.Deltas = append(out.Deltas, got.Deltas...)
		o.left(got.Deltas)
		out.Joining = append(out.Joining, got.Joining...)
		for _, w := range got.Warnings {
			attrs := []slog.Attr{slog.Int("node", int(w.Node))}
			if w.Detail != "" {
				attrs = append(attrs, slog.String("detail", w.Detail))
			}
			out.Lines = append(out.Lines, Line{slog.LevelWarn, w.Text, attrs})
		}
		if got.Err != nil {
			out.Err = got.Err
		}
		if err := o.log.Image().FeatureLevel().CheckSupported(o.maxLevel()); err != nil {
			out.Deltas, out.Err = nil, err
		}
		if got.Leader != nil {
			o.led(metadata.NodeID(got.Leader.Node), now, out)
		}
		for _, k := range got.Kept {
			o.kept(k, now, out)
		}
		for _, p := range got.Broken {
			o.broken(p, out)
		}
		if len(got.Kept) == 0 { // nothing else asks for more
			o.madeChange(out)
			return
		}
	}
}

// left takes note of nodes that were unregistered. They are forgotten at a Wake.
func (o *Office) left(deltas []metadata.Delta) {
	if !o.log.Leading() {
		return
	}
	for _, d := range deltas {
		for _, n := range d.Brokers {
			if _, ok := o.log.Image().Broker(n); !ok {
				o.gone = append(o.gone, n)
			}
		}
	}
}

// led says who leads the quorum now.
func (o *Office) led(node metadata.NodeID, now clock.Instant, out *Out) {
	out.Leader = &node
	if node != metadata.NoNode {
		o.found(node, now, out)
	} else {
		o.previous.lostAt = now
	}
	o.lostChange(node, out)
	o.gone = nil
	o.reports, o.candidates = newReports(now), candidate.Reports{}
	o.balancer.reset(now)
	o.demoter.reset()
	if node != o.cfg.Node {
		o.sessions.Deactivate()
		o.hurry(now)
	} else {
		o.sessions.Activate(o.log.Image(), now)
		if p := o.previous; p.heard > 0 && p.heard < p.lostAt {
			o.sessions.Replaced(p.node, p.heard, now.Sub(p.lostAt))
		}
		for _, m := range o.log.Quorum().Members() { // the leader before may not have come to it
			o.gone = append(o.gone, metadata.NodeID(m.Node))
		}
		for n, at := range o.down { //pawl:unordered each is noted by itself
			o.sessions.Suspect(n, at)
		}
		clear(o.down)
		out.Lines = append(out.Lines, Line{slog.LevelInfo, "became the active controller", []slog.Attr{slog.Int("node", int(node))}})
	}
}

// kept answers who waited for what is true now.
func (o *Office) kept(k metalog.Kept, now clock.Instant, out *Out) {
	p := o.promises[k.Promise]
	delete(o.promises, k.Promise)
	if p.change != nil {
		o.agreed(p.change, out)
		return
	}
	if p.request == nil {
		return
	}
	req, beats := p.request.Body.(*kmsg.BrokerHeartbeatRequest)
	if !p.confirmed && (beats || !p.changes) {
		p.confirmed = true
		o.last++
		o.promises[o.last] = p
		o.log.Read(o.last, &o.out)
		return
	}
	if beats {
		resp := p.response.(*kmsg.BrokerHeartbeatResponse)
		wire.SetTag(&resp.UnknownTags, wire.TagReadIndex, int64(k.Offset))
		o.sessions.Answered(req, resp, now)
		if t, ok := o.reports.clusterTime(o.log.Image().BrokerCount(), o.Lone(), now); ok {
			wire.SetTag(&resp.UnknownTags, wire.TagTime, int64(t))
		}
	}
	out.Replies = append(out.Replies, wire.Reply{Caller: p.caller, Response: wire.Response{Body: p.response, Offset: k.Offset}})
}

// broken tells who waited that this node is not the controller any more. What a
// client wanted may have been done all the same, so nobody may ask for it again
// in its name.
func (o *Office) broken(id metalog.Promise, out *Out) {
	p := o.promises[id]
	delete(o.promises, id)
	if p.change != nil {
		o.unknownChange(p.change, out)
		return
	}
	if p.request == nil {
		return
	}
	out.Replies = append(out.Replies, wire.Reply{Caller: p.caller, Response: deposed(p)})
}

// deposed is what a node says that was the controller when it was asked.
func deposed(p promise) wire.Response {
	if p.changes && p.request.Forwarded {
		return wire.Response{Err: wire.ErrPeerGone}
	}
	return notController(p.request) // the next one may be asked
}

// notController is the answer to a node that asks the wrong one.
func notController(r *wire.Request) wire.Response {
	if r.Forwarded {
		return wire.Response{Err: metadata.ErrNotController}
	}
	return wire.Response{Body: wire.ErrorResponse(r.Body, metadata.ErrNotController)}
}
