package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/api"
	"github.com/pawlbroker/pawl/broker/internal/transaction"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() { handle(handleAPIVersions) }

// handleAPIVersions reports the APIs, the supported feature levels and, once the node
// has caught up with the metadata log, the finalized level (KIP-584).
func handleAPIVersions(n *Node, r *Request, req *kmsg.ApiVersionsRequest) {
	level := n.Image().FeatureLevel()
	if n.phase < serving && api.AnyWithheld(level) {
		// The level may be stale, and the client would keep the lower versions for
		// the life of its connection.
		n.early = append(n.early, *r)
		return
	}
	resp := wire.APIVersionsAt(req.Version, level)
	resp.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{
		{Name: metadata.FeatureName, MinVersion: int16(metadata.LevelBase), MaxVersion: int16(n.cfg.maxLevel())},
	}
	if n.cluster.member.Joined() {
		resp.FinalizedFeaturesEpoch = int64(level) // it only grows, and determines every feature
		resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{
			{Name: metadata.FeatureName, MinVersionLevel: int16(level), MaxVersionLevel: int16(level)},
		}
	}
	// Clients choose the transaction protocol by Kafka's feature, which follows pawl's.
	if n.cluster.member.Joined() && level >= metadata.LevelTransactions {
		resp.SupportedFeatures = append(resp.SupportedFeatures,
			kmsg.ApiVersionsResponseSupportedFeature{Name: transaction.FeatureName, MinVersion: transaction.Version, MaxVersion: transaction.Version})
		resp.FinalizedFeatures = append(resp.FinalizedFeatures,
			kmsg.ApiVersionsResponseFinalizedFeature{Name: transaction.FeatureName, MinVersionLevel: transaction.Version, MaxVersionLevel: transaction.Version})
	}
	n.reply(r.Caller, resp)
}
