package chart

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// checkLevel rejects this image if the cluster's feature level is too low for a rolling update. The chart has no way to migrate.
func (s *step) checkLevel(ctx context.Context) error {
	var features []kmsg.ApiVersionsResponseFinalizedFeature
	err := s.app.WithClient(ctx, "", func(ctx context.Context, client *kgo.Client) error {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "pawl", "chart"
		resp, err := req.RequestWith(ctx, client)
		if err == nil {
			features = resp.FinalizedFeatures
		}
		return err
	})
	if err != nil {
		s.say("the feature level was not checked: %v", err)
	}
	for _, f := range features {
		if level := metadata.FeatureLevel(f.MaxVersionLevel); f.Name == metadata.FeatureName && level < metadata.FloorLevel {
			return fmt.Errorf("the cluster is at %s %d, and a pod of this image needs %d; first upgrade to the image of release %s, and run `pawl cluster upgrade` in a pod",
				metadata.FeatureName, level, metadata.FloorLevel, metadata.FloorRelease)
		}
	}
	return nil
}
