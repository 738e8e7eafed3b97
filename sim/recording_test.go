package sim

import (
	"bytes"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/monitor/recording"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// TestRecordedNodesDecideTheSameAgain has every process of some runs recorded, and
// replayed without the world that it was in.
func TestRecordedNodesDecideTheSameAgain(t *testing.T) {
	events := 0
	for seed := range uint64(6) {
		cfg, _, err := swarm.Options{Size: swarm.Full, Nodes: int(1 + seed%4), Duration: time.Second, Faults: "all"}.Config(seed)
		if err != nil {
			t.Fatal(err)
		}
		w := newWorld(plan.Of(seed, cfg))
		var recordings []*bytes.Buffer
		w.cluster.NewNode = func(cfg broker.Config, env broker.Env) cluster.Node {
			b := &bytes.Buffer{}
			recordings = append(recordings, b)
			return recording.New(b, cfg, env)
		}
		if r, err := w.run(Options{}); err != nil || r.Verdict != OK {
			t.Fatal(r.Explain(), err)
		}
		for i, b := range recordings {
			o, err := recording.Replay(bytes.NewReader(recording.AppendBlock(nil, b.Bytes())), nil)
			if err != nil {
				t.Errorf("seed %d, process %d: %v", seed, i, err)
			}
			events += o.Events
		}
	}
	if events < 10_000 {
		t.Errorf("only %d events", events)
	}
}
