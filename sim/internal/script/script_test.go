package script

import (
	"flag"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

var seeds = flag.Uint64("seeds", 5, "runs of each script")

func play(s script, seed uint64) *cluster.Cluster {
	run := cluster.New(seed, swarm.Plain())
	s.run(run)
	return run
}

func TestScriptsPass(t *testing.T) {
	for _, s := range scripts {
		t.Run(s.check, func(t *testing.T) {
			for seed := range *seeds {
				if v := play(s, seed).Check.First(); v != nil {
					t.Errorf("seed %d: %s: %s", seed, v.Check, v.Text)
				}
			}
		})
	}
}

func TestViolationEndsTheScriptAndFailsTheRun(t *testing.T) {
	v := play(script{"a check", func(e *env) {
		e.boot(1, 1)
		e.create(topic, 1, 2)
		t.Error("the script went on")
	}}, 1).Check.First()
	if v == nil || v.Check != "a check" || !strings.Contains(v.Text, "INVALID_REPLICA_ASSIGNMENT") {
		t.Errorf("got %+v", v)
	}
}
