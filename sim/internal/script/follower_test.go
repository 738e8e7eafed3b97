package script

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/record"
)

// Node 3 copies a partition from node 2. After the first batch, its throttle lasts for an hour.
func TestNeitherDeleteRecordsNorCommitsWaitForAThrottle(t *testing.T) {
	v := play(script{"a check", func(e *env) {
		e.config.MinISR = 1
		e.boot(3, 1, cluster.Setting("replica.fetch.max.bytes", 1))
		e.create(topic, 1, 2)
		for range 10 {
			e.produce(acksAll, message{valueBytes: 4000})
		}
		e.configure(allBrokers, "follower.replication.throttled.rate", "1")
		e.configure(topic, "follower.replication.throttled.replicas", "*")
		e.request(1, reassignment(2, 3))
		e.await("the copy begins", func() bool { return e.replica(3).LogEnd > 0 })
		e.block(3, 1) // so node 3 does not learn that it has joined the ISR

		// After the last deletion, the follower has caught up without having received a record.
		for _, start := range []record.Offset{1, 5, 10} {
			e.Check.Deleting(firstPartition, start)
			e.request(2, kafka.DeleteRecordsRequest(firstPartition, start, 200*time.Millisecond))
			r := e.replica(3)
			e.require(r.LogStart == start && r.LogEnd == start, "the follower has [%d, %d)", r.LogStart, r.LogEnd)
		}
		e.await("the follower joins", func() bool { return e.inSync(3) })
		began := e.Kernel.Now()
		for range 3 {
			e.produce(acksAll, message{valueBytes: 4000})
		}
		took := e.Kernel.Now().Sub(began)
		e.require(took < 100*time.Millisecond, "the commits took %v", took)
	}}, 1).Check.First()
	if v != nil {
		t.Errorf("%s: %s", v.Check, v.Text)
	}
}

func TestFollowerFetchesSoonAfterItsLeadersRepair(t *testing.T) {
	v := play(script{"a check", func(e *env) {
		e.config.LargeAppend = 1 // so that appends are synced in their segments, where a bit can flip
		e.boot(3, 1)
		e.create(topic, 1, 2, 1, 3)
		e.settle()
		unblock := e.block(2, 3)
		e.produce(1, message{valueBytes: 100}) // ends the fetch that waits
		e.RunFor(20 * time.Millisecond)
		e.produce(1, message{valueBytes: 100})
		e.await("one follower has the records", func() bool { return e.replica(1).OnDisk == 2 && e.replica(2).OnDisk == 2 })
		leader, view := e.Machine(2), e.replica(2).View
		leader.Corrupted = leader.Disk.FlipBit(view.Files()[0], view.Size()-10, 0)
		e.require(leader.Corrupted, "no bit has flipped")
		e.Check.FileCorrupted(leader.Index, view.Files()[0])
		unblock()
		took := e.await("the follower catches up", func() bool { return e.replica(3).LogEnd == 2 })
		e.require(took < 200*time.Millisecond, "the follower took %v", took)
	}}, 1).Check.First()
	if v != nil {
		t.Errorf("%s: %s", v.Check, v.Text)
	}
}

// No follower fetches the batch, and a consumer whose checksum fails can only ask for it again.
func TestLeaderRepairsABatchThatAConsumerCannotPass(t *testing.T) {
	mustPlay(t, func(e *env) {
		e.config.LargeAppend = 1
		e.boot(3, 1)
		e.create(topic, 1, 2, 1, 3)
		e.settle()
		e.produce(acksAll, message{valueBytes: 100})
		leader, view := e.Machine(2), e.replica(2).View
		file := view.Files()[0]
		intact, _ := leader.Disk.Peek(file)
		intact = slices.Clone(intact)
		fetch := func() {
			e.conns.SendToNode(leader.Index, kafka.FetchRequest(firstPartition, 0, 1<<20), func(kmsg.Response, error) {})
		}
		leader.Corrupted = leader.Disk.FlipBit(file, view.Size()-10, 0)
		e.require(leader.Corrupted, "no bit has flipped")
		e.Check.FileCorrupted(leader.Index, file)
		for range 10 {
			fetch()
			e.RunFor(300 * time.Millisecond)
		}
		repaired, _ := leader.Disk.Peek(e.replica(2).View.Files()[0])
		e.require(slices.Equal(repaired, intact), "the batch is still corrupt")
	})
}
