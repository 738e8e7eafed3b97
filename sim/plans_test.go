package sim_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
)

// passesAndReaches runs a saved plan. The run must pass and reach a coverage point, because
// a change in timing can otherwise leave a plan that passes without testing anything.
func passesAndReaches(t *testing.T, point, text string) {
	t.Helper()
	p, err := plan.Read(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	r, err := sim.Run(p, sim.Options{})
	if err != nil || r.Verdict != sim.OK {
		t.Fatal(r.Explain(), err)
	}
	if r.Reached[point] == 0 {
		t.Fatalf("the plan no longer reaches %q; adjust its faults until it does", point)
	}
}

// turns returns plan lines for a client's first count turns, one per millisecond after startMillis.
func turns(client string, count, startMillis int) string {
	var b strings.Builder
	for n := 1; n <= count; n++ {
		fmt.Fprintf(&b, "turn %s %d at %dms\n", client, n, startMillis+n)
	}
	return b.String()
}

// The leader of an idle partition reports its log start only once, so the follower must retry.
// The many deletions use up the space that is left in the journal's last sector.
func TestAFollowerWithAFullDiskDeletesWhenThereIsRoom(t *testing.T) {
	passesAndReaches(t, "checker: follower has no space to delete records", `pawlsim plan 1
seed 3
config duration_ms=2000 nodes=3 replication=3 idempotent=1 deleters=1 max_batch=16 skip_percent=100
decisions 313
fault disk-full 0 at 20ms on n3 call 1
`+turns("idempotent-0", 12, 0)+turns("deleter-0", 300, 20))
}

// A node learns of its unclean election and of its successor's in one step. The replicas of
// lax-0 are n4, n3 and n2. The first two pauses shrink the ISR to n4, which is killed. n3 is
// elected during its second pause, which follows its report, and n2 once n3 is fenced.
func TestWhatAnUncleanLeaderCommittedBeforeAnybodyKnewIsNotHeldAgainstIt(t *testing.T) {
	passesAndReaches(t, "checker: unclean leader replaced before it was seen to lead", `pawlsim plan 1
seed 547
config duration_ms=4000 nodes=4 lax=1 lax_replicas=3 session_ms=1000 skip_percent=100
decisions 6
turn gambler 16 at 1ms # append to lax-0
turn gambler 17 at 2ms # append to lax-0
fault pause 0 at 10ms on n3 for 1500ms
fault pause 1 at 11ms on n2 for 1742ms
fault kill 0 at 1300ms on n4 for 5s
fault pause 4 at 1890ms on n3 for 2s
`)
}

// No CRC covers a batch's base offset. The bit flip changes it on the disk of the node that
// wrote the batch, which does not verify it again.
func TestABatchThatItsDiskHasMovedIsNotTakenForAnother(t *testing.T) {
	passesAndReaches(t, "checker: batch served with a corrupt base offset", `pawlsim plan 1
seed 212
config duration_ms=5 idempotent=1 lax=3 max_batch=16 large_append=500
decisions 4
turn idempotent-0 1 at 1ms # append log-0 values=15 size=21 idempotent=true acks=-1
turn idempotent-0 2 at 2ms # append log-0 values=6 size=93 idempotent=true acks=-1
turn gambler 8 at 3ms # append to lax-1
fault bit-rot 0 at 4ms on n1
`)
}

// The probe of the lasting fault leaves its topic in the trash, where a default of log.cleanup.policy would compact it.
func TestIntrusiveSettingsWaitForTheTrash(t *testing.T) {
	p, err := plan.Read(strings.NewReader(`pawlsim plan 1
seed 411033
config duration_ms=5 nodes=2 replication=2 cleanup_ms=200 trash_ms=4000 condition=4 reconfigure_ms=200
decisions 0
`))
	if err != nil {
		t.Fatal(err)
	}
	r, err := sim.Run(p, sim.Options{})
	if err != nil || r.Verdict != sim.OK || r.Faults["intrusive settings wait for the trash"] == 0 {
		t.Fatal(r.Explain(), r.Faults, err)
	}
}

// The classic member ignores a heartbeat's REBALANCE_IN_PROGRESS while it stalls, and then syncs. The consumer group
// rightly removes it one rebalance timeout after that heartbeat.
func TestMemberThatSyncsLateIsEvictedByItsFirstDeadline(t *testing.T) {
	p, err := plan.Read(strings.NewReader(`pawlsim plan 1
seed 318774
config duration_ms=1200 producers=1 idempotent=1 members=3 member_kind=2 member_rebalance_ms=600 partitions=2 max_batch=16 think_us=60000 patience_ms=100 checkpoint_bytes=1 scenario=none backup_pause_ms=300 backup_store_ms=30
decisions 22
turn member-0 1 at 1ms # start
turn idempotent-0 5 at 2ms # append log-1 values=8 size=37 idempotent=true acks=-1
turn member-1 2 at 3ms # start
fault power 0 at 5.830895ms on n1
fault power 1 at 13.748529ms on n1
turn idempotent-0 6 at 14.748529ms # append log-1 values=16 size=58 idempotent=true acks=-1
fault power 2 at 24.225468ms on n1
turn producer-0 8 at 25.225468ms # append log-0 values=7 size=66 idempotent=false acks=-1
turn member-0 2 at 46.845918ms # heartbeat
turn backup 1 at 70.596158ms # create a backup
turn member-0 3 at 71.596158ms # heartbeat
fault power 3 at 77.577463ms on n1
fault kill-again 0 at 145.956849ms on n1 for 10ms
fault power 4 at 146.956849ms on n1
turn member-0 4 at 147.956849ms # heartbeat
turn member-2 1 at 168.600211ms # start
turn member-0 5 at 167.600211ms # heartbeat
fault no-files 0 at 216.943207ms on n1 for 160ms
turn member-2 2 at 284.448667ms # join the group
turn member-0 6 at 283.448667ms # heartbeat
turn member-2 3 at 366.776914ms # join the group
fault power 8 at 369.72708ms on n1
`))
	if err != nil {
		t.Fatal(err)
	}
	r, err := sim.Run(p, sim.Options{})
	if err != nil || r.Verdict != sim.OK || r.Faults["member never asks for its assignment"] == 0 || r.Faults["member is told that it is none"] == 0 {
		t.Fatal(r.Explain(), r.Faults, err)
	}
}
