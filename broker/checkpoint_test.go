package broker_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/job"
)

func TestRaisingTheLevelForcesACheckpoint(t *testing.T) {
	h := newCoordinatorHost(t, simdisk.New(), metadata.LevelBase)
	h.send(wire.Request{Body: &kmsg.UpdateFeaturesRequest{TimeoutMillis: 1000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: metadata.FeatureName, MaxVersionLevel: int16(metadata.LevelCleanup)},
	}}})
	upgraded := false
	for h.runJobs() {
		for _, j := range slices.Concat(h.jobs[:]...) {
			switch j.(type) {
			case job.Upgrade:
				upgraded = true
			case job.BeginCheckpoint:
				if upgraded {
					return
				}
			}
		}
	}
	t.Errorf("no checkpoint in the new format at level %d", h.node.Image().FeatureLevel())
}
