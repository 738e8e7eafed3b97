package scenario

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/sim/internal/checker/observer"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// maxDeleteDelayMillis is the longest file deletion delay that scenarios wait for. A run's delay,
// log.segment.delete.delay.ms, is Config.FreeMillis.
const maxDeleteDelayMillis = 1000

// reclaimSpace checks that obsolete files are removed although nothing is appended.
func reclaimSpace(e *env) {
	if e.LivenessWaived() || e.Config.FreeMillis > maxDeleteDelayMillis {
		return
	}
	obsolete := ""
	// earlierFiles is nil until the last period of waiting. From then on, compaction output that is not in it does not
	// count as obsolete.
	var earlierFiles observer.FileSet
	noObsoleteFiles := e.RateLimited(func() bool {
		for _, m := range e.Machines {
			obsolete = observer.ObsoleteFileAmong(e.Cluster, m, earlierFiles)
			if obsolete != "" {
				return false
			}
		}
		return true
	})
	// The output of a compaction in progress also looks obsolete, but it keeps changing. So fail only if
	// the same file is reported twice in a row, or at the time limit.
	period := cluster.SettleTime + cluster.Millis(e.Config.FreeMillis)
	previous := ""
	for waited := period; ; waited += period {
		reclaimed := e.RunUntil(period, noObsoleteFiles)
		if reclaimed || e.LivenessWaived() {
			return
		}
		if obsolete == previous || waited >= cluster.HealLimit {
			e.Check.Violate("deletion frees disk space", "%s", obsolete)
			return
		}
		previous = obsolete
		// A cleaner with a tiny buffer can run pass after pass beyond the limit, so that some output
		// always exists. In the last period it is enough that the files from before it are in use or gone.
		if waited+period >= cluster.HealLimit {
			earlierFiles = observer.ListFiles(e.Cluster)
		}
	}
}

// findLeaks repeatedly creates, uses and deletes a topic and a group, and measures the maps and slices
// of all nodes. One that grows in every round after the warm-up is a leak; pools and caches are full before
// the last. It ends as soon as none has kept growing.
func findLeaks(e *env) {
	const warmUpRounds, measuredRounds = 2, 6
	// A node holds some memory of a deleted topic until its files are deleted, so a long deletion delay would look like
	// a leak.
	if e.LivenessWaived() || len(e.Machines) == 1 || !e.AllServing() || e.Config.FreeMillis > maxDeleteDelayMillis {
		return
	}
	e.Count("the same again and again")
	var sizes, growth map[string]int // by field: its elements, and in how many rounds in a row it has grown
	for round := range warmUpRounds + measuredRounds {
		probe := e.newProbe() // a client with a new topic and group
		probe.CreateTopic()
		probe.Write()
		probe.CheckGroupOffsets() // commit offsets for a group, and delete the group
		probe.DeleteTopic()
		e.RunFor(cluster.SettleTime) // request timeouts expire
		if e.LivenessWaived() {
			return
		}
		// The nodes are summed, because each round has other leaders and another coordinator.
		footprint, grown := map[string]int{}, map[string]int{}
		for _, m := range e.Machines {
			for field, n := range observer.Footprint(m.Node) { //pawl:unordered the fields are independent
				footprint[field] += n
				if growth[field] == round-warmUpRounds && footprint[field] > sizes[field] {
					grown[field] = growth[field] + 1
				}
			}
		}
		sizes, growth = footprint, grown
		if round >= warmUpRounds && len(growth) == 0 {
			return
		}
	}
	for _, field := range slices.Sorted(maps.Keys(growth)) {
		e.Check.Violate("no memory leak", "%s has grown to %d elements on all nodes together", field, sizes[field])
	}
}
