package sim_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// The checks of transactions also pass if the clients achieve nothing.
func TestTransactionWorkloadsMakeProgress(t *testing.T) {
	for protocol := range 2 {
		cfg, err := swarm.Parse(fmt.Sprintf("duration_ms=4000 think_us=200000 nodes=3 voters=3 replication=3 min_isr=2 member_session_ms=300 "+
			"shared_topics=1 txn_writers=3 txn_processors=2 txn_late_percent=10 txn_protocol=%d member_kind=%[1]d", protocol))
		if err != nil {
			t.Fatal(err)
		}
		r := run(t, 1, cfg)
		if r.Verdict != sim.OK {
			t.Fatal(r.Explain())
		}
		for _, note := range []string{"transactional batch", "transaction marker"} {
			if !slices.ContainsFunc(r.History.Operations, func(o history.Operation) bool { return o.Note == note }) {
				t.Errorf("protocol %d: the history has no %s", protocol, note)
			}
		}
		for _, event := range []string{"committed", "aborted", "late request", "producer fenced", "read from a follower", "output verified after faults"} {
			if r.Faults["transactions: "+event] == 0 {
				t.Errorf("protocol %d: counter %q is zero", protocol, event)
			}
		}
	}
}
