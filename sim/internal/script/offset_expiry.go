package script

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// expireOffsets checks from when the retention of an offset counts (KIP-211): from its last commit if no member subscribes
// to its topic, and otherwise from when the group became empty.
func expireOffsets(e *env) {
	const longSession = 600_000
	e.bootForClients(1, cluster.Setting("offsets.retention.minutes", 1), cluster.Setting("offsets.retention.check.interval.ms", 2000),
		cluster.Setting("log.cleaner.backoff.ms", 10_000), cluster.Setting("log.cleaner.max.compaction.lag.ms", 1000))
	unsubscribed := history.Partition{Topic: topic + "-0"}
	e.create(unsubscribed.Topic, 1, 1)
	e.request(1, kafka.OffsetCommitRequest(group, firstPartition, 1, ""))
	e.request(1, kafka.OffsetCommitRequest(group, unsubscribed, 1, ""))
	m := classicMember{membership: membership{instance: new("instance")}, protocols: []string{"range"}}
	join := m.join()
	join.SessionTimeoutMillis = longSession
	r := e.request(1, join).(*kmsg.JoinGroupResponse)
	m.id, m.epoch = r.MemberID, r.Generation
	sync := m.sync()
	sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.id, MemberAssignment: assignmentOfAll(nil)}}
	e.request(1, sync)

	// after lets more than half of the retention pass.
	after := func(want ...int64) {
		if e.oneIn(2) {
			e.restart(1)
		}
		e.RunFor(35 * time.Second)
		e.requireEqual("the offsets", []int64{e.committedOffset(firstPartition), e.committedOffset(unsubscribed)}, want)
	}
	after(1, 1)
	after(1, -1)
	e.request(1, m.leave())
	after(1, -1)
	if e.oneIn(2) {
		after(-1, -1)
		e.RunFor(35 * time.Second) // compaction removes the offsets and their tombstones
		e.restart(1)
		e.awaitCoordinators()
	} else {
		e.request(1, kafka.OffsetCommitRequest(group, firstPartition, 1, ""))
		after(1, -1)
	}
}

// keepOffsets checks the default retention. A group without members keeps its offsets. After a week monitoring ignores
// it, and it expires only if too many such groups are newer.
func keepOffsets(e *env) {
	const day, checkMillis = 24 * time.Hour, 2000
	limit := pick(e.rng, 1, 2, 3)
	e.bootForClients(1, cluster.Setting("offsets.retention.check.interval.ms", checkMillis), cluster.Setting("pawl.offsets.max.abandoned.groups", int64(limit)))
	var ids []string
	var ages []time.Duration // in descending order
	for _, number := range e.rng.Perm(5) {
		ids, ages = append(ids, fmt.Sprint("group-", number)), append(ages, 0)
		e.request(1, kafka.OffsetCommitRequest(ids[len(ids)-1], firstPartition, 1, ""))
		step := pick(e.rng, 2*day, 4*day, 30*day)
		e.stop(1)
		e.Clocks.Step(e.Machines[0], step.Milliseconds())
		e.start(1)
		e.settle()
		e.awaitCoordinators()
		e.RunFor(cluster.ClockSettleTime + 2*cluster.Millis(checkMillis))

		abandoned := 0
		for i := range ages {
			if ages[i] += step; ages[i] > 7*day {
				abandoned++
			}
		}
		for i, id := range ids {
			offset, _, _, _ := kafka.DecodeOffsetFetch(e.request(1, kafka.OffsetFetchRequest(id, firstPartition)).(*kmsg.OffsetFetchResponse))
			e.requireEqual(fmt.Sprintf("an offset of age %v is kept", ages[i]), offset == 1, i >= abandoned-limit)
		}
		e.requireEqual("the monitored groups", e.Machines[0].Node.Sample(telemetry.WithGroups).GroupCounts.WithoutMembers, len(ids)-abandoned)
	}
}
