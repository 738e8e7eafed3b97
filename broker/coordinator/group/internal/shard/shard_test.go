package shard

import (
	"strconv"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestNodeWithDefaultRetentionShortensNoOther(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct{ set, want time.Duration }{{30 * day, 30 * day}, {day, 7 * day}} {
		set, err := metadata.NewBrokerConfig([]metadata.Config{{Name: "offsets.retention.minutes", Value: strconv.Itoa(int(c.set.Minutes()))}})
		if err != nil {
			t.Fatal(err)
		}
		var records []metadata.Record
		for i, static := range []metadata.BrokerConfig{set, {}} {
			n := metadata.NodeID(i + 1)
			records = append(records, &metadata.RegisterBroker{Node: n, Epoch: metadata.BrokerEpoch(n)},
				&metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: metadata.NodeDefaultsConfig(n), Value: static.DataDefaults()})
		}
		image, _, err := metadata.Apply(metadata.Image{}, 1, records)
		if err != nil {
			t.Fatal(err)
		}
		for _, own := range []time.Duration{c.set, -time.Minute} {
			s := &Shard{Config: Config{Retention: own}, Image: image}
			s.readLongestRetention()
			if got := s.Retention(); got != c.want {
				t.Errorf("with %v on one node, the node with %v has a retention of %v, want %v", c.set, own, got, c.want)
			}
			if !s.KeepsOffsets() {
				t.Errorf("with %v on one node, the node with %v expires the offsets of empty groups", c.set, own)
			}
		}
	}
}
