package script

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

func TestDefaultClientsOutlastEachFault(t *testing.T) {
	for _, f := range lastingFaults {
		t.Run(f.name, func(t *testing.T) {
			for seed := range *seeds {
				if v := play(script{"a check", f.play}, seed).Check.First(); v != nil {
					t.Errorf("seed %d: %s: %s", seed, v.Check, v.Text)
				}
			}
		})
	}
}

// This is the limit that docs/operations/cluster.md states, and that lastingFaults leaves out.
func TestControllerThatIsCutFromItsFollowersStallsItsPartition(t *testing.T) {
	reached := false
	cut := lastingFault{"is cut from its followers", false, func(e *env, m *cluster.Machine, others []node) {
		reached = m == e.Controller() && slices.Contains(others, 4) // the only node that does not vote
		e.require(reached, "another layout")
		e.block(m.NodeID(), others...)
	}}
	for seed := range uint64(200) {
		v := play(script{"a check", cut.play}, seed).Check.First()
		if !reached {
			continue
		}
		if v == nil || !strings.Contains(v.Text, "has not succeeded") {
			t.Errorf("seed %d: got %v, want a stall; if pawl now recovers, add the case to lastingFaults", seed, v)
		}
		return
	}
	t.Fatal("no seed has the layout")
}

func mustPlay(t *testing.T, f func(*env)) {
	t.Helper()
	if v := play(script{"a check", f}, 1).Check.First(); v != nil {
		t.Errorf("%s: %s", v.Check, v.Text)
	}
}

func TestLeaderThatCanCommitKeepsItsClientsWithoutAController(t *testing.T) {
	for _, c := range []struct {
		mode     string
		replicas []node
	}{{"isr", []node{4}}, {"isr", []node{4, 3}}, {"quorum", []node{4, 3, 2}}} {
		mustPlay(t, func(e *env) {
			e.bootWithCommit(4, c.mode)
			e.create(topic, 1, c.replicas...)
			e.produce(acksAll, message{})
			e.RunFor(time.Second)
			e.kill(1, 2)
			for range 20 {
				e.request(4, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}})
				e.RunFor(time.Second)
				e.require(e.conns.Connected(4-1), "%+v: the leader has closed the connection", c)
				e.produce(acksAll, message{})
			}
		})
	}
}

func TestSuspendedLeaderReportsAnAppendedBatchAsUncertain(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.MinISR, e.config.Timing.MinSessionMillis = 2, e.config.SessionMillis // the leader is not fenced
		e.boot(3, 1)
		e.create(topic, 1, 2, 3)
		e.produce(acksAll, message{})
		unblock, began := e.block(2, 1, 3), e.Kernel.Now()
		e.produce(acksAll, message{}, kerr.RequestTimedOut)
		e.require(e.Kernel.Now().Sub(began) < 5*time.Second, "the request has waited for its own timeout")
		e.produce(acksAll, message{}, kerr.NotLeaderForPartition)
		unblock()
		e.settle()
		e.requireEqual("the offset after the uncertain batch", e.produce(acksAll, message{}).BaseOffset, 2)
	})
}

func TestLeaderGivesUpAfterLosingItsFollowersInTurn(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.MinISR = 2
		e.boot(4, 1)
		e.create(topic, 1, 2, 3, 4)
		e.block(2, 3)
		e.produce(acksAll, message{})
		e.requireEqual("the ISR", e.partition().ISR, []node{2, 4})
		e.block(2, 4)
		e.produce(1, message{})
		e.await("the followers commit without the leader", func() bool { return e.partition().Leader == 4 && e.inSync(3) })
	})
}

func TestTransactionCommitsAcrossABrokenLink(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.boot(3, 1, cluster.Setting("transaction.state.log.num.partitions", 1))
		e.retry(&kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{group}})
		move := reassignment(2, 1, 3)
		move.Topics[0].Topic = metadata.TransactionState
		e.request(1, move)
		e.send(e.conns, 1, &kmsg.ElectLeadersRequest{TimeoutMillis: timeoutMillis})()
		e.create(topic, 1, 3, 1)
		e.block(2, 3)
		e.commitTransaction()
	})
}

func TestOnlyASurvivorKeepsTheConnectionOfALookup(t *testing.T) {
	for _, othersExit := range []bool{true, false} {
		mustPlay(t, func(e *env) {
			e.bootWithCommit(3, "isr")
			e.create(topic, 1, 1, 2, 3)
			if othersExit {
				e.kill(2, 3)
			} else {
				e.block(1, 2, 3)
			}
			e.RunFor(10 * time.Second)
			e.request(1, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}}, kerr.LeaderNotAvailable)
			e.RunFor(time.Second)
			e.requireEqual("the connection is open", e.conns.Connected(0), othersExit)
		})
	}
}
