package scenario

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/workload"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// tryIntrusiveSettings checks dynamic settings that reject, change or endanger records, and so cannot be
// changed under load. It applies a few of them, each to a new probe topic, and checks the effect on
// produce requests. It must run before the load, while the other topics are empty.
func tryIntrusiveSettings(e *env) {
	const perRun = 3
	if e.Config.Search.ReconfigureMillis == 0 || e.Failed() || !e.runs(swarm.IntrusiveSettings, true) {
		return
	}
	// Broker defaults also apply in the trash, where an earlier probe may have left sealed segments.
	if isEmpty := func() bool { return len(slices.Collect(e.Check.Newest().Trash())) == 0 }; !isEmpty() {
		e.Count("intrusive settings wait for the trash")
		e.RunUntil(cluster.HealLimit, isEmpty)
	}
	order := e.Kernel.Stream("intrusive settings").Perm(len(workload.IntrusiveSettings))
	for _, i := range order[:perRun] {
		setting := workload.IntrusiveSettings[i]
		probe := e.newProbe()
		probe.Topic.Partitions = 1
		probe.Wall += setting.Skew
		probe.CreateTopic()
		probe.Write()
		for _, key := range setting.Keys() {
			// The controller rejects this default if a tiered topic would inherit it.
			if key.Name == "log.cleanup.policy" && slices.ContainsFunc(slices.Collect(e.Check.Newest().AllTopics()), (*metadata.Topic).Tiered) {
				continue
			}
			probe.WriteWithConfig(key.Resource, key.Name, setting.Value, setting.Rejection)
			e.Count("intrusive setting changed")
		}
		probe.DeleteTopic()
	}
}
