package broker

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() { registerHandler(handleAPIVersions) }

// maxFirstLevelWait bounds the wait for a new cluster's feature level, which needs a report from every node.
const maxFirstLevelWait = 5 * time.Second

// awaitsFirstLevel reports whether the node has just begun to serve in a new cluster whose feature level is about to be set.
func (n *Node) awaitsFirstLevel() bool {
	image := n.Image()
	wantsHigherLevel := min(cmp.Or(n.cfg.BootstrapLevel, metadata.NewestLevel), n.cfg.maxLevel()) > image.FeatureLevel()
	isNew := image.FeatureLevel() == metadata.LevelBase && image.NeverRestarted()
	return isNew && wantsHigherLevel && n.phase == serving && n.env.Clock.Now() < n.servingSince.Add(maxFirstLevelWait)
}

// handleAPIVersions reports the listener's APIs, the supported feature levels and, once
// the node has caught up with the metadata log, the finalized ones (KIP-584).
func handleAPIVersions(n *Node, r *Request, req *kmsg.ApiVersionsRequest) {
	// From version 5 the client may name the cluster and the node that it expects to have reached.
	namesTarget := req.Version >= 5 && req.ClusterID != nil
	if namesTarget && (*req.ClusterID != n.cfg.ClusterID || req.NodeID != int32(n.cfg.ID)) {
		n.reply(r.Caller, wire.ErrorResponse(req, wire.ErrRebootstrapRequired)) // KIP-1242
		return
	}
	level := n.Image().FeatureLevel()
	mayBeIncomplete := n.phase < serving && api.AnyGated(level) || n.awaitsFirstLevel()
	isHealthCheck := req.ClientSoftwareName == health.ClientSoftware
	if mayBeIncomplete && !(isHealthCheck && n.cannotJoin()) {
		// A starting node may have a stale feature level, at which some API versions are not advertised.
		// The client would keep the lower versions for the life of its connection, so the request waits
		// until the node serves, and a new cluster has its level. A health check of a node that cannot join does not wait.
		n.deferredRequests = append(n.deferredRequests, *r)
		return
	}
	resp := wire.APIVersionsAt(req.Version, level)
	if r.Listener == wire.ControllerListener {
		resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
			return !api.OnControllerListener(kmsg.Key(k.ApiKey))
		})
	}
	resp.SupportedFeatures = controller.SupportedFeatures(n.cfg.maxLevel())
	if n.cluster.membership.Joined() { // caught up with the metadata log
		resp.FinalizedFeaturesEpoch = int64(level) // it only grows, and determines every feature
		resp.FinalizedFeatures = controller.FinalizedFeatures(level)
	}
	n.reply(r.Caller, resp)
}
