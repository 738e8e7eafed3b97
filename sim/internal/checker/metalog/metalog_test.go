package metalog

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
)

func TestWrongMetadataViolatesItsCheck(t *testing.T) {
	image := func(rack string) metadata.Image {
		m, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{&metadata.RegisterBroker{Node: 1, Epoch: 1, Rack: rack}})
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	for want, run := range map[string]func(*Checker){
		"":                        func(c *Checker) { c.CheckImage(1, image("a")); c.Leading(1, 2) },
		"nodes agree on metadata": func(c *Checker) { c.CheckImage(1, image("b")) },
		"one controller per term": func(c *Checker) { c.Leading(1, 1) },
		"leaders are in sync":     func(c *Checker) { c.CheckPartition(history.Partition{}, nil, &metadata.Partition{Leader: 1}) },
	} {
		got := ""
		c := New(2, Host{Violate: func(check, _ string, _ ...any) { got = check }})
		c.CheckImage(0, image("a"))
		c.Leading(0, 1)
		if run(c); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
