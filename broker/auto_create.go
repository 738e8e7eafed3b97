package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/wire"
)

// topicCreator creates topics on first use. Kafka: AutoTopicCreationManager.
type topicCreator struct {
	call   controllerCall
	voters int // number of configured quorum voters; not all may have registered yet
}

// create creates topics with default settings and reports those that the controller
// rejected. Without a response it reports none: the topics stay unknown, and the client
// retries.
func (t topicCreator) create(view *controller.View, names []string, done func([]controller.Refusal)) {
	t.send(view, controller.AutoCreate(names), done)
}

// createOffsetsTopic creates __consumer_offsets. It sends explicit settings, since a
// controller of an older release has no defaults for internal topics.
func (t topicCreator) createOffsetsTopic(view *controller.View, done func([]controller.Refusal)) {
	t.send(view, controller.GroupTopic(view.Config, view.Image.PlacementNodes(t.voters)), done)
}

// send sends req to the controller with the client's identity attached, so that the controller applies
// that client's ACLs and quotas.
func (t topicCreator) send(view *controller.View, req *kmsg.CreateTopicsRequest, done func([]controller.Refusal)) {
	view.Context.Attach(&req.UnknownTags)
	// The controller needs the client id only to look up quotas.
	if view.Image.Quotas().Len() > 0 {
		wire.SetTagBytes(&req.UnknownTags, wire.TagClientID, []byte(view.ClientID))
	}
	t.call(req, func(resp kmsg.Response) {
		var rejected []controller.Refusal
		if created, ok := resp.(*kmsg.CreateTopicsResponse); ok {
			rejected = controller.AutoCreateFailures(created)
		}
		done(rejected)
	})
}
