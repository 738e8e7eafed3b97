package main

import (
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/extension"
)

// failover checks an objective that pawl meets only with enough replicas: no partition of the main topic
// that loses its leader under load stays without one for more than a second.
var failover = extension.Checker{
	Name:  "failover",
	OptIn: true,
	New: func(run *extension.Run) extension.CheckerFuncs {
		const topic, limit = "log", time.Second
		leaderlessSince := map[int32]time.Duration{}
		check := func() {
			for _, t := range run.Metadata(topic).Topics {
				for _, p := range t.Partitions {
					since, wasLeaderless := leaderlessSince[p.Partition]
					switch {
					case wasLeaderless && run.Now()-since > limit:
						run.Failf("a partition had no leader for too long: %v for %v", history.Partition{Topic: topic, Index: p.Partition}, run.Now()-since)
					case p.Leader >= 0:
						delete(leaderlessSince, p.Partition)
					case !wasLeaderless && run.UnderLoad():
						leaderlessSince[p.Partition] = run.Now()
					}
				}
			}
		}
		return extension.CheckerFuncs{MetadataChanged: check, Finish: func(*history.History) { check() }}
	},
}
