package workload

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// demotionSwitch is the cluster-wide setting that turns demotion on and off.
var demotionSwitch = settingTarget{SettingKey: SettingKey{kmsg.ConfigResourceTypeBroker, "pawl.demotion.enable"}}

// degradation is the workload that enables leader demotion, which moves leadership away from a degraded
// node. After the load it checks that demotion has completed, and disables it, because the later
// scenarios expect preferred leaders.
func degradation(s *Set) hooks {
	intervalMillis := s.Config.Degradation.DemotionMillis
	if intervalMillis == 0 {
		return hooks{}
	}
	const check = "demotion completes and ends"
	await := func(pending func() string) { s.await(check, cluster.HealLimit, pending) }
	return hooks{
		settings: []metadata.Config{
			cluster.Setting("pawl.demotion.interval.ms", max(intervalMillis, 100)),
			cluster.Setting("pawl.demotion.partitions", 1),
			cluster.Setting("pawl.predict.window.ms", 100),
			cluster.Setting("pawl.monitor.interval.ms", 100),
		},
		prepare: func() { s.command(demotionSwitch.request("true")) },
		verify: func() {
			await(func() string { return pendingDemotion(s) })
			s.command(demotionSwitch.request("false"))
			await(func() string {
				if node := s.Check.Newest().Demoted(); node != metadata.NoNode {
					return fmt.Sprintf("node %d is demoted although demotion is disabled", node)
				}
				return ""
			})
			s.AwaitConvergence()
		},
	}
}

// pendingDemotion describes what the controller has yet to do, or returns "".
func pendingDemotion(s *Set) string {
	image := s.Check.Newest() // the newest metadata that any node has had
	// Each node's Predictor decides whether that node is degraded.
	healthy := func(node metadata.NodeID) bool {
		m := s.Machine(node)
		return m.Serving() && !m.Node.Predictor().Degraded()
	}
	node := image.Demoted()
	if node == metadata.NoNode {
		return ""
	}
	if healthy(node) {
		return fmt.Sprintf("node %d is demoted although it has recovered", node)
	}
	for p := range image.PartitionsOf(node) {
		// Leadership must move if the partition has its minimum ISR, is not being reassigned, and has a
		// healthy in-sync replica.
		reassigning := len(p.Adding)+len(p.Removing) > 0
		if p.Leader == node && len(p.ISR) >= image.EffectiveMinISR(p) && !reassigning && slices.ContainsFunc(p.ISR, healthy) {
			return fmt.Sprintf("the demoted node still leads %v", p)
		}
	}
	return ""
}
