package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// FutureEpoch is a leader epoch that no partition reaches in a run.
const FutureEpoch = 1 << 20

// epochs holds the leader epochs that the responses on one connection have revealed. A process
// never returns to an earlier one.
type epochs map[history.Partition]epochSeen

// epochSeen is an epoch, and the last correlation id sent before it was revealed.
type epochSeen struct{ epoch, after int32 }

// check returns what is wrong with the error code for a request's current leader epoch
// (KIP-320), or "". last is the latest correlation id sent.
func (e epochs) check(p history.Partition, requested int32, code int16, request, last int32) string {
	seen, ok := e[p]
	known, is := ok && request > seen.after, int32(0)
	switch {
	case requested < 0:
		if code == CodeFencedEpoch || code == CodeUnknownEpoch {
			return "returns an epoch error for a request without a leader epoch"
		}
		return ""
	case code == 0 || code == CodeOutOfRange:
		if requested >= FutureEpoch || known && requested < seen.epoch {
			return fmt.Sprintf("accepts a wrong leader epoch; %d is not %d", requested, seen.epoch)
		}
		is = requested
	case code == CodeFencedEpoch:
		if requested >= FutureEpoch {
			return fmt.Sprintf("rejects a future leader epoch as fenced; %d", requested)
		}
		is = requested + 1
	case code == CodeUnknownEpoch && known && requested <= seen.epoch:
		return fmt.Sprintf("rejects a past leader epoch as unknown; %d is not after %d", requested, seen.epoch)
	}
	if is > seen.epoch {
		e[p] = epochSeen{is, last}
	}
	return ""
}

// checkEpoch checks a partition's error code against the request's current leader epoch.
func (s *Session) checkEpoch(p *pending, of history.Partition, requested int32, code int16) {
	if wrong := s.epochs.check(of, requested, code, p.correlation, s.correlation); wrong != "" {
		s.violate(fmt.Sprintf("%s %s: %s", kmsg.Key(p.req.Key()).Name(), wrong, of))
	}
}

func (s *Session) checkListOffsets(p *pending, req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	const named = 4 // first version with the epoch
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].Partition != req.Topics[0].Partitions[0].Partition {
		s.violate("ListOffsets response does not match the requested partitions")
		return
	}
	asked := req.Topics[0].Partitions[0]
	if resp.Version < named {
		asked.CurrentLeaderEpoch = -1
	}
	s.checkEpoch(p, history.Partition{Topic: req.Topics[0].Topic, Index: asked.Partition}, asked.CurrentLeaderEpoch, resp.Topics[0].Partitions[0].ErrorCode)
}

func (s *Session) checkEpochEnd(p *pending, req *kmsg.OffsetForLeaderEpochRequest, resp *kmsg.OffsetForLeaderEpochResponse) {
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].Partition != req.Topics[0].Partitions[0].Partition {
		s.violate("OffsetForLeaderEpoch response does not match the requested partitions")
		return
	}
	asked := req.Topics[0].Partitions[0]
	s.checkEpoch(p, history.Partition{Topic: req.Topics[0].Topic, Index: asked.Partition}, asked.CurrentLeaderEpoch, resp.Topics[0].Partitions[0].ErrorCode)
}
