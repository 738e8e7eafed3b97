package workload

import (
	"github.com/pawlbroker/pawl/sim/internal/client/ops"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// voterChurn adds and removes voters concurrently. Each client has its own connections,
// because a delayed response blocks those behind it.
func voterChurn(s *Set) hooks {
	var clients []*ops.VoterChurn
	return hooks{
		start: func() {
			for i, name := range numberedNames("hasty", s.Config.Hasty) {
				host := len(s.Shared) + i
				conns := s.connect(host, host, s.requestTimeout())
				c := ops.NewVoterChurn(s.Kernel, conns, s.schedule.ForClient(name), cluster.Millis(s.Config.OperateMillis))
				if s.Config.Destroys() {
					c.Stable = swarm.StableVoters
				}
				clients = append(clients, c)
				s.background = append(s.background, c)
			}
		},
		count: func(counts map[string]int64) {
			for _, c := range clients {
				addCounts(counts, "operator: ", c.Done)
			}
		},
	}
}
