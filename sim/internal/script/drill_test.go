package script

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func playDrill(t *testing.T, seed uint64, kind int) *cluster.Cluster {
	t.Helper()
	cfg, err := swarm.Parse(fmt.Sprint("mistakes=1 mistake_kind=", kind))
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.New(seed, cfg)
	assert.CountReached(c.Count)
	defer assert.CountReached(nil)
	RunDrill(c)
	if v := c.Check.First(); v != nil {
		t.Fatalf("seed %d, %v: %s: %s", seed, cfg, v.Check, v.Text)
	}
	return c
}

// runUntil runs drills until each of the events or coverage points has occurred.
func runUntil(t *testing.T, kind int, events ...string) {
	t.Helper()
	for seed := uint64(1); len(events) > 0; seed++ {
		if seed > 300 {
			t.Fatalf("mistake %d never leads to %q", kind, events)
		}
		counts := playDrill(t, seed, kind).Counts
		events = slices.DeleteFunc(events, func(event string) bool { return counts[event] > 0 })
	}
}

func TestEveryMistakeIsSurvived(t *testing.T) {
	for i, mistake := range mistakes {
		first, again := playDrill(t, 1, i+1), playDrill(t, 1, i+1)
		if first.Counts["drill: record acknowledged"] == 0 || first.Kernel.Trace.Sum() != again.Kernel.Trace.Sum() {
			t.Errorf("%s: the drill has no records, or is not deterministic: %v", mistake.name, first.Counts)
		}
	}
	if _, err := swarm.Parse(fmt.Sprint("mistake_kind=", len(mistakes)+1)); err == nil {
		t.Error("an unknown mistake is accepted")
	}
}

// A remedy whose pattern no longer matches the text of a notice would go unnoticed otherwise.
func TestEveryRemedyIsAdvised(t *testing.T) {
	runUntil(t, 2, "drill: the newer node's history is chosen", "drill: the majority's history is chosen", "drill: a replica is chosen",
		"drill: an unclean election is requested", "drill: pawl recover store runs")
	runUntil(t, 7, "drill: pawl recover skip runs")
	runUntil(t, 8, "drill: the archived objects are restored")
}

func TestRejoiningNodeKeepsWhatTheSurvivorLacks(t *testing.T) {
	runUntil(t, 4, "drill: stray logs are dropped", "logdir: log is newer than the metadata",
		"partition: follower keeps committed records that its leader lacks")
}

// The nodes die before they have saved a high watermark above the only record that the survivor lacks.
func TestRejoiningNodeKeepsItsLastRecord(t *testing.T) {
	original := mistakes[3]
	defer func() { mistakes[3] = original }()
	mistakes[3].commit = func(d *drill) {
		machines := d.shuffledMachines()
		cluster.HoldDown(machines[0])
		d.RunFor(2 * sessionTimeout)
		d.oneRecord = true
		for _, id := range d.write(d.site, d.topics[0]) {
			d.checker.Acknowledged(id)
		}
		d.oneRecord = false
		cluster.HoldDown(machines...)
		d.recoverQuorum(machines[0], machines[1:2])
	}
	runUntil(t, 4, "partition: follower keeps records above its high watermark")
}

// The topics have seen producer epochs that the elected replica of __transaction_state has not.
func TestTransactionalIDsSurviveLostCoordinatorState(t *testing.T) {
	original := mistakes[0]
	defer func() { mistakes[0] = original }()
	mistakes[0].commit = func(d *drill) {
		stale, lost := d.Machines[0], d.Machines[1]
		for _, topic := range d.topics {
			topic.transactional = true
		}
		state := history.Partition{Topic: metadata.TransactionState}
		d.command(anyNode, kafka.ReassignRequest(state, []int{stale.Index, lost.Index}, retryFor))
		d.configure(metadata.TransactionState, map[string]string{"min.insync.replicas": "1"})
		d.RunFor(noticeTime)
		d.produce()
		d.stop(stale)
		d.RunFor(2 * sessionTimeout)
		d.produce()
		d.stop(lost)
		d.empty(lost)
		d.start(stale)
		d.start(lost)
	}
	runUntil(t, 1, "transaction: new producer id after a loss of state")
}

func TestBackupsSurviveLostMarkers(t *testing.T) {
	original := mistakes[2]
	defer func() { mistakes[2] = original }()
	mistakes[2].commit = func(d *drill) {
		for _, topic := range d.topics {
			topic.transactional = topic.name == tiered
		}
		d.produce()
		disks := d.coldCopy()
		d.backUpOpen = true
		d.produce()
		d.backUpOpen = false
		d.restoreDisks(disks, d.Machines)
		d.start(d.Machines...)
		followAdvice(d)
		d.backUp()
	}
	runUntil(t, 3, "backup: uploaded batch is aborted", "backup: open transaction has lost its marker")
}
