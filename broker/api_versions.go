package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

func init() { registerHandler(handleAPIVersions) }

// handleAPIVersions reports the listener's APIs and the features (KIP-584). The cluster's own level is among the
// finalized ones once the node has caught up with the metadata log.
func handleAPIVersions(rt *router, r *Request, req *kmsg.ApiVersionsRequest) {
	// From version 5 the client may name the cluster and the node that it expects to have reached.
	namesTarget := req.Version >= 5 && req.ClusterID != nil
	if namesTarget && (*req.ClusterID != rt.cfg.ClusterID || req.NodeID != int32(rt.node.ID)) {
		rt.node.Reply(r.Caller, wire.ErrorResponse(req, wire.ErrRebootstrapRequired)) // KIP-1242
		return
	}
	resp := wire.APIVersions(req.Version)
	if r.Listener == wire.ControllerListener {
		resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
			return !api.OnControllerListener(kmsg.Key(k.ApiKey))
		})
	}
	resp.SupportedFeatures = controller.SupportedFeatures(rt.cfg.maxLevel())
	resp.FinalizedFeatures = controller.KafkaFeatures()
	resp.FinalizedFeaturesEpoch = 0
	if rt.cluster.membership.Joined() { // caught up with the metadata log
		level := int16(rt.node.Image().StoredLevel())
		resp.FinalizedFeaturesEpoch = int64(level) // it only grows
		resp.FinalizedFeatures = slices.Insert(resp.FinalizedFeatures, 0,
			kmsg.ApiVersionsResponseFinalizedFeature{Name: metadata.FeatureName, MinVersionLevel: level, MaxVersionLevel: level})
	}
	rt.node.Reply(r.Caller, resp)
}
