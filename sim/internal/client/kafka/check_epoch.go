package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// FutureEpoch is a leader epoch that no partition reaches in a run.
const FutureEpoch = 1 << 20

// epochs holds, for each partition, a lower bound of the broker's leader epoch that the
// responses on one connection have revealed. A broker process never returns to an earlier epoch.
type epochs map[history.Partition]epochSeen

// epochSeen is such a bound. after is the correlation id of the last request that was sent before the bound
// was revealed. The bound applies only to later requests, since the broker may have handled the others
// first.
type epochSeen struct{ epoch, after int32 }

// check returns what is wrong with a partition's error code, or "", and raises the partition's bound to what
// the code reveals. requested is the CurrentLeaderEpoch in the request (KIP-320), or negative for none.
// request is that request's correlation id, and last the latest one sent.
func (e epochs) check(p history.Partition, requested int32, code int16, request, last int32) string {
	seen, ok := e[p]
	// known says that a bound applies to this request. atLeast is the bound that this response reveals.
	known, atLeast := ok && request > seen.after, int32(0)
	switch {
	case requested < 0:
		if code == CodeFencedEpoch || code == CodeUnknownEpoch {
			return "returns an epoch error for a request without a leader epoch"
		}
		return ""
	case code == 0 || code == CodeOutOfRange:
		// The broker accepted the epoch, so it must be its own: neither in the future nor below the bound.
		if requested >= FutureEpoch || known && requested < seen.epoch {
			return fmt.Sprintf("accepts a wrong leader epoch; %d is not %d", requested, seen.epoch)
		}
		atLeast = requested
	case code == CodeFencedEpoch:
		// FENCED_LEADER_EPOCH means that the broker's epoch is higher than the requested one.
		if requested >= FutureEpoch {
			return fmt.Sprintf("rejects a future leader epoch as fenced; %d", requested)
		}
		atLeast = requested + 1
	case code == CodeUnknownEpoch && known && requested <= seen.epoch:
		// UNKNOWN_LEADER_EPOCH means that the broker's epoch is lower, which contradicts the bound.
		return fmt.Sprintf("rejects a past leader epoch as unknown; %d is not after %d", requested, seen.epoch)
	}
	if atLeast > seen.epoch {
		e[p] = epochSeen{atLeast, last}
	}
	return ""
}

// checkEpoch checks a partition's error code against the request's current leader epoch.
func (s *Session) checkEpoch(p *pending, of history.Partition, requested int32, code int16) {
	if wrong := s.epochs.check(of, requested, code, p.correlation, s.correlation); wrong != "" {
		s.violate(fmt.Sprintf("%s %s: %s", kmsg.Key(p.req.Key()).Name(), wrong, of))
	}
}

// checkListOffsets checks a ListOffsets response. Simulated clients name one partition per request.
func (s *Session) checkListOffsets(p *pending, req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	const firstVersionWithEpoch = 4
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].Partition != req.Topics[0].Partitions[0].Partition {
		s.violate("ListOffsets response does not match the requested partitions")
		return
	}
	asked := req.Topics[0].Partitions[0]
	if resp.Version < firstVersionWithEpoch {
		asked.CurrentLeaderEpoch = -1
	}
	s.checkEpoch(p, history.Partition{Topic: req.Topics[0].Topic, Index: asked.Partition}, asked.CurrentLeaderEpoch, resp.Topics[0].Partitions[0].ErrorCode)
}

// checkEpochEnd is checkListOffsets for OffsetForLeaderEpoch.
func (s *Session) checkEpochEnd(p *pending, req *kmsg.OffsetForLeaderEpochRequest, resp *kmsg.OffsetForLeaderEpochResponse) {
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].Partition != req.Topics[0].Partitions[0].Partition {
		s.violate("OffsetForLeaderEpoch response does not match the requested partitions")
		return
	}
	asked := req.Topics[0].Partitions[0]
	s.checkEpoch(p, history.Partition{Topic: req.Topics[0].Topic, Index: asked.Partition}, asked.CurrentLeaderEpoch, resp.Topics[0].Partitions[0].ErrorCode)
}
