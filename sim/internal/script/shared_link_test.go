package script

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// In these tests node 3 follows node 2 over a link of 100 Mbit/s. The first partition is quiet, and the others are busy.
const (
	linkTimePerKB      = 80 * time.Microsecond
	linkBytesPerSecond = 12_500_000
	largeBatchBytes    = 1_000_000
	smallBatchBytes    = 16_000
)

type sharedLink struct {
	*env
	busyPartitions int32
	stopped        bool // the producers of load send no more
}

func onSharedLink(t *testing.T, roundTrip time.Duration, busyPartitions int32, body func(*sharedLink)) {
	v := play(script{"a check", func(e *env) {
		e.config.MinISR, e.config.SegmentBytes, e.config.LargeAppend = 1, 4<<20, 1
		e.boot(3, 1, cluster.Setting("log.retention.check.interval.ms", 200))
		e.CleanupTopics[topic] = true
		e.create(topic, 1+busyPartitions, 2, 3)
		l := &sharedLink{env: e, busyPartitions: busyPartitions}
		l.setRoundTrip(roundTrip)
		e.Net.LimitBandwidth(e.Machine(2).Host(), e.Machine(3).Host(), linkTimePerKB)
		e.RunFor(time.Second)
		body(l)
	}}, 1).Check.First()
	if v != nil {
		t.Errorf("%s: %s", v.Check, v.Text)
	}
}

func (l *sharedLink) setRoundTrip(d time.Duration) {
	l.Net.SetRoundTrip(l.Machine(2).Host(), l.Machine(3).Host(), d)
}

func (l *sharedLink) batchRequest(partition int32, valueBytes int) *kmsg.ProduceRequest {
	batch := record.NewBuilder().Append(l.Clocks.Now(), nil, make([]byte, valueBytes)).Build(record.Options{})
	return kafka.ProduceRequest(history.Partition{Topic: topic, Index: partition}, batch, waitLimit)
}

// load starts producers, each of which has one batch in flight.
func (l *sharedLink) load(producers, batchBytes int) {
	for i := range int32(producers) {
		conns := l.connect()
		var send func()
		send = func() {
			conns.SendToNode(l.Machine(2).Index, l.batchRequest(1+i%l.busyPartitions, batchBytes), func(resp kmsg.Response, err error) {
				if err == nil && len(kafka.ErrorCodes(resp)) == 0 && !l.stopped {
					send()
				}
			})
		}
		send()
	}
}

// backlog writes to the busy partitions while the follower is down, and restarts it.
func (l *sharedLink) backlog(batches, batchBytes int) {
	l.kill(3)
	l.settle()
	for i := range int32(batches) {
		l.request(2, l.batchRequest(1+i%l.busyPartitions, batchBytes))
	}
	l.start(3)
	l.await("the quiet partition is in sync", func() bool { return l.inSync(3) })
}

// observe writes to the quiet partition for a time. It returns the longest write, and how much of the link's bandwidth
// the follower has appended.
func (l *sharedLink) observe(d time.Duration) (longest time.Duration, usedPercent int64) {
	start, before := l.Kernel.Now(), l.Machine(3).Node.Table().Stats.ReplicatedBytes
	var latencies []time.Duration
	for l.Kernel.Now().Sub(start) < d {
		l.RunFor(time.Duration(l.rng.IntN(50)) * time.Millisecond)
		began := l.Kernel.Now()
		l.produce(acksAll, message{valueBytes: 100})
		latencies = append(latencies, l.Kernel.Now().Sub(began))
	}
	l.require(l.inSync(3), "the follower has left the ISR")
	bytes := l.Machine(3).Node.Table().Stats.ReplicatedBytes - before
	return slices.Max(latencies), 100 * bytes * 1000 / l.Kernel.Now().Sub(start).Milliseconds() / linkBytesPerSecond
}

func (l *sharedLink) requireShared(t *testing.T, d, limit time.Duration, wantPercent int64) {
	longest, usedPercent := l.observe(d)
	t.Logf("a quiet write takes up to %v, and %d%% of the link is used", longest, usedPercent)
	l.require(longest <= limit, "a quiet write took %v, want at most %v", longest, limit)
	l.require(usedPercent >= wantPercent, "%d%% of the link is used, want %d%%", usedPercent, wantPercent)
}

func TestQuietPartitionBesideBulkProducers(t *testing.T) {
	for _, test := range []struct {
		roundTrip             time.Duration
		partitions            int32
		producers, batchBytes int
		limit                 time.Duration
	}{
		{0, 1, 16, largeBatchBytes, 100 * time.Millisecond},
		{0, 1, 3, largeBatchBytes, 100 * time.Millisecond}, // less than the largest window
		{0, 8, 16, largeBatchBytes, 100 * time.Millisecond},
		{0, 1, 200, smallBatchBytes, 50 * time.Millisecond},
		{20 * time.Millisecond, 1, 16, largeBatchBytes, 200 * time.Millisecond},
		{70 * time.Millisecond, 1, 200, smallBatchBytes, 250 * time.Millisecond},
	} {
		t.Run(fmt.Sprint(test.roundTrip, test.partitions, test.producers), func(t *testing.T) {
			onSharedLink(t, test.roundTrip, test.partitions, func(l *sharedLink) {
				l.load(test.producers, test.batchBytes)
				l.RunFor(3 * time.Second)
				l.requireShared(t, 2*time.Second, test.limit, 90)
			})
		})
	}
}

func TestQuietPartitionBesideACatchUp(t *testing.T) {
	onSharedLink(t, 0, 8, func(l *sharedLink) {
		l.backlog(400, 200_000)
		l.RunFor(2 * time.Second)
		l.requireShared(t, 2*time.Second, 100*time.Millisecond, 90)
	})
}

func TestQuietPartitionBesideSlowReads(t *testing.T) {
	onSharedLink(t, 0, 1, func(l *sharedLink) {
		l.Machine(2).ExtraReadLatency = 200 * time.Millisecond
		l.backlog(2000, smallBatchBytes)
		l.requireShared(t, 2*time.Second, 100*time.Millisecond, 20)
	})
}

func TestWindowFollowsALongerRoundTrip(t *testing.T) {
	onSharedLink(t, 0, 1, func(l *sharedLink) {
		l.load(16, largeBatchBytes)
		l.RunFor(2 * time.Second)
		l.setRoundTrip(70 * time.Millisecond)
		l.RunFor(11 * time.Second)
		l.requireShared(t, 2*time.Second, 400*time.Millisecond, 90)
	})
}

// To the follower, the queue of another flow is a delay that no window shortens.
func TestWindowDoesNotYieldToTheQueueOfAnotherFlow(t *testing.T) {
	onSharedLink(t, 0, 1, func(l *sharedLink) {
		l.load(64, 100_000)
		l.RunFor(2 * time.Second)
		l.setRoundTrip(100 * time.Millisecond)
		l.RunFor(1500 * time.Millisecond)
		l.requireShared(t, 2*time.Second, 500*time.Millisecond, 80)
	})
}

func TestWindowFollowsAWiderLink(t *testing.T) {
	onSharedLink(t, 70*time.Millisecond, 1, func(l *sharedLink) {
		l.load(16, largeBatchBytes)
		l.RunFor(3 * time.Second)
		l.Net.LimitBandwidth(l.Machine(2).Host(), l.Machine(3).Host(), -linkTimePerKB*7/8)
		l.RunFor(time.Second)
		l.requireShared(t, time.Second, 250*time.Millisecond, 700)
	})
}

func TestNewLogStartSendsNothingAgain(t *testing.T) {
	onSharedLink(t, 20*time.Millisecond, 1, func(l *sharedLink) {
		l.configure(topic, "segment.bytes", "1048576")
		l.configure(topic, "retention.bytes", "1048576")
		l.load(64, 100_000)
		l.RunFor(3 * time.Second)
		l.stopped = true
		l.RunFor(3 * time.Second)
		leader, follower := l.Machine(2).Node.Table(), l.Machine(3).Node.Table()
		busy, _ := follower.Summary(storage.LogID{Topic: l.partition().Topic, Partition: 1})
		l.require(busy.LogStart > 0, "the follower has deleted nothing")
		l.requireEqual("the bytes sent", leader.Stats.ReplicatedBytesOut, leader.Stats.BytesIn)
	})
}
