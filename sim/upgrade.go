package sim

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// Values of swarm.Cleanup.Upgrade.
const (
	noUpgrade  = 0 // the cluster starts at the newest level
	raiseLevel = 1
)

const (
	checkLevelSupported = "the feature level is supported by every registered node"
	checkLevelMonotonic = "the feature level only rises, and only on request"
)

// upgrade is an operator who takes a cluster from the base feature level to the newest
// while faults go on, and the checker of that level. An old release is simulated by a
// node that supports only the base level.
type upgrade struct {
	w     *World
	turns *client.Turns

	old       [swarm.MostNodes]bool  // the node's latest process is the old release
	oldEpochs []metadata.BrokerEpoch // registrations of old processes
	raisedAt  metadata.Offset        // of the first image seen above the base level, or 0
	rolling   bool                   // the operator has begun to deploy the new release
	requested bool

	busy, retired bool
}

// configure chooses the release of a process that starts. Until the level is raised a
// node may go back to the old one, even while UpdateFeatures is in flight.
func (u *upgrade) configure(m *machine, c *broker.Config) {
	w := u.w
	u.old[m.id] = false
	if w.cfg.Cleanup.Upgrade == noUpgrade {
		return
	}
	c.BootstrapLevel = metadata.LevelBase
	oldPercent := 70
	switch {
	case u.raisedAt > 0, w.faults.over, w.cfg.Faults == [swarm.FaultKinds]int64{}: // a run without faults has no restarts
		oldPercent = 0
	case u.rolling:
		oldPercent = 15
	}
	if kernel.Percent(w.k.Stream("release", uint64(m.id), m.life), oldPercent) {
		u.old[m.id], c.MaxLevel = true, metadata.LevelBase
		w.count("upgrade: old release started")
	}
}

func (u *upgrade) start() {
	if w := u.w; w.cfg.Cleanup.Upgrade == raiseLevel {
		u.turns, w.others = w.rota.Of("upgrade"), append(w.others, u)
		u.turns.Schedule(kernel.Between(w.k.Stream("upgrade begins"), 0, time.Duration(w.cfg.DurationMillis)*time.Millisecond/2), u, 0)
	}
}

// Retire implements free.
func (u *upgrade) Retire() { u.retired = true }

// Idle implements free.
func (u *upgrade) Idle() bool { return !u.busy }

// Happen is a turn of the operator, who does not wait for the rollout to end before
// asking for the new level.
func (u *upgrade) Happen(kernel.What, uint64) {
	if u.retired || u.raisedAt > 0 {
		return
	}
	w, rng := u.w, u.turns.Begin()
	u.rolling = true
	pause := kernel.Between(rng, 0, 400*time.Millisecond)
	if i := slices.Index(u.old[:], true); i >= 0 && w.faults.on && rng.IntN(3) > 0 {
		u.turns.Describe("restart " + w.machines[i].who)
		w.troubled(0)
		w.machines[i].shutdown()
		u.turns.Schedule(pause, u, 0)
		return
	}
	u.turns.Describe("raise the feature level")
	u.busy = true
	w.patron.Ask(u.request(metadata.NewestLevel), func(resp kmsg.Response, err error) {
		if err == nil && len(client.Errors(resp)) == 0 && u.raisedAt == 0 {
			w.check.Violate(checkLevelMonotonic, "UpdateFeatures succeeded, and the level is unchanged")
		}
		u.busy = false
		u.turns.Schedule(pause, u, 0)
	})
}

func (u *upgrade) request(level metadata.FeatureLevel) kmsg.Request {
	u.requested = true
	update := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	update.Feature, update.MaxVersionLevel, update.UpgradeType = metadata.FeatureName, int16(level), 1
	if level < metadata.NewestLevel {
		update.AllowDowngrade, update.UpgradeType = true, 3 // unsafe downgrade
	}
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis, req.FeatureUpdates = 1000, append(req.FeatureUpdates, update)
	return req
}

// observe checks the level in a node's new metadata image.
func (u *upgrade) observe(m *machine) {
	w, image := u.w, m.node.Image()
	if b, ok := image.Broker(m.nodeID()); ok && u.old[m.id] && m.ready() && !slices.Contains(u.oldEpochs, b.Epoch) {
		u.oldEpochs = append(u.oldEpochs, b.Epoch)
	}
	if image.FeatureLevel() == metadata.LevelBase {
		if u.raisedAt > 0 && image.Offset() >= u.raisedAt {
			w.check.Violate(checkLevelMonotonic, "the level went back: %s at metadata offset %d", m.who, image.Offset())
		}
		return
	}
	if w.cfg.Cleanup.Upgrade != noUpgrade && !u.requested {
		w.check.Violate(checkLevelMonotonic, "the level rose without UpdateFeatures: %s", m.who)
	}
	if u.raisedAt == 0 {
		if u.raisedAt = image.Offset(); w.faults.on {
			w.count("upgrade: level raised under load")
		}
	}
	for b := range image.Brokers() {
		if slices.Contains(u.oldEpochs, b.Epoch) {
			w.check.Violate(checkLevelSupported, "the level is raised beside an old release: node %d, epoch %d", b.Node, b.Epoch)
		}
	}
}

// finish completes the upgrade once faults have ended, and then asks for a downgrade.
func (u *upgrade) finish() {
	w := u.w
	if w.cfg.Cleanup.Upgrade == noUpgrade && u.raisedAt == 0 && !w.over() {
		w.check.Violate(checkLevelMonotonic, "a new cluster did not start at the newest level")
	}
	if w.cfg.Cleanup.Upgrade != raiseLevel {
		return
	}
	for _, m := range w.machines {
		if u.old[m.id] && !w.over() {
			w.restarted(m)
			w.converged()
		}
	}
	if w.request(nil, u.request(metadata.NewestLevel)) == nil {
		return
	}
	if resp, err := w.requestOnce(nil, u.request(metadata.LevelBase)); err == nil && len(client.Errors(resp)) == 0 {
		w.check.Violate(checkLevelMonotonic, "a downgrade was accepted")
	}
	w.converged()
}
