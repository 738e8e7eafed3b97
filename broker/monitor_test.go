package broker_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
)

// problemsAfter lets time pass without running disk jobs, and returns the kinds of the problems then.
func (b *singleNode) problemsAfter(t *testing.T, d time.Duration) (kinds []health.Kind) {
	for end := b.now.Add(d); b.now < end; b.now = b.now.Add(50 * time.Millisecond) {
		b.node.Step(broker.Wake{})
	}
	b.request(9, wire.Request{Body: health.NewRequest()})
	status, err := health.StatusOf(b.replies[len(b.replies)-1].Body.(*kmsg.DescribeLogDirsResponse))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range status.Problems {
		kinds = append(kinds, p.Kind)
	}
	return kinds
}

func TestHungDiskOfASoleNodeIsAProblem(t *testing.T) {
	create := createTopicRequest("other")
	create.Topics[0].ReplicationFactor = 1
	for name, test := range map[string]struct {
		write wire.Request
		want  []health.Kind
	}{
		"partition":    {produceRequest("t", 0, batchOf(1)), []health.Kind{health.DiskStalled, health.RequestsFailing}},
		"metadata log": {wire.Request{Body: create}, []health.Kind{health.DiskStalled}},
	} {
		cfg := broker.DefaultConfig(1, "test")
		cfg.Monitor.Enabled = true
		b := startSingleNode(t, simdisk.New(), cfg)
		b.createTopic(t, "t", 1)
		b.run()
		b.request(1, test.write)
		if got := b.problemsAfter(t, 4*time.Second); len(got) > 0 {
			t.Errorf("%s, after 4 s: %v", name, got)
		}
		if got := b.problemsAfter(t, 8*time.Second); !slices.Equal(got, test.want) {
			t.Errorf("%s, after 12 s: %v, want %v", name, got, test.want)
		}
		var got []health.Kind
		for range 6 {
			b.run()
			got = b.problemsAfter(t, time.Second)
		}
		if len(got) > 0 {
			t.Errorf("%s, after the recovery: %v", name, got)
		}
	}
}

func TestStallOfTheLoopIsNotBlamedOnTheDisk(t *testing.T) {
	cfg := broker.DefaultConfig(1, "test")
	cfg.Monitor.Enabled = true
	b := startSingleNode(t, simdisk.New(), cfg)
	b.createTopic(t, "t", 1)
	b.run()
	b.request(1, produceRequest("t", 0, batchOf(1)))
	b.now = b.now.Add(20 * time.Second)
	if got := b.problemsAfter(t, 100*time.Millisecond); slices.Contains(got, health.DiskStalled) {
		t.Errorf("after a stall of 20 s: %v", got)
	}
	b.run()
	if got := b.node.Sample(0).Disk.Commits.Mean(); got > time.Second {
		t.Errorf("the write took %v", got)
	}
}
