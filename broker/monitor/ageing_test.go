package monitor

import (
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

func TestWrongClockIsReported(t *testing.T) {
	c := newCluster(t, 1)
	c.nodes[1].sample.ClockSkewMillis = -60_000
	c.expect(10 * time.Minute)
	c.nodes[1].sample.ClockSkewMillis = -2 * 3600_000
	c.expect(6*time.Minute, "clock-skew/node 1 firing")
	if got, want := c.problem(health.ClockSkew).Text, "the node's clock is 2h0m0s behind the cluster time"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	c.nodes[1].sample.ClockSkewMillis = 400 * 365 * 24 * 3600_000 // beyond time.Duration
	c.expect(time.Minute)
	if got, want := c.problem(health.ClockSkew).Text, "the node's clock is 146000 days ahead of the cluster time"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestManyProducerIDsNameTheirTopic(t *testing.T) {
	c := newCluster(t, 1)
	sample := &c.nodes[1].sample
	sample.Replicas.ProducerIDs = 500_000
	sample.Topics = []telemetry.Topic{{Name: "audit", ProducerIDs: 1}, {Name: "orders", ProducerIDs: 499_999}}
	c.expect(10 * time.Minute)
	sample.Replicas.ProducerIDs++
	c.expect(6*time.Minute, "many-producer-ids/node 1 firing")
	if got := c.problem(health.ManyProducerIDs).Topic; got != "orders" {
		t.Errorf("the problem names topic %q", got)
	}
}

func TestOnlyStrayLogsOfUnknownTopicsAreOfferedForPurging(t *testing.T) {
	c := newCluster(t, 1)
	for topic, want := range map[metadata.TopicID]bool{ordersID: false, {1}: true} {
		v := &view{Sample: telemetry.Sample{Node: 2, Image: c.image, StrayLogs: []telemetry.StrayLog{{Topic: topic}}}}
		p := strayLogs(v)[0]
		if strings.Contains(p.NextStep, "pawl cluster dirs purge --node 2") != want {
			t.Errorf("%s: the next step is %q", p.Text, p.NextStep)
		}
	}
}
