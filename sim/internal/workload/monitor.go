package workload

import (
	"time"

	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/sim/internal/checker/liveness"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// monitor calls the describe APIs during the faults, in a third of the runs.
func monitor(s *Set) hooks {
	if s.Kernel.Stream("inquire").IntN(3) != 0 {
		return hooks{}
	}
	return hooks{start: func() {
		m := &liveness.DescribeProbe{Kernel: s.Kernel, Cluster: (*client.Cluster)(s.Probe), Every: time.Second, Topic: cluster.MainTopic, Broken: s.protocolViolation}
		s.background = append(s.background, m)
		m.Start()
	}}
}
