package scenario

import (
	"github.com/pawlbroker/pawl/sim/internal/workload"
)

// tryIntrusiveSettings changes some of the settings that the load could not tolerate, and
// checks their effect on a partition that is in use. Other topics must still be empty.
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
