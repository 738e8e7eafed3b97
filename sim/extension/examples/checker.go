package main

import (
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/extension"
)

// failover checks an objective that pawl meets only with enough replicas: no partition
// that loses its leader under load stays without one for more than a second.
var failover = extension.Checker{
	Name:  "failover",
	OptIn: true,
	New: func(run *extension.Run) extension.CheckerFuncs {
		const limit = time.Second
		leaderlessSince := map[history.Partition]time.Duration{}
		check := func() {
			for _, t := range run.Metadata().Topics {
				for _, p := range t.Partitions {
					partition := history.Partition{Topic: *t.Topic, Index: p.Partition}
					since, wasLeaderless := leaderlessSince[partition]
					switch {
					case wasLeaderless && run.Now()-since > limit:
						run.Failf("a partition had no leader for too long: %v for %v", partition, run.Now()-since)
					case p.Leader >= 0:
						delete(leaderlessSince, partition)
					case !wasLeaderless && run.UnderLoad():
						leaderlessSince[partition] = run.Now()
					}
				}
			}
		}
		return extension.CheckerFuncs{MetadataChanged: check, Finish: func(*history.History) { check() }}
	},
}
