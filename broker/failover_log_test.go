package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker"
)

// linesWith returns the lines of the cluster's log that contain a text.
func (w *testCluster) linesWith(text string) []string {
	return slices.DeleteFunc(slices.Clone(w.lines), func(line string) bool { return !strings.Contains(line, text) })
}

func TestFailoverIsLogged(t *testing.T) {
	for cause, end := range map[string]func(*testNode){
		"its connections have closed": (*testNode).kill,
		"no heartbeat for":            (*testNode).powerOff,
		"it is shutting down":         func(n *testNode) { n.node.Step(broker.Shutdown{}) },
	} {
		for _, endsController := range []bool{false, true} {
			t.Run(fmt.Sprint(cause, ", controller: ", endsController), func(t *testing.T) {
				w := newTestCluster(t, 3, 3)
				w.ready()
				w.nodes[1].create("t", 60)
				victim := w.controller()
				if !endsController {
					victim = w.nodes[victim.id%3+1]
				}
				w.lines = nil
				end(victim)
				w.until("the fencing is logged", func() bool { return len(w.linesWith("broker fenced")) > 0 })
				want := fmt.Sprintf("broker fenced [node=%d cause=%s", victim.id, cause)
				if got := w.linesWith("broker fenced"); len(got) != 1 || !strings.Contains(got[0], want) {
					t.Errorf("logged %q, want one line with %q", got, want)
				}
				if b, _ := w.controller().node.Image().Broker(victim.id); !b.Fenced {
					t.Error("the fencing is logged before it has committed")
				}
				for _, summary := range []string{"leaders changed [partitions=20 leaderless=0", "ISRs changed [partitions=60 shrunk=60"} {
					got := w.linesWith(summary)
					if len(got) != 1 {
						t.Fatalf("want one line with %q in %q", summary, w.lines)
					}
					if named := strings.Count(got[0], "->"); named != 5 {
						t.Errorf("the line names %d partitions: %s", named, got[0])
					}
				}
				w.until("the node has stopped", func() bool { return victim.down })
				victim.start()
				w.until("its return is logged", func() bool { return len(w.linesWith("broker unfenced")) == 1 })
			})
		}
	}
}
