package script

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/producer"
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
