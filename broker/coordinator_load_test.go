package broker_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/coordinator/group"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// commit commits an offset for every partition of "t" in each group.
func (h *coordinatorHost) commit(offset int64, groups ...string) {
	topic := kmsg.OffsetCommitRequestTopic{Topic: "t"}
	for p := range int32(100) {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: offset})
	}
	var responses []func() wire.Body
	for _, g := range groups {
		req := &kmsg.OffsetCommitRequest{Version: 8, Group: g, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}}
		responses = append(responses, h.send(wire.Request{Body: req}))
	}
	for _, wait := range responses {
		if code := wait().(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
			h.tb.Fatalf("OffsetCommit: error %d", code)
		}
	}
}

func (h *coordinatorHost) wantOffset(group string, want int64) {
	h.tb.Helper()
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	if resp := h.call(req).(*kmsg.OffsetFetchResponse); resp.ErrorCode != 0 || resp.Topics[0].Partitions[0].Offset != want {
		h.tb.Fatalf("group %s: got %+v, want offset %d", group, resp, want)
	}
}

func (h *coordinatorHost) loadedBytes() (n int64) {
	for _, l := range h.loads {
		n += l.Region.Len
	}
	return n
}

// newDeletedGroupHost returns a node whose log of offsets is due for compaction. It begins
// with the offsets of group "deleted" and ends with their tombstones and one more commit, which lets them expire.
func newDeletedGroupHost(t *testing.T, loadBytes int) *coordinatorHost {
	h := newCoordinatorHost(t, simdisk.New(), "log.cleaner.delete.retention.ms=1000", fmt.Sprint("offsets.load.buffer.size=", loadBytes))
	h.commit(7, "deleted", "idle")
	for offset := range int64(60) {
		h.commit(offset, "busy")
	}
	h.call(&kmsg.DeleteGroupsRequest{Groups: []string{"deleted"}})
	h.commit(59, "busy")
	return h
}

func TestCoordinatorLoadsAcrossGapBatches(t *testing.T) {
	for _, loadBytes := range []int{1, 1 << 20} { // 1: some reads return nothing but a gap
		h := newDeletedGroupHost(t, loadBytes)
		h.restart()
		before := h.loadedBytes()
		h.advance(time.Minute)
		h.restart()
		if after := h.loadedBytes(); after > before/25 {
			t.Errorf("loaded %d bytes before compaction and %d after it", before, after)
		}
		h.wantOffset("deleted", -1)
		h.wantOffset("idle", 7)
		h.wantOffset("busy", 59)
	}
}

func TestCoordinatorRestartsLoadThatMissedTombstones(t *testing.T) {
	h := newDeletedGroupHost(t, 1)
	h.pauseLoads = true // after reading the offsets of the deleted group
	h.restart()
	h.advance(time.Minute)
	h.resumeLoads()
	h.wantOffset("deleted", -1)
	h.wantOffset("idle", 7)
	if h.loads[1].From != 0 {
		t.Errorf("the load continued at offset %d, want it restarted", h.loads[1].From)
	}
}

func TestNoShardBecomesActiveWhileTheStoreCloses(t *testing.T) {
	h := newCoordinatorHost(t, simdisk.New())
	h.commit(7, "g")
	h.pauseLoads = true
	h.restart()
	h.node.Step(broker.Shutdown{})
	isClose := func(j job.Job) bool { _, ok := j.(job.Close); return ok }
	if !slices.ContainsFunc(slices.Concat(h.jobs[:]...), isClose) {
		t.Fatal("the store is not closing")
	}
	h.node.Step(broker.JobDone{Result: h.paused[0]})
	h.node.GroupShards(func(log storage.LogID, _ record.LeaderEpoch, _ *group.Shard) { t.Errorf("%v is active", log) })
}

func TestOffsetRetentionSurvivesLoads(t *testing.T) {
	h := newCoordinatorHost(t, simdisk.New(), "offsets.retention.minutes=1", "offsets.retention.check.interval.ms=1000")
	h.commit(7, "g")
	h.advance(40 * time.Second)
	join := kmsg.NewConsumerGroupHeartbeatRequest()
	join.Version, join.Group, join.MemberID = 1, "g", "m"
	leave := join
	join.RebalanceTimeoutMillis, join.SubscribedTopicNames, join.Topics = 1000, []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	leave.MemberEpoch = -1
	h.call(&join)
	h.call(&leave)
	h.advance(40 * time.Second)
	h.restart()
	h.wantOffset("g", 7)
	h.advance(40 * time.Second)
	h.wantOffset("g", -1)
}

// BenchmarkCoordinatorLoad measures how load time grows with history, on real files with
// the default cleaner settings. 100 groups commit 100 partitions every 5 seconds, for 30
// and for 300 rounds. Load time depends on how long ago the cleaner ran, so each figure is
// the mean of restarts at every phase of its cycle. The target is a ratio of at most 1.5.
func BenchmarkCoordinatorLoad(b *testing.B) {
	groups := make([]string, 100)
	for i := range groups {
		groups[i] = fmt.Sprint("group-", i)
	}
	const restarts = 6
	measure := func(rounds int) (total time.Duration, bytes int64) {
		h, offset := newCoordinatorHost(b, vfs.OS(b.TempDir())), int64(0)
		defer h.stop()
		run := func(rounds int) {
			for range rounds {
				offset++
				h.commit(offset, groups...)
				h.advance(5 * time.Second)
			}
		}
		run(rounds - 24) // the loop below runs 24 more
		for i := range restarts {
			run(3 + i%3)
			h.restart()
			h.wantOffset(groups[0], offset)
			total, bytes = total+h.loadTime, bytes+h.loadedBytes()
		}
		return total, bytes
	}
	for b.Loop() {
		short, shortBytes := measure(30)
		long, longBytes := measure(300)
		b.ReportMetric(short.Seconds()*1000/restarts, "cpu-ms/load-1x")
		b.ReportMetric(long.Seconds()*1000/restarts, "cpu-ms/load-10x")
		b.ReportMetric(float64(long)/float64(short), "time-ratio")
		b.ReportMetric(float64(longBytes)/float64(shortBytes), "bytes-ratio")
	}
}
