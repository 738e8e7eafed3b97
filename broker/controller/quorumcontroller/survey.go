package quorumcontroller

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller/balance"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Before the controller plans replica moves (balancer.go), it takes a survey: it sends DescribeLogDirs to every
// unfenced broker to learn its disk usage.

// surveyTimeout is how long a survey waits. A broker that has not responded by then is
// planned for as if it were down.
const surveyTimeout = 3 * time.Second

// Call is a request to a broker. Pass its response to Runtime.HandleResponse.
type Call = component.Call

// usageSurvey collects the brokers' disk usage for one round of planning. Sizes are fetched
// on demand, so that an idle cluster does not pay for them.
type usageSurvey struct {
	usage    balance.Usage              // nil unless a survey is running
	pending  map[uint64]metadata.NodeID // by Call.Seq
	deadline clock.Instant
	lastSeq  uint64 // of any Call
}

// start begins a survey unless one is running.
func (s *usageSurvey) start(image metadata.Image, now clock.Instant, out *Output) {
	if s.usage != nil {
		return
	}
	s.usage = balance.Usage{}
	s.pending = map[uint64]metadata.NodeID{}
	s.deadline = now.Add(surveyTimeout)
	for b := range image.Brokers() {
		if !b.Fenced {
			s.lastSeq++
			s.pending[s.lastSeq] = b.Node
			out.Calls = append(out.Calls, Call{To: b.Node, Seq: s.lastSeq, Req: &kmsg.DescribeLogDirsRequest{Version: 4}})
		}
	}
}

// doneAt is when the result can be taken, or clock.Never.
func (s *usageSurvey) doneAt() clock.Instant {
	switch {
	case s.usage == nil:
		return clock.Never
	case len(s.pending) == 0:
		return 0 // all brokers have responded, so it is due at once
	}
	return s.deadline
}

// takeResult ends the survey and returns its result.
func (s *usageSurvey) takeResult() balance.Usage {
	usage := s.usage
	s.usage, s.pending = nil, nil
	return usage
}

// HandleResponse takes the response to a Call, or nil if the call failed, and stores the broker's disk usage in
// the running survey.
func (o *Runtime) HandleResponse(seq uint64, resp any) {
	if r, ok := resp.(*kmsg.DescribeLogDirsResponse); ok {
		o.noteVerified(r)
	}
	s := &o.balancer.survey
	node, isPending := s.pending[seq]
	delete(s.pending, seq)
	if r, ok := resp.(*kmsg.DescribeLogDirsResponse); isPending && ok && len(r.Dirs) > 0 {
		s.usage[node] = balance.DiskOf(r.Dirs...)
	}
}
