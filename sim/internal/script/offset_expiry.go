package script

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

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
