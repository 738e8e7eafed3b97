package monitor

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// nextUsage runs one interval, and returns the usage that node 3 sees after the others have reported.
func (c *testCluster) nextUsage() health.Usage {
	c.now = c.now.Add(5 * time.Second)
	c.tick(c.nodes[1])
	c.tick(c.nodes[2])
	out, _ := c.nodes[3].Tick(c.input(c.nodes[3]))
	return out.Usage
}

func TestUsageIsSummedOverNodes(t *testing.T) {
	c := newCluster(t, 1)
	c.nodes[3].sample.Partitions = []telemetry.Partition{{Topic: "orders", Leader: true, HighWatermark: 500, RetentionBytes: -1, RetentionMillis: -1}}
	c.nodes[1].sample.Groups = []telemetry.Group{{ID: "g", Offsets: []telemetry.GroupOffset{{Topic: "orders", Offset: 100}}}}
	c.nextUsage()
	for _, n := range c.nodes[1:] {
		n.sample.Traffic = telemetry.Traffic{BytesIn: 500, BytesOut: 50, RecordsIn: 1}
		n.sample.Topics = []telemetry.Topic{{Name: "orders", Traffic: n.sample.Traffic}}
	}
	for _, want := range []health.TopicTraffic{{Topic: "orders", BytesIn: 300, BytesOut: 30, RecordsIn: 3}, {Topic: "orders"}} {
		got := c.nextUsage()
		if !slices.Equal(got.Topics, []health.TopicTraffic{want}) || !slices.Equal(got.Lags, []health.GroupLag{{Group: "g", Topic: "orders", Lag: 400}}) {
			t.Errorf("got %+v, want %+v and a lag of 400", got, want)
		}
	}
}

func TestUsageKeepsTheBusiestTopics(t *testing.T) {
	c := newCluster(t, 1)
	c.nextUsage()
	s := &c.nodes[1].sample
	s.Traffic.BytesIn = 1
	for i := range int64(10_000) {
		s.Topics = append(s.Topics, telemetry.Topic{Name: fmt.Sprint("t", i), Traffic: telemetry.Traffic{BytesIn: 5 * i}})
	}
	got, reported := c.nextUsage().Topics, c.nodes[1].localReport.Usage.Topics
	if len(got) != maxUsageEntries || len(reported) != maxUsageEntries || got[0].Topic != "t9999" {
		t.Errorf("%d topics of %d reported, starting with %+v", len(got), len(reported), got[0])
	}
}

func TestLagComparesOffsetsOfTheSameAge(t *testing.T) {
	c := newCluster(t, 1)
	c.nodes[3].sample.Partitions = []telemetry.Partition{{Topic: "orders", Leader: true, HighWatermark: 130}}
	c.nodes[1].sample.Groups = []telemetry.Group{{ID: "g", Offsets: []telemetry.GroupOffset{{Topic: "orders", Offset: 100}}}}
	c.tick(c.nodes[1])
	c.nodes[3].sample.Partitions[0].HighWatermark += 1000
	c.tick(c.nodes[3])
	if got := c.nodes[3].localReport.Values[health.Lag]; got != 30 {
		t.Errorf("the lag is %d, want 30", got)
	}
}
