package script

import (
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/sim/internal/client/producer"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/record"
)

// watermarkSavedAfter is when every replica has saved the high watermark of a commit, on a fast disk and network.
const watermarkSavedAfter = 300 * time.Millisecond

func (e *env) powerOff(nodes ...node) {
	for _, n := range nodes {
		e.Machine(n).HeldDown = true
		e.Machine(n).PowerOff()
	}
	e.conns = e.connect() // nothing closes the old ones
}

// reportsDiverged reports whether a node tells health that it keeps records of the topic that the leader lacks.
func (e *env) reportsDiverged(n node) bool {
	if m := e.Machine(n); m.Serving() {
		for _, p := range m.Node.Sample(telemetry.WithPartitions).Partitions {
			if p.TopicID == e.partition().Topic && p.Diverged != "" {
				return true
			}
		}
	}
	return false
}

// returnLateAfterPowerCut cuts the power of both replicas of a partition, and has one return after the other has been
// elected. In every mode the late replica must rejoin if its extra records were never committed. If the leader is an
// old copy, it must report the committed ones.
func returnLateAfterPowerCut(e *env) {
	if e.oneIn(6) {
		returnLateAfterCleanStop(e)
		return
	}
	const leader, follower = 2, 3
	e.config.MinISR, e.config.Commit = pick[int64](e.rng, 1, 2), swarm.QuorumByDefault
	e.config.SessionMillis, e.config.Timing.RecoveryWaitMillis = 1000, 1000
	e.boot(3, 1, metadata.Config{Name: metadata.CommitConfig, Value: pick(e.rng, "isr", "quorum")})
	e.Check.AllowDocumentedLoss(e.IsSilent)
	e.create(topic, 1, leader, follower)
	committed := record.Offset(e.rng.IntN(3))
	for range committed {
		e.produce(acksAll, message{})
	}
	if e.oneIn(2) {
		// The leader's last record reaches no follower.
		unblock := e.block(leader, follower)
		e.produce(1, message{})
		e.powerOff(leader, follower)
		unblock()
		e.electAlone(follower)
		e.start(leader)
		e.await("the late replica sets its tail aside and rejoins", func() bool { return e.inSync(leader) })
		e.settle()
		e.requireEqual("the next offset", e.produce(acksAll, message{}).BaseOffset, committed)
		return
	}

	restored, late := node(leader), node(follower)
	if e.oneIn(2) {
		restored, late = late, restored
	}
	old := e.Machine(restored).Disk.Contents()
	e.produce(acksAll, message{})
	e.RunFor(watermarkSavedAfter)
	e.powerOff(leader, follower)
	e.Machine(restored).ReplaceFiles(0, old)
	e.electAlone(restored)
	e.start(late)
	e.await("the late replica reports the lost record", func() bool { return e.reportsDiverged(late) })
	e.requireEqual("the late replica's log end", e.replica(late).LogEnd, committed+1)
	e.request(1, producer.UncleanElection(firstPartition, late))
	e.settle()
	e.requireEqual("the next offset", e.produce(acksAll, message{}).BaseOffset, committed+1)
}

// electAlone starts one replica of a partition whose replicas are all down, and waits until it leads.
func (e *env) electAlone(n node) {
	e.settle()
	e.start(n)
	e.await("the replica that has returned leads", func() bool { return e.partition().Leader == n })
}

// returnLateAfterCleanStop cuts the power of two replicas with pawl.flush=os, and then stops the third cleanly. The
// partition must wait for that one, also between its registration and its unfencing.
func returnLateAfterCleanStop(e *env) {
	const written, intact = 30, 2
	e.config.MinISR, e.config.Timing.RecoveryWaitMillis = 2, 1000
	e.boot(4, 1, metadata.Config{Name: "pawl.flush", Value: "os"})
	e.Check.AllowUnsyncedAppends(firstPartition)
	e.create(topic, 1, intact, 3, 4)
	for range written {
		e.produce(acksAll, message{})
	}
	e.powerOff(3, 4)
	e.await("the others leave the ISR", func() bool { return len(e.partition().ISR) == 1 })
	e.await("the intact replica stops", beginShutdown(e.Machine(intact)))
	e.start(3, 4)
	hasLeader := func() bool { return !e.isLeaderless() }
	e.never(15*time.Second, "a crashed replica leads", hasLeader)
	e.start(intact)
	e.await("the intact replica registers", func() bool { return len(e.partition().Restarted) > 0 })
	unblock := e.block(intact, 1)
	e.never(3*time.Second, "a crashed replica leads", hasLeader)
	unblock()
	e.settle()
	e.requireEqual("the next offset", e.produce(acksAll, message{}).BaseOffset, written)
}

func (e *env) isLeaderless() bool { return e.partition().Leader == metadata.NoNode }
