package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// apiVersions returns the ApiVersions response with the supported feature levels
// and, once the node has caught up with the metadata log, the finalized one
// (KIP-584).
func (n *Node) apiVersions(version int16) *kmsg.ApiVersionsResponse {
	resp := wire.APIVersions(version)
	resp.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{
		{Name: metadata.FeatureName, MinVersion: int16(metadata.LevelBase), MaxVersion: int16(n.cfg.maxLevel())},
	}
	if n.cluster.member.Joined() {
		level := int16(n.Image().FeatureLevel())
		resp.FinalizedFeaturesEpoch = int64(level) // the only feature, and it only grows
		resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{
			{Name: metadata.FeatureName, MinVersionLevel: level, MaxVersionLevel: level},
		}
	}
	return resp
}
