package scenario

import (
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/workload"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

type eventFunc func()

func (f eventFunc) Happen(kernel.EventType, uint64) { f() }

func TestSilentCorruptionAcrossARestart(t *testing.T) {
	for _, scrubs := range []bool{true, false} {
		cfg := swarm.Plain()
		cfg.Idempotent, cfg.Scrub.BytesPerSecond = 1, 1<<20
		p := plan.Of(1, cfg)
		e := &env{Set: workload.New(cluster.New(p.Seed, cfg))}
		setUp(e)
		e.Start(&p)
		e.RunFor(cluster.Millis(50))
		e.Drain(cluster.HealLimit)
		m := e.Machines[0]
		m.RestartCleanly() // empties the journal, whose replay would restore the batch
		e.Kernel.At(e.Kernel.Now(), eventFunc(func() {
			if !scrubs {
				e.Config.Scrub.BytesPerSecond = 0
			}
			m.Kill()
		}), 0, 0)
		silentCorruption(e)
		if e.Counts["silent corruption"] != 1 || e.Failed() == scrubs {
			t.Errorf("the next process scrubs: %t; got %v %s, counts %v", scrubs, e.Check.First(), e.LivenessFailure, e.Counts)
		}
	}
}
