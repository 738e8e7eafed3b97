package script

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/swarm"
)

const recoveryWait = 45 * time.Second

func inEachCommitMode(t *testing.T, f func(e *env, mode string)) {
	for _, mode := range commitModes {
		t.Run(mode, func(t *testing.T) { mustPlay(t, func(e *env) { f(e, mode) }) })
	}
}

func TestTwoReplicasThatReturnAreCompared(t *testing.T) {
	for _, replicas := range [][]node{{1, 2, 3}, {2, 1, 3}} {
		inEachCommitMode(t, func(e *env, mode string) {
			e.bootWithCommit(3, mode)
			e.create(topic, 1, replicas...)
			e.produce(acksAll, message{})
			e.RunFor(time.Second)
			e.kill(replicas[1:]...)
			e.produce(1, message{})
			e.kill(replicas[0])
			e.start(1, 2)
			e.RunFor(recoveryWait)
			e.settle()
			e.requireEqual("the offset after the longer log", e.produce(acksAll, message{}).BaseOffset, 2)
		})
	}
}

func TestWaitForLateControllersTrustsNoOldCopy(t *testing.T) {
	for _, restored := range []node{2, 3, 4} {
		inEachCommitMode(t, func(e *env, mode string) {
			e.config.MinISR, e.config.Commit = 2, swarm.QuorumByDefault
			e.boot(4, 1, metadata.Config{Name: metadata.CommitConfig, Value: mode})
			e.create(topic, 1, 2, 3, 4)
			e.produce(acksAll, message{})
			old := e.Machine(restored).Disk.Contents()
			e.produce(acksAll, message{})
			e.kill(e.NodeIDs()...)
			e.Machine(restored).ReplaceFiles(0, old)
			e.start(2, 3, 4)
			e.RunFor(recoveryWait + time.Second)
			e.start(1)
			e.settle()
			e.requireEqual("the epoch of an unverified election", e.partition().UnverifiedEpoch, 0)
			e.requireEqual("the offset after the acknowledged records", e.produce(acksAll, message{}).BaseOffset, 2)
		})
	}
}

// restartOneOfTwo leaves the replica on node 2 waiting for that on node 3, which has one more record.
func (e *env) restartOneOfTwo() {
	e.config.MinISR = 2
	e.boot(3, 1)
	e.create(topic, 1, 3, 2)
	e.produce(acksAll, message{})
	e.kill(2)
	e.produce(1, message{})
	e.kill(3)
	e.settle()
	e.start(2)
	e.never(5*time.Second, "a leader is elected", func() bool { return !e.isLeaderless() })
}

func TestRecoveryWaitPausesWithoutAController(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.restartOneOfTwo()
		e.kill(1)
		e.start(3)
		e.RunFor(recoveryWait)
		unblock := e.block(3, 1) // node 2 reports first
		e.start(1)
		e.RunFor(3 * time.Second)
		unblock()
		e.settle()
		e.requireEqual("the offset after the longer log", e.produce(acksAll, message{}).BaseOffset, 2)
	})
}

func TestRecoveryWaitContinuesUnderANewController(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.restartOneOfTwo()
		e.RunFor(recoveryWait - 10*time.Second)
		e.kill(1)
		e.RunFor(10 * time.Second)
		e.start(1)
		e.await("a leader is elected", func() bool { return !e.isLeaderless() })
	})
}

func TestSoleReplicaDoesNotWaitTwiceForAVoter(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.boot(3, 3)
		e.create(topic, 1, 3, 2)
		e.produce(acksAll, message{})
		e.kill(1, 2, 3)
		e.start(1, 2)
		e.RunFor(recoveryWait)
		e.await("the replica is elected", func() bool { return e.partition().Leader == 2 })
	})
}

func TestLateReplicaWithASavedWatermarkRejoins(t *testing.T) {
	returnLate := func(e *env) {
		e.config.MinISR = 2
		e.boot(4, 1)
		e.create(topic, 1, 2, 3, 4)
		// Two leaders in turn fail with a record of their own. The first does not become eligible.
		for _, leader := range []node{2, 3} {
			e.produce(acksAll, message{})
			unblock := e.block(leader, without([]node{3, 4}, leader)...)
			e.produce(1, message{})
			e.Machine(leader).HeldDown = true
			e.Machine(leader).PowerOff()
			if leader == 3 {
				e.kill(4)
			}
			e.settle()
			unblock()
		}
		e.start(2, 4)
		e.RunFor(recoveryWait)
		e.settle()
		e.start(3)
	}
	mustPlay(t, func(e *env) {
		returnLate(e)
		e.await("the late replica rejoins", func() bool { return e.inSync(3) })
		e.requireEqual("the next offset", e.produce(acksAll, message{}).BaseOffset, 2)
	})
}

func requireViolation(t *testing.T, check string, f func(*env)) {
	t.Helper()
	if v := play(script{"a check", f}, 1).Check.First(); v == nil || v.Check != check {
		t.Errorf("got %+v, want a violation of %q", v, check)
	}
}

func TestOnlyALateReplicaJustifiesAChoiceOfLogs(t *testing.T) {
	repairAfter := func(absence time.Duration) func(*env) {
		return func(e *env) {
			e.restartOneOfTwo()
			e.RunFor(absence)
			e.start(3)
			e.RunFor(cluster.HealLimit)
			e.Machine(3).JustifyRepair("choose a log", exempt.Partition(firstPartition), exempt.LateReplica)
		}
	}
	mustPlay(t, repairAfter(recoveryWait))
	requireViolation(t, "intact disks need no operator", repairAfter(0))
}

func TestStoppedPartitionIsAViolationOnlyWithEnoughReplicas(t *testing.T) {
	// Node 3 loses its requests to the leader, which no fault explains.
	stall := func(down ...node) func(*env) {
		return func(e *env) {
			e.config.MinISR, e.config.Timing.RecoveryWaitMillis = 2, 1000
			e.boot(4, 1)
			e.create(topic, 1, 2, 3, 4)
			e.kill(3, 4)
			e.settle()
			e.Intercept = func(r cluster.PeerRequest) bool { return r.To.NodeID() == 2 && r.From.NodeID() == 3 }
			e.start(without(e.NodeIDs(), down...)...)
			e.RunFor(cluster.HealLimit)
		}
	}
	requireViolation(t, "intact partitions resume in time", stall(4))
	mustPlay(t, stall(3, 4))
}

// hideLogReports drops the heartbeats in which some nodes describe their logs for an election.
func (e *env) hideLogReports(nodes ...node) {
	e.Intercept = func(r cluster.PeerRequest) bool {
		const tagLogs = wire.FirstTag + 70 // candidate.TagLogs
		heartbeat, ok := r.Body.(*kmsg.BrokerHeartbeatRequest)
		if ok {
			_, ok = wire.GetTagBytes(&heartbeat.UnknownTags, tagLogs)
		}
		return ok && slices.Contains(nodes, r.From.NodeID())
	}
}

func TestOldCopyMayNotWinBesideARunningReplica(t *testing.T) {
	restore := func(hidesReports bool) func(*env) {
		return func(e *env) {
			e.config.MinISR, e.config.Timing.RecoveryWaitMillis = 2, 1000
			e.boot(4, 1)
			e.Check.AllowDocumentedLoss(e.IsSilent)
			e.create(topic, 1, 2, 3, 4)
			e.produce(acksAll, message{})
			old := e.Machine(2).Disk.Contents()
			e.produce(acksAll, message{})
			e.kill(3)
			e.settle()
			e.kill(2, 4)
			e.Machine(2).ReplaceFiles(0, old)
			if hidesReports {
				e.hideLogReports(3)
			}
			e.start(2, 3)
			e.await("the ineligible replica leads", func() bool { return e.partition().Leader == 3 })
		}
	}
	mustPlay(t, restore(false))
	requireViolation(t, "ISR and ELR have all committed records", restore(true))
}

func TestOnlyPowerCutsExcuseLostUnsyncedRecords(t *testing.T) {
	followers := []node{3, 4, 5, 6}
	electWithoutLeader := func(poweredOff, restored []node) func(*env) {
		return func(e *env) {
			e.config.MinISR, e.config.Commit, e.config.Timing.RecoveryWaitMillis = 2, swarm.QuorumByDefault, 1000
			e.boot(6, 1, metadata.Config{Name: metadata.CommitConfig, Value: "quorum"}, metadata.Config{Name: "pawl.flush", Value: "os"})
			e.Check.AllowUnsyncedAppends(firstPartition)
			e.create(topic, 1, 2, 3, 4, 5, 6)
			e.produce(acksAll, message{})
			e.RunFor(time.Second)
			var restores []func()
			for _, n := range restored {
				old := e.Machine(n).Disk.Contents()
				restores = append(restores, func() { e.Machine(n).ReplaceFiles(0, old) })
			}
			const written = 30
			for range written - 1 {
				e.produce(acksAll, message{})
			}
			e.RunFor(100 * time.Millisecond)
			for _, n := range poweredOff {
				e.Machine(n).HeldDown = true
				e.Machine(n).PowerOff()
			}
			e.kill(2, 3, 4, 5, 6)
			for _, restore := range restores {
				restore()
			}
			e.settle()
			e.hideLogReports(without(without(followers, poweredOff...), restored...)...)
			e.start(followers...)
			e.await("a follower leads", func() bool { return !e.isLeaderless() })
			e.settle()
			e.require(e.replica(e.partition().Leader).LogEnd < written, "the followers have lost nothing")
			e.require(e.partition().MayHaveLost(0), "the last leader may discard its records")
			e.start(2)
			e.await("the last leader reports the lost records", func() bool { return e.reportsDiverged(2) })
		}
	}
	mustPlay(t, electWithoutLeader(followers, nil))
	requireViolation(t, "unsynced records survive while a replica has them", electWithoutLeader(nil, followers))
	requireViolation(t, "ISR and ELR have all committed records", electWithoutLeader(followers[1:], nil))
}

// Node 2 is cut from the controller for longer than the recovery wait, while the other replicas crash.
func TestFormerMemberLeadsBesideAnAbsentReplica(t *testing.T) {
	const written = 30
	elect := func(absence time.Duration) func(*env) {
		return func(e *env) {
			e.config.MinISR, e.config.Timing.RecoveryWaitMillis = 2, 5000
			e.boot(4, 1, metadata.Config{Name: "pawl.flush", Value: "os"})
			e.Check.AllowUnsyncedAppends(firstPartition)
			e.create(topic, 1, 2, 3, 4)
			for range written {
				e.produce(acksAll, message{})
			}
			unblock := e.block(2, 1, 3, 4)
			e.powerOff(3, 4)
			e.await("the partition has no leader", e.isLeaderless)
			e.start(3, 4)
			e.RunFor(absence)
			unblock()
			e.await("a replica leads", func() bool { return !e.isLeaderless() })
			if e.partition().Leader != 2 {
				e.require(e.replica(e.partition().Leader).LogEnd < written, "the former members have lost nothing")
				e.await("the absent replica reports the lost records", func() bool { return e.reportsDiverged(2) })
			}
			e.require(e.partition().Leader == 2 == (absence < 5*time.Second), "node %d leads", e.partition().Leader)
			e.requireEqual("the absent replica's log end", e.replica(2).LogEnd, written)
		}
	}
	mustPlay(t, elect(3*time.Second))
	mustPlay(t, elect(8*time.Second))
}

func TestFormerMemberThatCouldCommitNothingWaitsForTheIntactReplica(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.MinISR, e.config.Timing.RecoveryWaitMillis = 2, 1000
		e.boot(3, 1, metadata.Config{Name: "pawl.flush", Value: "os"})
		e.Check.AllowUnsyncedAppends(firstPartition)
		e.create(topic, 1, 2, 3)
		e.produce(acksAll, message{})
		unblock := e.block(3, 1)
		e.await("the intact replica leaves the ISR", func() bool { return !e.inSync(3) })
		e.powerOff(2)
		e.await("the partition has no leader", e.isLeaderless)
		e.start(2)
		e.never(5*time.Second, "the crashed replica leads", func() bool { return !e.isLeaderless() })
		unblock()
		e.settle()
		e.requireEqual("the next offset", e.produce(acksAll, message{}).BaseOffset, 1)
	})
}

func TestBrokersStayEligibleIfAControllerWithoutReplicasFailsWithThem(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.boot(3, 1)
		e.create(topic, 1, 2, 3)
		e.produce(acksAll, message{})
		e.powerOff(1, 2, 3)
		e.start(1, 2)
		e.RunFor(recoveryWait)
		e.await("the replica that has returned leads", func() bool { return e.partition().Leader == 2 })
	})
}

func TestBrokersThatFailTogetherStayEligible(t *testing.T) {
	for _, crash := range []func(*cluster.Machine){(*cluster.Machine).Kill, (*cluster.Machine).PowerOff} {
		mustPlay(t, func(e *env) {
			e.config.MinISR = 2
			e.boot(4, 1)
			e.create(topic, 1, 2, 3, 4)
			e.RunFor(10 * time.Second)
			for _, m := range e.Machines[1:] {
				m.HeldDown = true
				crash(m)
			}
			e.settle()
			e.requireEqual("the ELR", e.partition().ELR, []node{2, 3, 4})
		})
	}
}

// Voter 3 stays down. The others that are killed return at once.
func TestPartitionDoesNotWaitAgainForAVoter(t *testing.T) {
	for _, c := range []struct{ replicas, killed []node }{
		{[]node{3, 1, 2}, []node{3, 1}}, {[]node{3, 1, 2}, []node{3, 2}}, {[]node{3, 1, 4}, []node{3, 1}},
		{[]node{3, 4, 1}, []node{1, 2, 3, 4}},
	} {
		inEachCommitMode(t, func(e *env, mode string) {
			e.bootWithCommit(4, mode)
			e.create(topic, 1, c.replicas...)
			e.produce(acksAll, message{})
			e.RunFor(time.Second)
			e.kill(c.killed...)
			e.start(without(c.killed, 3)...)
			e.RunFor(recoveryWait)
			e.settle()
			e.requireEqual("the next offset", e.produce(acksAll, message{}).BaseOffset, 1)
		})
	}
}

func TestReplicaThatReturnsLateInTheVotersWaitHasItsOwn(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.bootWithCommit(4, "isr")
		e.create(topic, 1, 3, 4)
		e.produce(acksAll, message{})
		e.kill(1, 3)
		e.start(1)
		e.RunFor(recoveryWait - 5*time.Second)
		e.kill(4)
		e.start(4)
		e.RunFor(recoveryWait - time.Second)
		e.require(e.isLeaderless(), "the replica is trusted before it has run for the whole wait")
		e.settle()
	})
}

// Voter 3 is dead, node 4 has an old copy, and the ineligible replica has both records.
func TestVotersWaitPassesOverNoRunningReplica(t *testing.T) {
	const intact = 1
	schedule := func(e *env) {
		e.bootWithCommit(5, "isr")
		e.Check.AllowDocumentedLoss(e.IsSilent)
		e.create(topic, 1, 4, 3, intact)
		e.produce(acksAll, message{})
		old := e.Machine(4).Disk.Contents()
		e.produce(acksAll, message{})
		e.kill(intact)
		e.settle()
		unblock := e.block(intact, 4)
		e.start(intact)
		e.RunFor(3 * time.Second)
		e.kill(3, 4)
		unblock()
		e.Machine(4).ReplaceFiles(0, old)
		e.start(4)
		e.RunFor(8 * time.Second)
		e.kill(intact)
		e.RunFor(15 * time.Second)
		e.start(intact)
		e.RunFor(recoveryWait + 5*time.Second)
		e.requireEqual("the leader", e.partition().Leader, intact)
	}
	for seed := range uint64(4) { // the reports race
		if v := play(script{"a check", schedule}, seed+1).Check.First(); v != nil {
			t.Errorf("%s: %s", v.Check, v.Text)
		}
	}
}

// An operator adds a former replica in order to elect it.
func TestReplicaThatIsAddedAgainKeepsItsTail(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.restartOneOfTwo()
		e.RunFor(recoveryWait)
		unblock := e.block(3, 2) // it would set its tail aside
		e.start(3)
		reassign := func(replicas ...node) {
			req := reassignment(replicas...)
			req.AllowReplicationFactorChange = true
			e.request(1, req)
		}
		e.RunFor(2 * time.Second)
		reassign(2)
		e.await("the late replica is removed", func() bool { return e.replica(3).Removed })
		e.configure(topic, "min.insync.replicas", "1")
		reassign(2, 3)
		e.RunFor(time.Second)
		unblock()
		e.never(5*time.Second, "the added replica rejoins", func() bool { return e.inSync(3) })
		e.requireEqual("the added replica's log end", e.replica(3).LogEnd, 2)
		e.require(!e.replica(3).Removed, "the added replica still counts as removed")
	})
}
