package workload

import (
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestCloseFreesTheCoroutinesOfClients(t *testing.T) {
	hasCoroutines := func() bool {
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
		return strings.Contains(stacks.String(), "client/sequential.")
	}
	cfg := swarm.Plain()
	cfg.Idempotent = 1
	s := New(cluster.New(1, cfg))
	s.Start(new(plan.Of(1, cfg)))
	if !hasCoroutines() {
		t.Fatal("no client has started")
	}
	s.Close()
	if hasCoroutines() {
		t.Error("a coroutine outlives the run")
	}
}
