package scenario

import (
	"github.com/pawlbroker/pawl/sim/internal/workload"
)

// tryIntrusiveSettings checks dynamic settings that reject, change or endanger records, and so cannot be
// changed under load. It applies a few of them, each to a new probe topic, and checks the effect on
// produce requests. It must run before the load, while the other topics are empty.
func tryIntrusiveSettings(e *env) {
	const perRun = 3
	if e.Config.Search.ReconfigureMillis == 0 || e.Failed() {
		return
	}
	for _, i := range e.Kernel.Stream("intrusive settings").Perm(len(workload.IntrusiveSettings))[:perRun] {
		setting, probe := workload.IntrusiveSettings[i], e.newProbe()
		probe.Topic.Partitions = 1
		probe.Wall += setting.Skew
		probe.Open()
		probe.Write()
		for _, key := range setting.Keys() {
			probe.WriteWith(key.Resource, key.Name, setting.Value, setting.Rejection)
			e.Count("intrusive setting changed")
		}
		probe.Close()
	}
}
