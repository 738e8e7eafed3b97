package workload

import "github.com/pawlbroker/pawl/sim/internal/migration"

// clusterLink runs a link between two further clusters. The run's cluster stands still meanwhile.
func clusterLink(s *Set) hooks {
	return hooks{verifyRestarted: func() {
		if s.Config.Link.LoadMillis > 0 && !s.Failed() {
			migration.Run(s.Cluster, s.AttachCheckers)
		}
	}}
}
