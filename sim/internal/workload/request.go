package workload

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// requestOnce sends a request to the leader of p, or to any node if p is nil, and runs the simulation until
// it completes. If it never does, the error is kafka.ErrNoResponse.
func (s *Set) requestOnce(p *history.Partition, req kmsg.Request) (resp kmsg.Response, err error) {
	done := false
	err = kafka.ErrNoResponse
	handle := func(r kmsg.Response, e error) { resp, err, done = r, e, true }
	if p == nil {
		s.Probe.Send(req, handle)
	} else {
		s.Probe.SendToLeader(*p, nil, req, handle)
	}
	s.RunUntil(cluster.HealLimit, func() bool { return done })
	if p != nil && err == nil && len(kafka.ErrorCodes(resp)) > 0 {
		s.Probe.InvalidateLeader(*p) // forget the cached leader
	}
	return resp, err
}

// requestWithRetries sends req to the leader of p, or to any node if p is nil, until a response has no error. It
// returns nil if the run has failed or faults have destroyed more than the cluster can repair (LivenessWaived).
func (s *Set) requestWithRetries(p *history.Partition, req kmsg.Request) kmsg.Response {
	return s.requestUntil(s.LivenessWaived, p, req)
}

// requestUntil is like requestWithRetries, but gives up and returns nil when giveUp returns true.
// If the request still fails after HealLimit, it reports a liveness failure.
func (s *Set) requestUntil(giveUp func() bool, p *history.Partition, req kmsg.Request) (success kmsg.Response) {
	failure := s.Poll(cluster.HealLimit, func() string {
		// Returning "" ends the polling, and any other text causes a retry.
		resp, err := s.requestOnce(p, req)
		switch {
		case giveUp():
		case err != nil:
			return err.Error()
		case len(kafka.ErrorCodes(resp)) > 0:
			return fmt.Sprint("error codes ", kafka.ErrorCodes(resp))
		default:
			success = resp
		}
		return ""
	})
	if failure != "" {
		s.LivenessFailure = fmt.Sprintf("%s keeps failing: %s", kmsg.NameForKey(req.Key()), failure)
	}
	return success
}
