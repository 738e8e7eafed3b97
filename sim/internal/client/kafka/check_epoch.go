package kafka

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// FutureEpoch is a leader epoch that no partition reaches in a run.
const FutureEpoch = 1 << 20

// epochBounds holds, for each partition, a lower bound of the broker's leader epoch that the
// responses on one connection have revealed. A broker process never returns to an earlier epoch.
type epochBounds map[history.Partition]epochBound

// epochBound is a lower bound of a partition's leader epoch.
type epochBound struct {
	epoch int32
	// afterCorrelationID identifies the last request that was sent before the bound was revealed. The bound
	// applies only to later requests, since the broker may have handled the others first.
	afterCorrelationID int32
}

// check returns what is wrong with a partition's error code, or "", and raises the partition's bound to what
// the code reveals. requested is the CurrentLeaderEpoch in the request (KIP-320), or negative for none.
// correlationID is that of the request, and lastCorrelationID that of the latest one sent.
func (e epochBounds) check(p history.Partition, requested int32, code int16, correlationID, lastCorrelationID int32) string {
	bound, ok := e[p]
	boundApplies := ok && correlationID > bound.afterCorrelationID
	var newBound int32 // the bound that this response reveals
	switch {
	case requested < 0:
		if code == CodeFencedLeaderEpoch || code == CodeUnknownLeaderEpoch {
			return "returns an epoch error for a request without a leader epoch"
		}
		return ""
	case code == 0 || code == CodeOffsetOutOfRange:
		// The broker accepted the epoch, so it must be its own: neither in the future nor below the bound.
		if requested >= FutureEpoch || boundApplies && requested < bound.epoch {
			return fmt.Sprintf("accepts a wrong leader epoch; %d is not %d", requested, bound.epoch)
		}
		newBound = requested
	case code == CodeFencedLeaderEpoch:
		// FENCED_LEADER_EPOCH means that the broker's epoch is higher than the requested one.
		if requested >= FutureEpoch {
			return fmt.Sprintf("rejects a future leader epoch as fenced; %d", requested)
		}
		newBound = requested + 1
	case code == CodeUnknownLeaderEpoch && boundApplies && requested <= bound.epoch:
		// UNKNOWN_LEADER_EPOCH means that the broker's epoch is lower, which contradicts the bound.
		return fmt.Sprintf("rejects a past leader epoch as unknown; %d is not after %d", requested, bound.epoch)
	}
	if newBound > bound.epoch {
		e[p] = epochBound{epoch: newBound, afterCorrelationID: lastCorrelationID}
	}
	return ""
}

// checkEpoch checks a partition's error code against the request's current leader epoch.
func (s *Session) checkEpoch(p *pendingRequest, partition history.Partition, requested int32, code int16) {
	if problem := s.epochBounds.check(partition, requested, code, p.correlationID, s.lastCorrelationID); problem != "" {
		s.violate(fmt.Sprintf("%s %s: %s", kmsg.Key(p.req.Key()).Name(), problem, partition))
	}
}

// checkListOffsets checks a ListOffsets response.
func (s *Session) checkListOffsets(p *pendingRequest, req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	const firstVersionWithEpoch = 4
	samePartitions := func(a kmsg.ListOffsetsRequestTopic, b kmsg.ListOffsetsResponseTopic) bool {
		return slices.EqualFunc(a.Partitions, b.Partitions, func(x kmsg.ListOffsetsRequestTopicPartition, y kmsg.ListOffsetsResponseTopicPartition) bool {
			return x.Partition == y.Partition
		})
	}
	if !slices.EqualFunc(req.Topics, resp.Topics, samePartitions) {
		s.violate("ListOffsets response does not match the requested partitions")
		return
	}
	for i, t := range req.Topics {
		for j, requested := range t.Partitions {
			if resp.Version < firstVersionWithEpoch {
				requested.CurrentLeaderEpoch = -1
			}
			partition := history.Partition{Topic: t.Topic, Index: requested.Partition}
			s.checkEpoch(p, partition, requested.CurrentLeaderEpoch, resp.Topics[i].Partitions[j].ErrorCode)
		}
	}
}

// checkOffsetForLeaderEpoch is checkListOffsets for OffsetForLeaderEpoch. Simulated clients name one partition per request.
func (s *Session) checkOffsetForLeaderEpoch(p *pendingRequest, req *kmsg.OffsetForLeaderEpochRequest, resp *kmsg.OffsetForLeaderEpochResponse) {
	hasOnePartition := len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1
	if !hasOnePartition || resp.Topics[0].Partitions[0].Partition != req.Topics[0].Partitions[0].Partition {
		s.violate("OffsetForLeaderEpoch response does not match the requested partitions")
		return
	}
	requested := req.Topics[0].Partitions[0]
	partition := history.Partition{Topic: req.Topics[0].Topic, Index: requested.Partition}
	s.checkEpoch(p, partition, requested.CurrentLeaderEpoch, resp.Topics[0].Partitions[0].ErrorCode)
}
