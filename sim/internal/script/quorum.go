package script

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// changeVoters adds or removes a voter. The change must outlast snapshots and a restart of all nodes.
func changeVoters(e *env) {
	e.config.Timing.ElectionMillis = 500
	e.boot(3, pick[int64](e.rng, 2, 3, 3))
	voters := e.Controller().Voters()
	state := e.request(e.anyNode(), kafka.DescribeQuorumRequest()).(*kmsg.DescribeQuorumResponse).Topics[0].Partitions[0]
	member := pick(e.rng, slices.Concat(state.CurrentVoters, state.Observers)...)
	if n := node(member.ReplicaID); slices.Contains(voters, n) {
		removal := &kmsg.RemoveRaftVoterRequest{VoterID: member.ReplicaID, VoterDirectoryID: member.ReplicaDirectoryID}
		if controller := e.Controller().NodeID(); len(voters) == 3 { // first without a majority of the remaining voters
			absent := without(voters, n, controller)[0]
			e.kill(absent)
			e.RunFor(cluster.Millis(2 * e.config.Timing.ElectionMillis))
			e.request(controller, removal, kerr.RequestTimedOut)
			e.start(absent)
			e.settle()
		}
		e.request(e.anyNode(), removal)
		voters = without(voters, n)
	} else {
		e.request(e.anyNode(), &kmsg.AddRaftVoterRequest{
			TimeoutMillis: timeoutMillis, AckWhenCommitted: true, VoterID: member.ReplicaID, VoterDirectoryID: member.ReplicaDirectoryID,
		})
		voters = append(voters, n)
	}
	e.settle()
	for i := range e.rng.IntN(10) {
		e.create(fmt.Sprint(topic, i), 1, 1)
	}
	e.kill(e.NodeIDs()...)
	e.start(e.NodeIDs()...)
	e.settle()
	for _, m := range e.Machines {
		q := m.Node.Quorum()
		e.requireEqual("the voters on "+m.Name, m.Voters(), voters)
		e.require(!slices.ContainsFunc(q.Members(), q.AwaitsPromotion), "%s would promote an observer", m.Name)
	}
}

// killWithDoubtfulTail kills all nodes while only the leader of a topic with quorum commit has its second record.
func killWithDoubtfulTail(e *env, leader node) {
	e.Config.Commit = swarm.QuorumByDefault
	e.create(topic, 1, leader, 1, 2)
	e.configure(topic, metadata.CommitConfig, "quorum")
	e.await("the leader declares", func() bool { return e.partition().Quorum.Active() })
	e.produce(acksAll, message{})
	e.settle()
	e.kill(without(e.NodeIDs(), leader)...)
	e.produce(1, message{})
	e.kill(leader)
	// The disk is full during the first attempt to set that record aside.
	e.FailsAttempt = func(_ *cluster.Machine, work string) *rand.Rand {
		if work != fmt.Sprintf("%T", job.SetAside{}) {
			return nil
		}
		e.FailsAttempt = nil
		return e.rng
	}
}

// awaitAbsentNode restarts all nodes but one. A quorum of three and a partition must wait for that node, both counting
// from the restart.
func awaitAbsentNode(e *env) {
	const (
		wait         = 1500 * time.Millisecond
		electionTime = 6 * time.Second
		absent       = 3
	)
	unlimited, voters := e.oneIn(3), pick[int64](e.rng, 1, 3, 3, 5)
	e.config.MinISR, e.config.SessionMillis, e.config.Timing.RecoveryWaitMillis = 2, 1000, wait.Milliseconds()
	if unlimited {
		e.config.Timing.RecoveryWaitMillis = -1
	}
	var restartedAt clock.Instant
	requireWait := func(what string, done func() bool) {
		if unlimited {
			e.never(wait, what+" despite an unlimited wait", done)
			return
		}
		e.await(what, done)
		took := e.Kernel.Now().Sub(restartedAt)
		e.require(took >= wait && took < wait+electionTime, "%s after %v", what, took)
	}
	e.boot(max(voters, 3), voters)
	if !unlimited && e.oneIn(2) {
		killWithDoubtfulTail(e, absent)
	} else {
		e.create(topic, 1, 2, absent)
		e.produce(acksAll, message{})
		e.kill(e.NodeIDs()...)
	}
	restartedAt = e.Kernel.Now()
	e.start(without(e.NodeIDs(), absent)...)
	if voters == 3 {
		requireWait("a controller is elected", func() bool { return e.Controller() != nil })
	}
	if voters != 3 || !unlimited {
		e.await("the partition has no leader", func() bool { return e.partition().Leader == metadata.NoNode })
		requireWait("the restarted replica is elected", func() bool { return e.partition().Leader != metadata.NoNode })
	}
	e.start(absent)
	e.settle()
	e.requireEqual("the next offset", e.produce(acksAll, message{}).BaseOffset, 1)
}

// restartBesideDeadVoter restarts the two running voters in turn, sometimes from an old copy. Every wait of a script is
// shorter than pawl.recovery.wait.ms.
func restartBesideDeadVoter(e *env) {
	e.bootWithCommit(3, pick(e.rng, "isr", "quorum"))
	e.create(topic, 1, 1, 2, 3)
	restored := e.anyNode()
	old := e.Machine(restored).Disk.Contents()
	e.stop(e.anyNode())
	for offset := range 2 {
		e.RunFor(5 * time.Second) // the voters pledge
		e.requireEqual("the next offset", e.produce(acksAll, message{}).BaseOffset, offset)
		n := e.anyNode()
		e.stop(n)
		if n == restored {
			e.Machine(n).ReplaceFiles(0, old)
		}
		e.RunFor(pick(e.rng, 0, 3*time.Second))
		e.start(n)
		e.settle()
	}
	e.requireEqual("the next offset", e.produce(acksAll, message{}).BaseOffset, 2)
}

// crashAllNodes kills three replicas at once, and starts the only voter and one other. Each has every record, so they
// must not wait for the third.
func crashAllNodes(e *env) {
	e.config.MinISR = 2
	e.boot(3, 1)
	e.create(topic, 1, 1, 2, 3)
	e.produce(acksAll, message{})
	e.kill(1, 2, 3)
	e.start(1)
	e.RunFor(pick(e.rng, 0, 200*time.Millisecond, 5*time.Second))
	e.start(pick[node](e.rng, 2, 3))
	e.settle()
	e.requireEqual("the next offset", e.produce(acksAll, message{}).BaseOffset, 1)
}

// forkHistory restores two of three voters from old copies, and lets them commit other changes than the third has.
func forkHistory(e *env) {
	e.unmodelled = true
	e.config.SessionMillis, e.config.Timing.RecoveryWaitMillis = 1000, 200
	e.boot(3, 3)
	newer := e.Machine(e.anyNode())
	restored := without(e.NodeIDs(), newer.NodeID())
	e.isLost = func(p *metadata.Partition) bool { return p.Replicas[0] == newer.NodeID() }
	var copies []simdisk.Contents
	for _, n := range restored {
		copies = append(copies, e.Machine(n).Disk.Contents())
	}
	if e.oneIn(2) { // both histories then have the next term
		e.restart(e.Controller().NodeID())
	}
	for i := range 3 { // a later entry makes the commit of an earlier one durable
		e.create(fmt.Sprint("newer-", i), 1, newer.NodeID())
	}
	e.kill(restored...)
	unblock := e.block(newer.NodeID(), restored...)
	newer.HeldDown = true
	if e.oneIn(2) {
		newer.Kill()
	}
	for i, n := range restored {
		e.Machine(n).ReplaceFiles(0, copies[i])
	}
	e.start(restored...)
	e.settle()
	for i := range 1 + e.rng.IntN(8) {
		e.create(fmt.Sprint("forked-", i), 1, restored[0])
	}
	unblock()
	newer.ReleaseHold()
	hasAdopted := func() (adopted bool) {
		if newer.Node != nil {
			_, adopted = newer.Node.Image().Topic("forked-0")
		}
		return adopted
	}
	e.await("the newer node finds the fork", func() bool {
		return hasAdopted() || newer.Node != nil && newer.Node.Quorum() != nil && newer.Node.Quorum().Fork() != nil
	})
	e.never(500*time.Millisecond, "the newer node serves, or has the other history", func() bool { return hasAdopted() || newer.Serving() })
}

// recoverOutdatedRetention recovers the quorum from a node that has missed the raise of a topic's retention.
func recoverOutdatedRetention(e *env) {
	const retention = 10 * time.Second
	e.unmodelled = true
	e.boot(3, 3, cluster.Setting("log.retention.check.interval.ms", 500))
	survivor := e.anyNode()
	lost := without(e.NodeIDs(), survivor)
	e.create(topic, 1, survivor)
	e.configure(topic, "retention.ms", fmt.Sprint(retention.Milliseconds()))
	e.request(survivor, kafka.ProduceRequest(firstPartition, e.drawBatch(record.Options{}, e.Clocks.Now()), waitLimit))
	e.stop(survivor)
	e.settle()
	e.configure(topic, "retention.ms", "-1")
	e.kill(lost...)
	for _, n := range lost {
		e.Machine(n).ReplaceAllDisks()
	}
	e.Machine(survivor).RecoverQuorum(e.rng, nil)
	e.start(e.NodeIDs()...)
	e.settle()
	e.RunFor(retention + time.Second)
	earliest := e.request(survivor, kafka.ListOffsetsRequest(firstPartition, kafka.EarliestTimestamp, -1)).(*kmsg.ListOffsetsResponse)
	e.requireEqual("the log start offset", earliest.Topics[0].Partitions[0].Offset, 0)
}
