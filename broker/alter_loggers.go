package broker

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func isLogger(r kmsg.IncrementalAlterConfigsRequestResource) bool {
	return r.ResourceType == kmsg.ConfigResourceTypeBrokerLogger
}

// alterLoggers handles the BROKER_LOGGER resources of an IncrementalAlterConfigs request on this node,
// and forwards the other resources to the controller. As in Kafka, a log level is not stored in the
// metadata, so changing it needs no controller.
func (rt *router) alterLoggers(r *Request, req *kmsg.IncrementalAlterConfigsRequest) {
	withoutLoggers := *req
	withoutLoggers.Resources = slices.DeleteFunc(slices.Clone(req.Resources), isLogger)
	occurrences := map[string]int{}
	for _, resource := range req.Resources {
		if isLogger(resource) {
			occurrences[resource.ResourceName]++
		}
	}
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	var forwarded []int // indexes in resp.Resources
	for i, resource := range req.Resources {
		// A forwarded resource gets a placeholder in resp, which the controller's result replaces.
		var err error
		switch {
		case !isLogger(resource):
			forwarded = append(forwarded, i)
		case occurrences[resource.ResourceName] > 1:
			err = fmt.Errorf("%w: the resource occurs %d times in the request",
				metadata.ErrInvalidRequest, occurrences[resource.ResourceName])
		default:
			err = rt.alterLogger(r, &resource, req.ValidateOnly)
		}
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: resource.ResourceType,
			ResourceName: resource.ResourceName,
			ErrorCode:    wire.Code(err),
			ErrorMessage: wire.Message(err),
		})
	}
	if len(forwarded) == 0 {
		rt.node.Reply(r.Caller, resp)
		return
	}
	r.Body = &withoutLoggers
	rt.forwardThen(r, func(forwardedResp kmsg.Response) {
		results := forwardedResp.(*kmsg.IncrementalAlterConfigsResponse).Resources
		for i := range min(len(forwarded), len(results)) {
			resp.Resources[forwarded[i]] = results[i]
		}
		rt.node.Reply(r.Caller, resp)
	})
}

// alterLogger validates one logger resource and, unless validateOnly is set, changes the node's log level.
func (rt *router) alterLogger(r *Request, resource *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) error {
	level, err := rt.metadataView(r).AlteredLogLevel(resource)
	if err != nil || validateOnly || level == rt.logLevel {
		return err
	}
	rt.node.Log(slog.LevelWarn, "log level changed", slog.String("from", rt.logLevel), slog.String("to", level))
	rt.logLevel = level
	if rt.setLogLevel != nil {
		rt.setLogLevel(level)
	}
	return nil
}
