package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/wire"
)

// autoCreate creates topics on first use, under the ACLs and quotas of the view's client, and reports those that the
// controller rejected. Without a response it reports none: the topics stay unknown, and the client retries.
// Kafka: AutoTopicCreationManager.
func (n *Node) autoCreate(view *controller.View, req *kmsg.CreateTopicsRequest, done func([]controller.Refusal)) {
	view.Context.Attach(&req.UnknownTags)
	// The controller needs the client id only to look up quotas.
	if view.Image.Quotas().Len() > 0 {
		wire.SetTagBytes(&req.UnknownTags, wire.TagClientID, []byte(view.ClientID))
	}
	n.callController(req, func(resp kmsg.Response) {
		var rejected []controller.Refusal
		if created, ok := resp.(*kmsg.CreateTopicsResponse); ok {
			rejected = controller.AutoCreateFailures(created)
		}
		done(rejected)
	})
}
