package demotion

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
)

type nodes = []metadata.NodeID

var topic = metadata.TopicID{1}

func apply(t *testing.T, m metadata.Image, records ...metadata.Record) metadata.Image {
	t.Helper()
	next, _, err := metadata.Apply(m, m.Offset()+1, records)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// newImage has four brokers, and a partition for each ISR, which its first member leads.
func newImage(t *testing.T, isrs ...nodes) metadata.Image {
	all := nodes{1, 2, 3, 4}
	m := apply(t, metadata.Image{}, &metadata.AddTopic{ID: topic, Name: "t", Configs: []metadata.Config{{Name: "min.insync.replicas", Value: "3"}}})
	for _, n := range all {
		m = apply(t, m, &metadata.RegisterBroker{Node: n, Epoch: metadata.BrokerEpoch(n)})
	}
	for i, isr := range isrs {
		m = apply(t, m, &metadata.Partition{Topic: topic, Index: int32(i), Replicas: all, ISR: isr, Leader: isr[0]})
	}
	return m
}

func leaders(m metadata.Image) (ids nodes) {
	for p := range m.Partitions(topic) {
		ids = append(ids, p.Leader)
	}
	return ids
}

func TestChoice(t *testing.T) {
	const none = metadata.NoNode
	healthy := newImage(t)
	demoted := apply(t, healthy, metadata.DemotionRecord(2))
	down := apply(t, demoted, &metadata.BrokerChange{Node: 2, Epoch: 2, Fenced: true})
	for name, c := range map[string]struct {
		image   metadata.Image
		reports Reports
		want    metadata.NodeID
	}{
		"degraded":            {healthy, Reports{2: true}, 2},
		"majority degraded":   {healthy, Reports{1: true, 2: true, 3: true}, none},
		"one at a time":       {demoted, Reports{1: true, 2: true}, 2},
		"controller failover": {demoted, nil, 2},
		"recovered":           {demoted, Reports{2: false}, none},
		"restarting":          {down, Reports{2: false}, 2},
		"down and replaced":   {down, Reports{2: true, 3: true}, 3},
		"unregistered":        {apply(t, down, &metadata.UnregisterBroker{Node: 2}), Reports{2: true}, none},
	} {
		if got := apply(t, c.image, Round(c.image, c.reports, true, 1)...).Demoted(); got != c.want {
			t.Errorf("%s: demoted %d, want %d", name, got, c.want)
		}
		if got := apply(t, c.image, Round(c.image, c.reports, false, 1)...).Demoted(); got != none {
			t.Errorf("%s: demoted %d while disabled", name, got)
		}
	}
}

func TestMovesAreLimitedAndSpread(t *testing.T) {
	full := nodes{1, 2, 3, 4}
	m := newImage(t, nodes{1, 3}, full, full, full)
	for round, want := range []nodes{{1, 1, 1, 1}, {1, 3, 4, 1}, {1, 3, 4, 3}, {1, 3, 4, 3}} {
		if m = apply(t, m, Round(m, Reports{1: true, 2: true}, true, 2)...); !slices.Equal(leaders(m), want) {
			t.Fatalf("round %d: leaders %v, want %v", round, leaders(m), want)
		}
	}
}

func TestElectionsAvoidTheDemotedBroker(t *testing.T) {
	c := controller.New(controller.DefaultConfig())
	m := apply(t, newImage(t, nodes{2, 1, 3}, nodes{2, 1}), metadata.DemotionRecord(1))
	if res, _ := c.ElectPreferredLeaders(m); len(res.Records) > 0 {
		t.Errorf("rebalancing returns leadership: %v", res.Records)
	}
	if got := leaders(apply(t, m, c.Fence(m, nodes{2}).Records...)); !slices.Equal(got, nodes{3, 1}) {
		t.Errorf("leaders after a failover: %v", got)
	}
	if res, _ := c.ElectPreferredLeaders(apply(t, m, metadata.DemotionRecord(metadata.NoNode))); len(res.Records) != 2 {
		t.Errorf("rebalancing after the demotion: %v", res.Records)
	}
}
