package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
)

func init() { registerHandler(handleMetadata) }

// handleMetadata responds after it has auto-created the missing topics.
func handleMetadata(n *Node, r *Request, req *kmsg.MetadataRequest) {
	view := n.metadataView(r)
	resp, missing := view.Metadata(req, nil)
	if len(missing) == 0 {
		n.reply(r.Caller, resp)
		return
	}
	n.autoCreate(view, controller.AutoCreate(missing), func(rejected []controller.Refusal) {
		resp, _ := n.metadataView(r).Metadata(req, rejected)
		n.reply(r.Caller, resp)
	})
}
