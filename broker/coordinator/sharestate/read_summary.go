package sharestate

// ReadShareGroupStateSummary (key 87) returns the state of a share partition without its batches. It checks no
// epoch and changes nothing. A partition without state has start offset -1.
//
// Version 1 adds the delivery-complete count (KIP-1226).

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

type (
	summaryRequest     = kmsg.ReadShareGroupStateSummaryRequest
	summaryTopic       = kmsg.ReadShareGroupStateSummaryRequestTopic
	summaryPartition   = kmsg.ReadShareGroupStateSummaryRequestTopicPartition
	summaryResponse    = kmsg.ReadShareGroupStateSummaryResponse
	summaryTopicResult = kmsg.ReadShareGroupStateSummaryResponseTopic
	summaryResult      = kmsg.ReadShareGroupStateSummaryResponseTopicPartition
)

func init() {
	register((*shard).readSummary, requestLayout[summaryRequest, summaryTopic, summaryPartition]{
		topics:     func(r *summaryRequest) (string, *[]summaryTopic) { return r.GroupID, &r.Topics },
		partitions: func(t *summaryTopic) (metadata.TopicID, *[]summaryPartition) { return t.TopicID, &t.Partitions },
		index:      func(p *summaryPartition) int32 { return p.Partition },
	}, func(whole, part *summaryResponse) {
		whole.Topics = mergeTopics(whole.Topics, part.Topics, func(t *summaryTopicResult) (metadata.TopicID, *[]summaryResult) {
			return t.TopicID, &t.Partitions
		})
	})
}

func (s *shard) readSummary(req *summaryRequest, k Key, _ *summaryPartition, _ eventTime) (kmsg.Response, error) {
	state, err := s.lookup(k)
	if err != nil {
		return nil, err
	}
	if state == nil {
		state = &State{StartOffset: unset, DeliveryCompleteCount: unset}
	}
	result := summaryResult{
		Partition: k.Partition, StateEpoch: state.StateEpoch, LeaderEpoch: int32(state.LeaderEpoch),
		StartOffset: int64(state.StartOffset), DeliveryCompleteCount: state.DeliveryCompleteCount,
	}
	return &summaryResponse{Version: req.Version, Topics: []summaryTopicResult{{TopicID: k.TopicID, Partitions: []summaryResult{result}}}}, nil
}
