package script

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/record"
)

// The clock steps back between a tombstone's commit and its first compaction, and then returns.
func TestAClockThatIsBehindShortensOnlyTheRetentionOfAnUndatedTombstoneAfterARestart(t *testing.T) {
	for _, c := range []struct{ restarts, undated bool }{{false, true}, {true, false}, {true, true}} {
		v := play(script{"a check", func(e *env) {
			e.boot(1, 1, cluster.Setting("log.cleaner.backoff.ms", 50))
			e.CleanupTopics[topic] = true
			e.create(topic, 1, 1)
			e.configure(topic, "delete.retention.ms", "60000")
			e.configure(topic, "segment.bytes", "1024")
			producedAt := e.Clocks.Now()
			timestamp := producedAt
			if c.undated {
				timestamp = 1
			}
			tombstone := record.NewBuilder().Append(timestamp, []byte("deleted"), nil).Build(record.Options{})
			e.request(1, kafka.ProduceRequest(firstPartition, tombstone, time.Second))
			e.produce(acksAll, message{valueBytes: 1024})
			e.produce(acksAll, message{valueBytes: 1024})
			e.Clocks.Step(e.Machine(1), -time.Hour.Milliseconds())
			if c.restarts {
				e.restart(1)
			}
			e.configure(topic, "cleanup.policy", "compact")
			e.await("the log is compacted", func() bool { return e.replica(1).View.Compaction().Clean > 0 })
			e.Clocks.Step(e.Machine(1), time.Hour.Milliseconds())

			isExcused := c.restarts && c.undated
			for s := range e.replica(1).View.Segments() {
				isEarly := s.DeleteHorizon < producedAt+60_000
				e.require(s.Base > 0 || isEarly == isExcused, "the tombstone expires after %d ms", s.DeleteHorizon-producedAt)
			}
			model := e.Check.Model(firstPartition)
			model.Unobserved = true // so the delete horizon, which the node has chosen, is not what fails
			_, failure := model.Verify(record.Gap(0, 1, 0))
			rejected := failure != nil && failure.Check == cleanup.CheckTombstone
			e.require(rejected != isExcused, "the removal of the tombstone gives %v", failure)
		}}, 1).Check.First()
		if v != nil {
			t.Errorf("%+v: %s: %s", c, v.Check, v.Text)
		}
	}
}

// The tombstone's timestamp is no help, and the process has never seen the true time when it dates the tombstone.
func TestATombstoneOutlastsTheCorrectionOfAClockThatWasBehindAtTheStart(t *testing.T) {
	const retention = 5 * time.Second
	v := play(script{"a check", func(e *env) {
		e.boot(2, 1, cluster.Setting("log.cleaner.backoff.ms", 50))
		e.CleanupTopics[topic] = true
		e.create(topic, 1, 1)
		e.configure(topic, "delete.retention.ms", "5000")
		e.configure(topic, "segment.bytes", "1024")
		e.request(1, kafka.ProduceRequest(firstPartition, record.NewBuilder().Append(1, []byte("deleted"), nil).Build(record.Options{}), time.Second))
		e.produce(acksAll, message{valueBytes: 1024})
		e.produce(acksAll, message{valueBytes: 1024})
		stepClocks := func(d time.Duration) {
			for _, m := range e.Machines {
				e.Clocks.Step(m, d.Milliseconds())
			}
		}
		e.kill(1, 2)
		stepClocks(-time.Hour)
		e.start(1, 2)
		e.settle()
		e.configure(topic, "cleanup.policy", "compact")
		e.await("the log is compacted", func() bool { return e.replica(1).View.Compaction().Clean > 0 })
		stepClocks(time.Hour)

		isPurged := func() bool { return e.replica(1).View.Compaction().Purged > 0 }
		e.never(retention/2, "the tombstone expires", isPurged)
		e.restart(1) // the new horizon is on disk
		e.require(!isPurged(), "the tombstone expires after a restart")
		e.await("the tombstone expires", isPurged)
	}}, 1).Check.First()
	if v != nil {
		t.Errorf("%s: %s", v.Check, v.Text)
	}
}
