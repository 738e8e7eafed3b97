package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire"
)

// autoCreate creates topics on first use, under the ACLs and quotas of the view's client, and reports those that the
// controller rejected. Without a response it reports none: the topics stay unknown, and the client retries.
// Kafka: AutoTopicCreationManager.
func (rt *router) autoCreate(view *controller.View, req *kmsg.CreateTopicsRequest, done func([]controller.Refusal)) {
	view.Context.Attach(&req.UnknownTags)
	// The controller needs the client id only to look up quotas.
	if view.Image.Quotas().Len() > 0 {
		wire.SetTagBytes(&req.UnknownTags, wire.TagClientID, []byte(view.ClientID))
	}
	parts, err := rt.split(req)
	if err != nil { // there are too many
		done(controller.AutoCreateFailures(wire.ErrorResponse(req, err).(*kmsg.CreateTopicsResponse)))
		return
	}
	if !slices.ContainsFunc(req.Topics, func(t kmsg.CreateTopicsRequestTopic) bool { return !metadata.IsInternal(t.Topic) }) {
		parts = []kmsg.Request{req} // the topics of a coordinator are created together
	}
	rt.autoCreateParts(parts, controller.DefaultConfig().MaxRecords, nil, done)
}

// autoCreateParts sends the parts of a request in turn, until they have added maxRecords topics and partitions.
func (rt *router) autoCreateParts(parts []kmsg.Request, maxRecords int, rejected []controller.Refusal, done func([]controller.Refusal)) {
	rt.node.CallController(parts[0], func(resp kmsg.Response) {
		created, responded := resp.(*kmsg.CreateTopicsResponse)
		if responded {
			rejected = append(rejected, controller.AutoCreateFailures(created)...)
			maxRecords -= rt.addedRecords(rt.node.Image(), parts[0], created)
		}
		if !responded || len(parts) == 1 || maxRecords <= 0 {
			done(rejected)
			return
		}
		rt.tasks.Continue(rt.node.EventTime(), func(partition.EventTime, *partition.Output) {
			rt.autoCreateParts(parts[1:], maxRecords, rejected, done)
		})
	})
}
