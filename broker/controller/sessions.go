package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/assert"
)

// SessionsConfig says how long the active controller waits.
type SessionsConfig struct {
	// Node is the controller's own, whose broker lives because this runs.
	Node metadata.NodeID
	// Timeout is the longest silence before a broker is fenced. Kafka:
	// broker.session.timeout.ms.
	Timeout time.Duration
	// MinTimeout is the shortest, for a broker with regular heartbeats. Zero means Timeout.
	MinTimeout time.Duration
	// SuspectTimeout is the silence after which a broker whose connection has closed is
	// fenced. It leaves a live broker the time for its next heartbeat.
	SuspectTimeout time.Duration
	// Grace is how long after an answer to a broker's heartbeat no lease can be
	// valid that it gave, by the controller's clock: the lease and the drift of
	// two clocks.
	Grace time.Duration
	// RebalanceEvery is how often partitions are given back to their preferred
	// leaders; zero for never. Kafka: leader.imbalance.check.interval.seconds.
	RebalanceEvery time.Duration
}

// LongestLease is the lease that the grace of every controller is for, with clocks
// that drift by a tenth.
const LongestLease = 500 * time.Millisecond

// NewSessionsConfig is how long a controller with that configuration waits.
func NewSessionsConfig(node metadata.NodeID, b metadata.BrokerConfig) SessionsConfig {
	c := SessionsConfig{Node: node, Grace: LongestLease * 11 / 10,
		MinTimeout: time.Duration(max(b.Int("pawl.session.min.timeout.ms"), 3*b.Int("broker.heartbeat.interval.ms"))) * time.Millisecond,
		Timeout:    time.Duration(b.Int("broker.session.timeout.ms")) * time.Millisecond}
	c.SuspectTimeout = time.Duration(b.Int("broker.heartbeat.interval.ms")) * time.Millisecond * 3 / 2
	if b.Bool("auto.leader.rebalance.enable") {
		c.RebalanceEvery = time.Duration(b.Int("leader.imbalance.check.interval.seconds")) * time.Second
	}
	return c
}

// rebalanceAgain is when to go on if not all leaders changed at once.
const rebalanceAgain = time.Second

// Sessions is the active controller's volatile record of heartbeats and leases. A new
// controller assumes that it has just granted every broker a lease.
//
// A broker is fenced after a silence that its heartbeat history does not explain, or
// if its process has probably ended (Suspect), but never before its lease has expired.
//
// Sessions also holds the timers of the controller's periodic work.
type Sessions struct {
	cfg     SessionsConfig
	active  bool
	since   clock.Instant // it became active
	of      map[metadata.NodeID]*session
	history map[metadata.NodeID]*heartbeats // outlives a fencing, so that a false one is not repeated
	// coldStart says that the registration of the controller's own broker is postponed.
	coldStart bool

	adoptAt     clock.Instant // what has to be done once
	rebalanceAt clock.Instant
	handoverAt  clock.Instant
	handovers   map[partitionID]handedOver
}

// session is one broker's.
type session struct {
	epoch    metadata.BrokerEpoch
	heard    clock.Instant
	answered clock.Instant
	suspect  bool
	alive    bool          // a heartbeat has arrived, and no sign of the process's end since
	interval time.Duration // between its heartbeats, if the broker has stated it
	expires  clock.Instant // unless a heartbeat arrives
	// open are the heartbeats that were heard and may be answered with a lease,
	// oldest first. Those that were heard before the broker was to be fenced may
	// not.
	open []*kmsg.BrokerHeartbeatRequest
}

// maxOpen is how many heartbeats of a broker may wait for their answers.
const maxOpen = 64

type partitionID struct {
	topic metadata.TopicID
	index int32
}

// handedOver is a partition that waits for the end of its reassignment.
type handedOver struct {
	epoch int32 // leader epoch
	since clock.Instant
}

// NewSessions returns sessions of a controller that is not active.
func NewSessions(cfg SessionsConfig) *Sessions { return &Sessions{cfg: cfg} }

// Activate forgets everything: the node has just become the active controller,
// with that image.
func (s *Sessions) Activate(m metadata.Image, now clock.Instant) {
	*s = Sessions{cfg: s.cfg, active: true, since: now, of: make(map[metadata.NodeID]*session),
		adoptAt: now, rebalanceAt: clock.Never, handoverAt: now.Add(s.cfg.Grace), handovers: make(map[partitionID]handedOver),
		history: make(map[metadata.NodeID]*heartbeats)}
	if s.cfg.RebalanceEvery > 0 {
		s.rebalanceAt = now.Add(s.cfg.RebalanceEvery)
	}
	s.track(m, now)
}

// Deactivate says the node is not the active controller any more.
func (s *Sessions) Deactivate() { *s = Sessions{cfg: s.cfg} }

// track sees to it that all brokers that are not fenced have a session, and no
// others.
func (s *Sessions) track(m metadata.Image, now clock.Instant) {
	for b := range m.Brokers() {
		if !b.Fenced && b.Node != s.cfg.Node {
			s.session(b.Node, b.Epoch, now)
		}
	}
	maps.DeleteFunc(s.history, func(n metadata.NodeID, _ *heartbeats) bool {
		_, registered := m.Broker(n)
		return !registered
	})
	maps.DeleteFunc(s.of, func(n metadata.NodeID, _ *session) bool {
		b, ok := m.Broker(n)
		return !ok || b.Fenced
	})
}

// session returns a broker's session, which is new if there is none of that
// epoch.
func (s *Sessions) session(n metadata.NodeID, epoch metadata.BrokerEpoch, now clock.Instant) *session {
	o := s.of[n]
	switch {
	case o == nil:
		o = &session{epoch: epoch, heard: now, answered: s.since}
		o.expires = now.Add(s.initialTimeout())
		s.of[n] = o
	case o.epoch < epoch:
		*o = session{epoch: epoch, heard: now, answered: o.answered, expires: now.Add(s.initialTimeout())}
	}
	return o
}

// Heard takes note of a request of a broker, before it is decided about. A
// heartbeat shows that the broker lives. A registration is by a process that has
// no epoch yet, so that a process that has one has probably ended.
func (s *Sessions) Heard(req kmsg.Request, now clock.Instant) {
	switch req := req.(type) {
	case *kmsg.BrokerRegistrationRequest:
		s.Suspect(metadata.NodeID(req.BrokerID), now)
	case *kmsg.BrokerHeartbeatRequest:
		n, epoch := metadata.NodeID(req.BrokerID), metadata.BrokerEpoch(req.BrokerEpoch)
		if !s.active || n == s.cfg.Node {
			return
		}
		o := s.session(n, epoch, now)
		if o.epoch != epoch {
			return // of a process before
		}
		o.interval = s.statedInterval(req)
		timeout := max(s.observe(n, epoch, now), min(3*o.interval, s.cfg.Timeout))
		o.heard, o.alive, o.suspect, o.expires = now, true, false, now.Add(timeout)
		if len(o.open) == maxOpen {
			o.open = slices.Delete(o.open, 0, 1)
		}
		o.open = append(o.open, req)
	}
}

// Answered is called when a heartbeat's answer goes out, which gives a lease. It
// makes the answer say that the broker is fenced, so that it gives none, if it
// was decided in the meantime that the broker is to be.
func (s *Sessions) Answered(req *kmsg.BrokerHeartbeatRequest, resp *kmsg.BrokerHeartbeatResponse, now clock.Instant) {
	n := metadata.NodeID(req.BrokerID)
	if n == s.cfg.Node || resp.ErrorCode != 0 || resp.IsFenced {
		return
	}
	o := s.of[n]
	if o == nil {
		resp.IsFenced = true
		return
	}
	i := slices.Index(o.open, req)
	if i < 0 {
		assert.Reached("controller: heartbeat response after its broker was fenced")
		resp.IsFenced = true
		return
	}
	o.open = slices.Delete(o.open, i, i+1)
	o.answered = now
}

// Hearing is how long a controller that did not run waits to hear from brokers before it
// takes them for silent, and after how long without a Wake it did not run.
const Hearing = 500 * time.Millisecond

// Overslept says that this node did not run for a while: what brokers said meanwhile has yet
// to be read. If it fenced them for that they would all be gone at once.
//
// Source: KAFKA-15019.
func (s *Sessions) Overslept(now clock.Instant) {
	for _, o := range s.of { //pawl:unordered each by itself
		o.expires = max(o.expires, now.Add(Hearing))
	}
}

// Suspect says that a broker's process had probably ended at an instant. If that is longer
// than a session before it was heard last, it is not about the process that runs.
func (s *Sessions) Suspect(n metadata.NodeID, at clock.Instant) {
	if o := s.of[n]; o != nil && at.Add(s.cfg.Timeout) > o.heard {
		o.suspect, o.alive = true, false
	}
}

// Expired returns the brokers that are to be fenced, by id. m is what the
// controller decides on.
func (s *Sessions) Expired(m metadata.Image, now clock.Instant) []metadata.NodeID {
	if !s.active {
		return nil
	}
	s.track(m, now)
	var expired []metadata.NodeID
	earliest := s.earliestFence()
	for _, n := range slices.Sorted(maps.Keys(s.of)) {
		if max(s.due(s.of[n]), earliest) <= now {
			if s.of[n].suspect {
				assert.Reached("controller: suspected broker fenced")
			}
			expired = append(expired, n)
			delete(s.of, n)
		}
	}
	if s.coldStart && len(expired) > 0 {
		assert.Reached("controller: dead brokers fenced together after a cold start")
		s.coldStart, expired = false, append(expired, s.cfg.Node)
		slices.Sort(expired)
	}
	return expired
}

// due is when a broker is to be fenced, if nothing happens.
func (s *Sessions) due(o *session) clock.Instant {
	at := o.expires
	if o.suspect {
		at = min(at, o.answered.Add(max(s.cfg.SuspectTimeout, o.interval*3/2)))
	}
	// Whatever the timeout: not before the last lease has run out.
	return max(at, o.answered.Add(s.cfg.Grace))
}

// HandedOver returns the partitions whose reassignment can end, or that can do
// without what was given up: another replica than those that go has led for so
// long that no lease of theirs is valid, or another has to be elected.
func (s *Sessions) HandedOver(m metadata.Image, now clock.Instant) []*metadata.Partition {
	var ready []*metadata.Partition
	waiting := make(map[partitionID]handedOver)
	for p := range m.Reassigning() {
		if _, ok := ended(m, p); !ok {
			continue
		}
		id := partitionID{p.Topic, p.Index}
		h, seen := s.handovers[id]
		if !seen || h.epoch != int32(p.LeaderEpoch) {
			h = handedOver{int32(p.LeaderEpoch), now}
		}
		waiting[id] = h
		if !slices.Contains(goal(p), p.Leader) || h.since.Add(s.cfg.Grace) <= now {
			ready = append(ready, p)
		}
	}
	s.handovers = waiting
	return ready
}

// NextWake is when Due wants to be called, or clock.Never.
func (s *Sessions) NextWake() clock.Instant {
	if !s.active {
		return clock.Never
	}
	at := min(s.adoptAt, s.rebalanceAt)
	earliest := s.earliestFence()
	for _, o := range s.of { //pawl:unordered the least of them
		at = min(at, max(s.due(o), earliest))
	}
	if len(s.of) > 0 {
		at = min(at, s.handoverAt)
	}
	return at
}
