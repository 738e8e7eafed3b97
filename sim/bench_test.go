package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// BenchmarkSeed is a drawn seed of two seconds with every fault, judged.
func BenchmarkSeed(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprintf("nodes=%d", nodes), func(b *testing.B) {
			ops := 0
			for i := range b.N {
				seed := uint64(i%200) + 1
				cfg, _, err := swarm.Options{Size: swarm.Full, Nodes: nodes, Duration: 2 * time.Second, Faults: "all"}.Config(seed)
				if err != nil {
					b.Fatal(err)
				}
				r, err := sim.Run(plan.Of(seed, cfg), sim.Options{})
				if err != nil || r.Verdict != sim.OK {
					b.Fatal(r.Explain(), err)
				}
				ops += r.OK + r.Unknown
			}
			b.ReportMetric(float64(ops)/float64(b.N), "operations/op")
		})
	}
}
