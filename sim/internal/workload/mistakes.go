package workload

import "github.com/pawlbroker/pawl/sim/internal/script"

// operatorMistakes runs a drill, which has a cluster of its own. The run's cluster stands still meanwhile.
func operatorMistakes(s *Set) hooks {
	return hooks{verifyRestarted: func() {
		if s.Config.Mistakes.Count > 0 && !s.Failed() {
			script.RunDrill(s.Cluster)
		}
	}}
}
