package quorumcontroller

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// A request that disables tiering deletes objects, so it is held until the leaders have verified their local logs. The
// controller polls them with wire.TagVerified. They go on after the request is rejected, so a repetition succeeds.

const (
	maxVerificationWait      = 5 * time.Second // within the request timeouts of Kafka's clients
	verificationPollInterval = 100 * time.Millisecond
)

// heldRequest has the arguments of a Runtime.Request, and the state of its wait if verified is not nil.
type heldRequest struct {
	caller  wire.Caller
	request *wire.Request
	view    controller.View
	wall    record.Timestamp

	deadline, retryAt clock.Instant
	verified          map[wire.VerifiedLog]bool
}

// holdUnverified holds or rejects a request whose records need a verification, and reports whether it has.
func (o *Runtime) holdUnverified(h heldRequest, records []metadata.Record, now clock.Instant, out *Output) bool {
	image := o.log.ProposedImage()
	unverified := slices.DeleteFunc(controller.LosingObjects(image, records), func(p *metadata.Partition) bool {
		return h.verified[wire.VerifiedLog{Topic: p.Topic, Index: p.Index}]
	})
	switch {
	case len(unverified) == 0:
		return false
	case h.verified == nil:
		h.deadline, h.verified = now.Add(maxVerificationWait), map[wire.VerifiedLog]bool{}
	case now >= h.deadline:
		resp := wire.ErrorResponse(h.request.Body, controller.UnverifiedError(image, unverified[0]))
		out.Replies = append(out.Replies, wire.Reply{Caller: h.caller, Response: wire.Response{Body: resp}})
		return true
	}
	logs := map[metadata.NodeID][]byte{}
	for _, p := range unverified {
		logs[p.Leader] = wire.AppendVerified(logs[p.Leader], wire.VerifiedLog{Topic: p.Topic, Index: p.Index})
	}
	delete(logs, metadata.NoNode)
	for _, leader := range slices.Sorted(maps.Keys(logs)) {
		req := &kmsg.DescribeLogDirsRequest{Version: 4, Topics: []kmsg.DescribeLogDirsRequestTopic{}}
		wire.SetTagBytes(&req.UnknownTags, wire.TagVerified, logs[leader])
		o.balancer.survey.lastSeq++
		out.Calls = append(out.Calls, Call{To: leader, Seq: o.balancer.survey.lastSeq, Req: req})
	}
	h.retryAt = now.Add(verificationPollInterval)
	o.held = append(o.held, h)
	return true
}

// noteVerified takes a leader's response to a poll.
func (o *Runtime) noteVerified(resp *kmsg.DescribeLogDirsResponse) {
	logs, _ := wire.GetTagBytes(&resp.UnknownTags, wire.TagVerified)
	for _, h := range o.held {
		maps.Copy(h.verified, wire.DecodeVerified(logs))
	}
}

// retryHeld decides the held requests again. They are in the order of their retryAt.
func (o *Runtime) retryHeld(now clock.Instant, out *Output) {
	for len(o.held) > 0 && o.held[0].retryAt <= now {
		h := o.held[0]
		o.held = slices.Delete(o.held, 0, 1)
		o.decide(h, now, out)
	}
}
