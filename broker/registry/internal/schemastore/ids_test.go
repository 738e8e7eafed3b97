package schemastore

import (
	"math"
	"testing"

	"github.com/pawlbroker/pawl/broker/controller/epochgap"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestNoClockExhaustsOrRewindsIDs(t *testing.T) {
	for _, wall := range []record.Timestamp{math.MinInt64, -1, 0, 1 << 43, math.MaxInt64} {
		for _, highest := range []schema.ID{0, 1 << 20, 1 << 30, math.MaxInt32 - 5000, math.MaxInt32 - 1} {
			if skipped := skipByClock(highest, wall); skipped < 0 || skipped > (math.MaxInt32-highest)/1000 {
				t.Errorf("at %d, %d ids are skipped after %d", wall, skipped, highest)
			}
		}
	}
}

func TestEachSignInTheMetadataLeavesOneGap(t *testing.T) {
	s, image := newStore(), metadata.Image{}
	for _, step := range []struct {
		record metadata.Record
		gaps   int
	}{
		{&metadata.BrokerEpochs{Next: 5}, 0},
		{&metadata.BrokerEpochs{Next: 5 + epochgap.BrokerSize}, 1},
		{&metadata.BrokerEpochs{Next: 9 + epochgap.BrokerSize}, 0},
		{storeclaim.Lineage{RolledBack: true}.Record(), 1},
		{&metadata.BrokerEpochs{Next: 10 + epochgap.BrokerSize}, 0},
		{&metadata.BrokerEpochs{Next: 10 + 2*epochgap.BrokerSize}, 1},
	} {
		var err error
		if image, _, err = metadata.Apply(image, image.Offset()+1, []metadata.Record{step.record}); err != nil {
			t.Fatal(err)
		}
		s.rollback.wall += 1000
		s.rollback.observe(image, s.rollback.wall)
		var res result
		if _, err := s.newID(&res); err != nil || len(res.records) != step.gaps {
			t.Fatalf("%v leaves %d gaps, want %d: %v", step.record, len(res.records), step.gaps, err)
		}
		for _, r := range res.records {
			if err := s.replay(r); err != nil {
				t.Fatal(err)
			}
		}
	}
}
