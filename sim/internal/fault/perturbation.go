package fault

// This file has the perturbation points: faults that make a rare event common for a while. Other faults reach the same
// states only if several of them coincide. A point is active at most once at a time, and is neither paced nor capped by
// Search.MaxFaultMillis, so that it outlasts the timeouts that it provokes.
//
// Source: FoundationDB's BUGGIFY; Zhou et al., "FoundationDB", SIGMOD 2021, section 4.

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/faultspec"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func init() {
	registerPoint("late-requests",
		"Some requests between nodes fail with an unknown outcome, and most of them arrive up to 1.5 s later, often just after a change of the metadata",
		kind{inject: delayRequests, clusterWide: true})
	registerPoint("stale-metadata",
		"One node gets no new metadata entries, or exchanges no Raft messages at all. Its other traffic passes",
		kind{inject: withholdMetadata, target: pointTarget})
	registerPoint("late-timers",
		"The timers of one node fire up to 0.4 s late, while it handles its sockets and disks on time",
		kind{inject: delayTimers, target: pointTarget})
	registerPoint("failed-attempts",
		"Single attempts at background work fail: checkpoints, compaction, retention, markers and coordinator writes on a full disk, coordinator loads on a read error, and tasks of the object store on failed requests or a corrupt download",
		kind{inject: failAttempts, clusterWide: true})
	registerPoint("idle-clients",
		"Half of the clients begin no operation, or for up to 1 s all of them",
		kind{inject: idleClients, clusterWide: true, disturbs: noNode})
}

// activePoint is the occurrence of a perturbation point that is in progress.
type activePoint struct {
	kind swarm.Fault
	end  clock.Instant
	// intercept, if set, reports whether it has taken a request.
	intercept func(cluster.PeerRequest) bool
}

// perturbations is the state of a run's perturbation points.
type perturbations struct {
	active []*activePoint
	held   []heldEvent
}

// heldEvent is the failure or the arrival of a late request.
type heldEvent struct {
	at      *cluster.Machine
	release func() // does nothing the second time
}

func registerPoint(name, description string, k kind) {
	k.unpaced, k.isPoint = true, true
	register(faultspec.Spec{
		Name: name, Description: description, OneIn: 8, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true, Perturbs: true,
	}, k)
}

// pointTarget makes the points of three runs in four meet on the controller.
func pointTarget(c *cluster.Cluster) *cluster.Machine {
	if c.Kernel.Stream("point target").IntN(4) == 0 {
		return nil
	}
	return c.Controller()
}

// activate starts the occurrence of a point. It returns nil if an earlier one is still in progress.
func (f *occurrence) activate() *activePoint {
	s, planned, now := &f.perturbations, f.planned(), f.cluster.Kernel.Now()
	s.active = slices.DeleteFunc(s.active, func(p *activePoint) bool { return p.end <= now })
	if slices.ContainsFunc(s.active, func(p *activePoint) bool { return p.kind == planned.Kind }) {
		return nil
	}
	planned.For = cmp.Or(planned.For, kernel.Between(f.rng, time.Second, 2*time.Second))
	p := &activePoint{kind: planned.Kind, end: f.until(planned.For)}
	s.active = append(s.active, p)
	return p
}

// attach connects the points to a cluster.
func (s *perturbations) attach(c *cluster.Cluster) {
	c.Intercept = func(r cluster.PeerRequest) bool {
		return slices.ContainsFunc(s.active, func(p *activePoint) bool {
			return p.intercept != nil && c.Kernel.Now() < p.end && p.intercept(r)
		})
	}
	// A node that applies a change releases each event that is held for it with a probability of 1/3.
	rng := c.Kernel.Stream("late requests")
	c.OnApplied = append(c.OnApplied, func(m *cluster.Machine, delta metadata.Delta) {
		if len(delta.Partitions)+len(delta.Deleted) == 0 {
			return
		}
		s.held = slices.DeleteFunc(s.held, func(e heldEvent) bool {
			due := e.at == m && rng.IntN(3) == 0
			if due {
				schedule.After(c.Kernel, kernel.Skewed(rng, time.Microsecond, 20*time.Millisecond), e.release)
			}
			return due
		})
	})
}

// heal ends the points. The late requests fail at once, and none arrives any more.
func (s *perturbations) heal(c *cluster.Cluster) {
	for _, e := range s.held {
		schedule.After(c.Kernel, 0, e.release)
	}
	s.active, s.held, c.FailsAttempt = nil, nil, nil
}

// hold calls then after a delay, or sooner once a node has applied a change of its topics or partitions.
func (f *occurrence) hold(at *cluster.Machine, delay time.Duration, then func()) {
	released := false
	release := func() {
		if !released {
			released = true
			then()
		}
	}
	f.perturbations.held = append(f.perturbations.held, heldEvent{at, release})
	schedule.After(f.cluster.Kernel, delay, release)
}

// delayRequests selects half of the message types. It takes a node's nth request of such a type with a probability
// of 2/(n+1), so that rare types are hit as often as common ones.
func delayRequests(f *occurrence) {
	const maxDelay = 1500 * time.Millisecond
	p := f.activate()
	if p == nil {
		return
	}
	c, salt := f.cluster, f.rng.Uint64()
	type source struct{ node, messageType int }
	sent := map[source]int{}
	p.intercept = func(r cluster.PeerRequest) bool {
		s := source{r.From.Index, MessageType(r.Body)}
		sent[s]++
		if f.rng.IntN(sent[s]+1) >= 2 || c.Kernel.Stream("late types", salt, uint64(s.messageType)).IntN(2) == 0 {
			return false
		}
		f.count()
		fail, deliver := r.Take(maxDelay)
		f.hold(r.From, kernel.Between(f.rng, 0, maxDelay), fail)
		if f.rng.IntN(4) > 0 {
			f.hold(r.To, kernel.Between(f.rng, 0, maxDelay), func() {
				if c.FaultsActive {
					deliver()
				}
			})
		}
		return true
	}
}

// withholdMetadata loses the entries that are sent to the target. For the controller, and for a third of the other
// targets, it loses all Raft messages in both directions.
func withholdMetadata(f *occurrence) {
	p := f.activate()
	if p == nil {
		return
	}
	all := f.rng.IntN(3) == 0 || f.target == f.cluster.Controller()
	const msgApp = 3 // in raftpb
	hasEntries := func(message []byte) bool { return quorum.KindOf(message) == msgApp }
	p.intercept = func(r cluster.PeerRequest) bool {
		raft, ok := r.Body.(*wire.QuorumMessages)
		lost := ok && (all && (r.From == f.target || r.To == f.target) || r.To == f.target && slices.ContainsFunc(raft.Messages, hasEntries))
		if lost {
			f.count()
			r.Take(0)
		}
		return lost
	}
}

func delayTimers(f *occurrence) {
	if p := f.activate(); p != nil {
		f.count()
		f.target.TimerDelay, f.target.TimersLateUntil = kernel.Between(f.rng, 100*time.Millisecond, 400*time.Millisecond), p.end
	}
}

// failAttempts selects half of the kinds of background work, and fails them as delayRequests takes requests.
func failAttempts(f *occurrence) {
	p := f.activate()
	if p == nil {
		return
	}
	c, salt := f.cluster, f.rng.Uint64()
	attempts := map[string]int{} // by node and kind
	c.FailsAttempt = func(m *cluster.Machine, kind string) *rand.Rand {
		if c.Kernel.Now() >= p.end {
			return nil
		}
		attempts[m.Name+kind]++
		if f.rng.IntN(attempts[m.Name+kind]+1) >= 2 || c.Kernel.Stream("failing "+kind, salt).IntN(2) == 0 {
			return nil
		}
		f.count()
		return f.rng
	}
}

// idleClients idles half of the clients, or all of them for one to two election timeouts of a small run.
func idleClients(f *occurrence) {
	percent, brief := 50, kernel.Between(f.rng, 500*time.Millisecond, time.Second)
	if f.rng.IntN(3) > 0 {
		percent, f.planned().For = 100, cmp.Or(f.planned().For, brief)
	}
	if p := f.activate(); p != nil {
		f.count()
		f.clients.IdleUntil(p.end, percent)
	}
}
