package quorumcontroller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/quorum/metalog"
	"github.com/pawlbroker/pawl/broker/wire"
)

// holdForHandover keeps the response to a preferred election pending while a handover under quorum commit is in progress,
// and reports whether it does.
func (o *Runtime) holdForHandover(id metalog.OperationID, p pendingResponse) bool {
	resp, ok := p.response.(*kmsg.ElectLeadersResponse)
	if !ok || !controller.AwaitsHandover(o.log.Image(), resp) {
		return false
	}
	o.pending[id] = p
	o.handovers = append(o.handovers, id)
	return true
}

// completeHandovers sends the held responses whose handovers have ended, and forgets those that have timed out.
func (o *Runtime) completeHandovers(out *Output) {
	image := o.log.Image()
	o.handovers = slices.DeleteFunc(o.handovers, func(id metalog.OperationID) bool {
		if p := o.pending[id]; p.request != nil {
			resp := p.response.(*kmsg.ElectLeadersResponse)
			if controller.AwaitsHandover(image, resp) {
				return false
			}
			controller.ReportHandovers(image, resp)
			out.Replies = append(out.Replies, wire.Reply{Caller: p.caller, Response: wire.Response{Body: resp, Offset: image.Offset()}})
		}
		delete(o.pending, id)
		return true
	})
}
