package workload

import (
	"time"

	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/sim/internal/checker/liveness"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// monitor calls the describe APIs during the faults, in a third of the runs unless Config.Monitor decides.
func monitor(s *Set) hooks {
	drawn := s.Kernel.Stream("inquire").IntN(3) == 0
	if s.Config.Monitor < 0 || s.Config.Monitor == 0 && !drawn {
		return hooks{}
	}
	return hooks{start: func() {
		m := &liveness.DescribeProbe{Kernel: s.Kernel, Cluster: (*client.Cluster)(s.Probe), Every: time.Second, Topic: cluster.MainTopic, Broken: s.protocolViolation}
		s.background = append(s.background, m)
		m.Start()
	}}
}
