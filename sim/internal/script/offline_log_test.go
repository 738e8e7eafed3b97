package script

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/producer"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage"
)

// loseJournalOfLastReplica leaves node 2 as the only eligible replica, with an offline log. Node 3 is intact.
func (e *env) loseJournalOfLastReplica() {
	e.config.Disks.Journal = 1
	e.boot(3, 1)
	e.create(topic, 1, 2, 3)
	e.produce(acksAll, message{})
	e.kill(3)
	e.settle()
	e.kill(2)
	e.Machine(2).JournalUnmounted, e.Machine(2).HoldDiskRepair = true, true
	e.Machine(2).ReleaseHold()
	e.start(3)
	e.RunFor(3 * time.Second)
	e.never(5*time.Second, "an offline log leads", func() bool { return !e.isLeaderless() })
}

func TestOfflineLogLeadsOnceItsJournalReturns(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.loseJournalOfLastReplica()
		e.Machine(2).Heal()
		e.await("the eligible replica leads", func() bool { return e.partition().Leader == 2 })
		e.requireEqual("the epoch of an unclean election", e.partition().UncleanEpoch, 0)
	})
}

func TestUncleanElectionPassesOverAnOfflineLog(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.loseJournalOfLastReplica()
		e.Check.AllowUncleanElection(firstPartition)
		e.retry(producer.UncleanElection(firstPartition, metadata.NoNode))
		e.await("the intact replica leads", func() bool { return e.partition().Leader == 3 })
		e.Machine(2).Heal()
	})
}

// Only under quorum commit do such replicas stay in the ELR.
func TestRestartedReplicaWithoutItsJournalWinsNoUncleanElection(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.Disks.Journal, e.config.MinISR, e.config.Commit = 1, 2, swarm.QuorumByDefault
		e.boot(4, 1, metadata.Config{Name: "unclean.leader.election.enable", Value: "true"}, metadata.Config{Name: metadata.CommitConfig, Value: "quorum"})
		e.Check.AllowUncleanElection(firstPartition)
		e.create(topic, 1, 2, 3, 4)
		e.produce(acksAll, message{})
		e.kill(2, 3, 4)
		e.settle()
		for _, m := range e.Machines[1:3] {
			m.JournalUnmounted, m.HoldDiskRepair = true, true
			m.ReleaseHold()
		}
		e.never(10*time.Second, "an offline log leads", func() bool { return !e.isLeaderless() })
		e.start(4)
		e.await("the intact replica leads", func() bool { return e.partition().Leader == 4 })
		e.Machine(2).Heal()
		e.Machine(3).Heal()
	})
}

func TestUncleanElectionDoesNotOutrunARepair(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.boot(3, 1, metadata.Config{Name: "unclean.leader.election.enable", Value: "true"}, cluster.Setting("log.roll.ms", 100))
		e.create(topic, 1, 2, 3)
		e.produce(acksAll, message{})
		e.kill(3)
		e.settle()
		e.produce(acksAll, message{})
		m := e.Machine(2)
		e.await("the node stops", beginShutdown(m))
		files := m.Disk.Contents()
		names := slices.Sorted(maps.Keys(files))
		oldest := names[slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "logs/") && strings.HasSuffix(name, ".log") })]
		files[oldest] = files[oldest][:len(files[oldest])-10]
		m.ReplaceFiles(0, files)
		e.start(2)
		e.await("the damaged replica leads", func() bool { return e.partition().Leader == 2 })
		e.require(e.replica(2).Corruption != nil, "the log is not offline")
		e.start(3)
		e.RunFor(10 * time.Second)
		e.requireEqual("the follower's log end", e.replica(3).LogEnd, 2)
	})
}

func TestAcceptedLossEndsTheWaitForAJournal(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.loseJournalOfLastReplica()
		e.kill(2)
		disk := simdisk.New().Restore(e.Machine(2).Disk.Contents())
		plan, err := storage.PlanSalvage(disk, storage.DefaultConfig(), nil)
		e.require(err == nil, "planning the salvage: %v", err)
		err = plan.Apply(storage.SalvageOptions{Accept: func(*storage.SalvagedLog) bool { return true }})
		e.require(err == nil, "accepting the loss: %v", err)
		e.Machine(2).ReplaceFiles(0, disk.Contents())
		e.start(2)
		e.await("the replica no longer counts as complete", func() bool { return !slices.Contains(e.partition().ELR, 2) })
		e.Check.AllowUncleanElection(firstPartition)
		e.retry(producer.UncleanElection(firstPartition, 3))
		e.await("the intact replica leads", func() bool { return e.partition().Leader == 3 })
		e.Machine(2).Heal()
	})
}

// Node 4 loses its saved high watermark with its journal. If it kept its uncommitted record, the partition would stay
// below its minimum ISR.
func TestLogThatWasOfflineInAnUnverifiedElectionRejoins(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.Disks.Journal, e.config.MinISR = 1, 2
		e.boot(4, 1)
		e.create(topic, 1, 2, 3, 4)
		e.produce(acksAll, message{})
		unblock := e.block(2, 3)
		e.produce(1, message{})
		e.await("node 4 has the record", func() bool { return e.replica(4).LogEnd == 2 })
		e.kill(1, 2, 3, 4)
		unblock()
		e.Machine(4).JournalUnmounted, e.Machine(4).HoldDiskRepair = true, true
		e.Machine(4).ReleaseHold()
		e.start(1, 3)
		e.RunFor(recoveryWait)
		e.await("the salvaged replica rejoins", func() bool { return e.partition().Leader == 3 && e.inSync(4) })
		e.require(e.partition().UnverifiedEpoch > 0, "the election was verified")
		e.settle()
		e.requireEqual("the next offset", e.produce(acksAll, message{}).BaseOffset, 1)
		e.Machine(4).Heal()
	})
}
