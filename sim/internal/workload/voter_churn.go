package workload

import (
	"github.com/pawlbroker/pawl/sim/internal/client/ops"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// voterChurn adds and removes voters concurrently. Each client has its own connections,
// because a delayed response blocks those behind it.
func voterChurn(s *Set) hooks {
	var clients []*ops.VoterChurn
	return hooks{
		start: func() {
			// Config.Hasty is the number of these clients.
			for i, name := range numbered("hasty", s.Config.Hasty) {
				host := len(s.Shared) + i
				c := ops.NewVoterChurn(s.Kernel, s.connect(host, host, s.timeout()), s.schedule.Of(name), cluster.Millis(s.Config.OperateMillis))
				clients, s.background = append(clients, c), append(s.background, c)
			}
		},
		count: func(counts map[string]int64) {
			for _, c := range clients {
				addCounts(counts, "operator: ", c.Done)
			}
		},
	}
}
