package workload

import (
	"time"

	"github.com/pawlbroker/pawl/sim/internal/checker/liveness"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// monitor is the workload that calls the describe APIs during the faults. A positive Config.Monitor enables it and
// a negative one disables it. With 0, a third of the runs have it.
func monitor(s *Set) hooks {
	drawn := s.Kernel.Stream("inquire").IntN(3) == 0
	if s.Config.Monitor < 0 || s.Config.Monitor == 0 && !drawn {
		return hooks{}
	}
	return hooks{start: func() {
		m := &liveness.DescribeProbe{
			Kernel:  s.Kernel,
			Cluster: s.Probe,
			Every:   time.Second,
			Topic:   cluster.MainTopic,
			Broken:  s.Probe.Violate,
		}
		s.background = append(s.background, m)
		m.Start()
	}}
}
