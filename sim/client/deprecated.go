package client

import (
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use GroupDescription.
type Census = GroupDescription

// Deprecated: Use Lossy.
type Gambler = Lossy

// Deprecated: Use VoterChurn.
type Hasty = VoterChurn

// Deprecated: Use LossyTopic.
type LaxTopic = LossyTopic

// Deprecated: Use NewLossy.
func NewGambler(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, topic LossyTopic, watcher Watcher, cfg Config) *Lossy {
	return NewLossy(k, c, turns, id, topic, watcher, cfg)
}

// Deprecated: Use NewVoterChurn.
func NewHasty(k *kernel.Kernel, c *Cluster, turns *Turns, maxPause time.Duration) *VoterChurn {
	return NewVoterChurn(k, c, turns, maxPause)
}

// Deprecated: Use NewTopicChurn.
func NewPasser(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, template NewTopic, watcher Watcher, cfg Config, violate func(string)) *TopicChurn {
	return NewTopicChurn(k, c, turns, id, template, watcher, cfg, violate)
}

// Deprecated: Use NewSchedule.
func NewRota(k *kernel.Kernel, p *plan.Plan) *Schedule { return NewSchedule(k, p) }

// Deprecated: Use TopicChurn.
type Passer = TopicChurn

// Deprecated: Use MemberDescription.
type Portrait = MemberDescription

// Deprecated: Use Schedule.
type Rota = Schedule

// Deprecated: Use SetPaused.
func (a *Actor) Rest(paused bool) { a.SetPaused(paused) }

// Deprecated: Use FailFast.
func (c *Cluster) Fickle() { c.FailFast() }

// Deprecated: Use LookUpLeader.
func (c *Cluster) Learn(p history.Partition) { c.LookUpLeader(p) }

// Deprecated: Use InvalidateLeader.
func (c *Cluster) Moved(p history.Partition) { c.InvalidateLeader(p) }

// Deprecated: Use InvalidateCoordinator.
func (c *Cluster) Uncoordinated(group string) { c.InvalidateCoordinator(group) }

// Deprecated: Use RestrictToPartition.
func (l *Lossy) Insist(index int32) { l.RestrictToPartition(index) }

// Deprecated: Use Rejoin.
func (m *Member) Again() bool { return m.Rejoin() }

// Deprecated: Use Revive.
func (m *Member) Back() { m.Revive() }

// Deprecated: Use StopMisbehaving.
func (m *Member) Calm(exit bool) { m.StopMisbehaving(exit) }

// Deprecated: Use Stalled.
func (m *Member) Dawdles() bool { return m.Stalled() }

// Deprecated: Use Assignment.
func (m *Member) Has() (generation int32, owned []int32, settled bool) { return m.Assignment() }

// Deprecated: Use StopConsuming.
func (m *Member) Hush() { m.StopConsuming() }

// Deprecated: Use Metadata.
func (m *Member) Says() string { return m.Metadata() }

// Deprecated: Use DropPattern.
func (m *Member) Simplify() bool { return m.DropPattern() }

// Deprecated: Use SharesInstance.
func (m *Member) Twin() bool { return m.SharesInstance() }

// Deprecated: Use Resume.
func (m *Member) Wake() { m.Resume() }

// Deprecated: Use Subscription.
func (m *Member) Wants() Subscription { return m.Subscription() }

// Deprecated: Use ClearHighWatermarks.
func (t *Tail) Forget() { t.ClearHighWatermarks() }

// Deprecated: Use SessionsEstablished.
func (t *Tail) Lasts() bool { return t.SessionsEstablished() }

// Deprecated: Use StopRewinding.
func (t *Tail) Steady() { t.StopRewinding() }
