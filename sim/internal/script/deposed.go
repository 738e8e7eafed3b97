package script

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

// alternateLeaders elects two replicas in turn while they cannot reach each other, so that their logs diverge over
// several epochs. Requests and moves between disks stay pending across the elections.
func alternateLeaders(e *env) {
	e.config.Disks.More = pick[int64](e.rng, 0, 1, 1)
	e.config.IndexIntervalBytes = pick[int64](e.rng, 100, 200, 4096)
	e.boot(3, 1, cluster.Setting("replica.alter.log.dirs.io.max.bytes.per.second", 20_000))
	leader, follower := node(2), node(3)
	e.create(topic, 1, leader, follower)
	for range 8 {
		checks := []func(){e.startProduce(leader)}
		// The link fails before the batch commits, or before the follower learns of that.
		e.RunUntil(kernel.Between(e.rng, 0, 3*time.Millisecond), func() bool { return e.replica(leader).HighWatermark == e.replica(leader).LogEnd })
		e.RunFor(kernel.Between(e.rng, 0, time.Millisecond))
		unblock := e.block(leader, follower)
		for range 1 + e.rng.IntN(3) {
			for range e.rng.IntN(3) {
				checks = append(checks, e.startProduce(leader))
			}
			e.moveBetweenDisks(leader)
			committed := e.replica(leader).HighWatermark
			leader, follower = follower, leader
			e.request(1, reassignment(leader, follower))
			e.request(1, election(kafka.Preferred))
			e.await("the replicas swap roles", func() bool { return e.replica(leader).Leads && !e.replica(follower).Leads })
			checks = append(checks, e.startListOffsets(leader, committed))
		}
		for range e.rng.IntN(3) {
			e.produce(1, message{})
		}
		unblock()
		e.produce(acksAll, message{})
		for _, check := range checks {
			check()
		}
	}
}

// startProduce returns once the leader has appended a batch. If that is acknowledged later, it must be in the log.
func (e *env) startProduce(leader node) (check func()) {
	value, offset := fmt.Append(nil, e.rng.Uint64()), e.replica(leader).LogEnd
	batch := record.NewBuilder().Append(e.Clocks.Now()-record.Timestamp(e.rng.IntN(60_000)), nil, value).Build(record.Options{})
	response := e.send(e.connect(), leader, kafka.ProduceRequest(firstPartition, batch, 200*time.Millisecond))
	e.await("the leader appends", func() bool { return e.replica(leader).LogEnd > offset })
	if e.oneIn(16) {
		response() // times out if the link is down
	}
	return func() {
		if codes := kafka.ErrorCodes(response()); len(codes) > 0 {
			e.require(codes[0] == kerr.NotLeaderForPartition.Code || codes[0] == kerr.RequestTimedOut.Code, "an appended batch got error %d", codes[0])
			return
		}
		stored := e.request(e.partition().Leader, kafka.FetchRequest(firstPartition, offset, 1)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		e.require(bytes.Contains(stored.RecordBatches, value), "offset %d has another batch than the acknowledged one", offset)
	}
}

// startListOffsets asks a new leader for the latest offset, which must cover what its predecessor has committed.
func (e *env) startListOffsets(leader node, committed record.Offset) (check func()) {
	response := e.send(e.connect(), leader, kafka.ListOffsetsRequest(firstPartition, kafka.LatestTimestamp, -1))
	return func() {
		got := response().(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		e.require(got.ErrorCode != 0 || got.Offset >= int64(committed), "the latest offset fell from %d to %d", committed, got.Offset)
	}
}

// moveBetweenDisks asks a node to move its replica to any of its disks.
func (e *env) moveBetweenDisks(n node) {
	dirs := e.request(n, &kmsg.DescribeLogDirsRequest{}).(*kmsg.DescribeLogDirsResponse).Dirs
	e.send(e.conns, n, &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir: pick(e.rng, dirs...).Dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic, Partitions: []int32{0}}},
	}}})()
}

// replaceController cuts off a controller whose clock is so slow that it still leads when its successor creates a topic.
func replaceController(e *env) {
	e.config.Timing.ElectionMillis, e.config.Timing.LeaseMillis = 500, -1 // without leases, clocks have no bound
	e.boot(3, 3)
	old := e.Controller()
	others := without(e.NodeIDs(), old.NodeID())
	old.SetDrift(-900_000)
	unblock := e.block(old.NodeID(), others...)
	e.await("another controller is elected", func() bool {
		return slices.ContainsFunc(others, func(n node) bool { return e.Machine(n).Node.Quorum().Leading() })
	})
	creation := kmsg.CreateTopicsRequest{
		TimeoutMillis: timeoutMillis, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}},
	}
	e.request(others[0], new(creation))
	creation.ValidateOnly = !e.oneIn(4)
	response := e.send(e.conns, old.NodeID(), &creation)
	e.RunFor(commitTime)
	unblock()
	old.SetDrift(0)
	e.require(len(kafka.ErrorCodes(response())) > 0, "the former controller accepts the name of an existing topic")
}
