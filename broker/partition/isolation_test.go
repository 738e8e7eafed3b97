package partition

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestOlderLevelSendsNoReplyToANotice(t *testing.T) {
	for level, want := range map[metadata.FeatureLevel]int{metadata.LevelWitness - 1: 0, metadata.LevelWitness: 1} {
		s := newSingle(t)
		image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
			&metadata.SetFeatureLevel{Level: level}, &metadata.RegisterBroker{Node: 2, Epoch: 1, Fenced: true},
		})
		s.must(err)
		s.table.SetImage(image)
		s.table.isolation.handleNotice(&wire.LeaderCheck{Node: 2}, s.at.Now, &s.out)
		if len(s.out.Checks) != want {
			t.Errorf("at level %d, a fenced broker gets %d replies, want %d", level, len(s.out.Checks), want)
		}
	}
}
