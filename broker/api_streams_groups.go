package broker

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	handlers.Register(kmsg.StreamsGroupHeartbeat, handleStreamsGroupRequest)
	handlers.Register(kmsg.StreamsGroupDescribe, handleStreamsGroupRequest)
	registerHandler(handleTopologyDescription)
}

// handleStreamsGroupRequest passes a request to the group coordinator, if the protocol is enabled.
func handleStreamsGroupRequest(n *Node, r *Request) {
	const setting = "group.coordinator.rebalance.protocols"
	if !slices.Contains(strings.Fields(strings.ReplaceAll(n.cfg.Broker.Text(setting), ",", " ")), "streams") {
		n.reply(r.Caller, wire.ErrorResponse(r.Body, fmt.Errorf("%w: %s does not include streams", wire.ErrUnsupportedVersion, setting)))
		return
	}
	n.cluster.coordinators.request(api.GroupCoordinator, r)
}

// handleTopologyDescription responds as Kafka does without a plugin that stores descriptions (KIP-1331).
// Heartbeat responses never ask for one.
func handleTopologyDescription(n *Node, r *Request, req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) {
	n.reply(r.Caller, wire.ErrorResponse(req, fmt.Errorf("%w: pawl does not store topology descriptions", wire.ErrUnsupportedVersion)))
}
