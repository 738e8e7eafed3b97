package admin

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pawlbroker/pawl/broker/standalone"
	"github.com/pawlbroker/pawl/broker/wire"
)

// groups is what /metrics says of the groups that a node coordinates. It asks as any
// client does: the node about its groups, and whoever leads them about the logs that they
// read.
type groups struct{ b *standalone.Broker }

const (
	// askTime is how long all answers together may take. What is not there by then is
	// left out.
	askTime = 2 * time.Second
	// askedAtOnce is how many groups a request is about: others use the node, too.
	askedAtOnce = 100
)

// Offsets and lag are called as kafka_exporter calls them, whose names dashboards and
// alerts know.
var (
	groupsDesc = prometheus.NewDesc("pawl_groups",
		"Groups that this node coordinates. Kafka: NumGroups, NumGroupsStable and so on.", []string{"state"}, nil)
	committedDesc = prometheus.NewDesc("kafka_consumergroup_current_offset",
		"Committed offset of a group that this node coordinates.", []string{"consumergroup", "topic", "partition"}, nil)
	lagDesc = prometheus.NewDesc("kafka_consumergroup_lag",
		"Records between the committed offset and the end of the log.", []string{"consumergroup", "topic", "partition"}, nil)
	expiryDesc = prometheus.NewDesc("pawl_consumergroup_expiry_timestamp_seconds",
		"When the first committed offset of a group expires, unless a member joins or commits.", []string{"consumergroup"}, nil)
)

// Describe implements prometheus.Collector.
func (groups) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{groupsDesc, committedDesc, lagDesc, expiryDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (g groups) Collect(ch chan<- prometheus.Metric) {
	if !g.b.Status().Ready {
		return
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(g.b.Addr()), kgo.MaxVersions(kversion.V4_0_0())) // later, topics have no names
	if err != nil {
		return
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), askTime)
	defer cancel()
	node := client.SeedBrokers()[0]
	resp, err := node.Request(ctx, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return
	}
	states := map[string]int{}
	var ids []string
	for _, l := range resp.(*kmsg.ListGroupsResponse).Groups {
		states[l.GroupState]++
		ids = append(ids, l.Group)
	}
	for state, n := range states {
		send(ch, groupsDesc, float64(n), state)
	}
	var offsets []kmsg.OffsetFetchResponseGroup
	for some := range slices.Chunk(ids, askedAtOnce) {
		req := kmsg.NewPtrOffsetFetchRequest()
		for _, id := range some {
			asked := kmsg.NewOffsetFetchRequestGroup()
			asked.Group = id
			req.Groups = append(req.Groups, asked)
		}
		if resp, err := node.Request(ctx, req); err == nil {
			offsets = append(offsets, resp.(*kmsg.OffsetFetchResponse).Groups...)
		}
	}
	collectOffsets(ctx, kadm.NewClient(client), offsets, ch)
}

// send leaves out what has a label that is no text, as a group's id may be.
func send(ch chan<- prometheus.Metric, desc *prometheus.Desc, value float64, labels ...string) {
	if m, err := prometheus.NewConstMetric(desc, prometheus.GaugeValue, value, labels...); err == nil {
		ch <- m
	}
}

func collectOffsets(ctx context.Context, admin *kadm.Client, of []kmsg.OffsetFetchResponseGroup, ch chan<- prometheus.Metric) {
	topics := kadm.TopicsSet{}
	for _, g := range of {
		for _, t := range g.Topics {
			topics.Add(t.Topic)
		}
	}
	var ends kadm.ListedOffsets
	if len(topics) > 0 {
		ends, _ = admin.ListEndOffsets(ctx, topics.Topics()...) // those that could be had
	}
	for _, g := range of {
		if at, ok := wire.GetTag(&g.UnknownTags, wire.TagExpiry); ok {
			send(ch, expiryDesc, float64(at)/1000, g.Group)
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				index := strconv.Itoa(int(p.Partition))
				send(ch, committedDesc, float64(p.Offset), g.Group, t.Topic, index)
				if end, ok := ends.Lookup(t.Topic, p.Partition); ok && end.Err == nil {
					send(ch, lagDesc, float64(max(0, end.Offset-p.Offset)), g.Group, t.Topic, index)
				}
			}
		}
	}
}
