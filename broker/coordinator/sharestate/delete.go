package sharestate

// DeleteShareGroupState (key 86) deletes the state of a share partition. It succeeds if there is none.
//
// With tagStateEpoch, state of a higher epoch is kept, and the result is FENCED_STATE_EPOCH. State with pending dead
// letters is kept too, with NON_EMPTY_GROUP.

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

type (
	deleteRequest     = kmsg.DeleteShareGroupStateRequest
	deleteTopic       = kmsg.DeleteShareGroupStateRequestTopic
	deletePartition   = kmsg.DeleteShareGroupStateRequestTopicPartition
	deleteResponse    = kmsg.DeleteShareGroupStateResponse
	deleteTopicResult = kmsg.DeleteShareGroupStateResponseTopic
	deleteResult      = kmsg.DeleteShareGroupStateResponseTopicPartition
)

func init() {
	register((*shard).delete, requestLayout[deleteRequest, deleteTopic, deletePartition]{
		topics:     func(r *deleteRequest) (string, *[]deleteTopic) { return r.GroupID, &r.Topics },
		partitions: func(t *deleteTopic) (metadata.TopicID, *[]deletePartition) { return t.TopicID, &t.Partitions },
		index:      func(p *deletePartition) int32 { return p.Partition },
	}, func(whole, part *deleteResponse) {
		whole.Topics = mergeTopics(whole.Topics, part.Topics, func(t *deleteTopicResult) (metadata.TopicID, *[]deleteResult) {
			return t.TopicID, &t.Partitions
		})
	})
}

func (s *shard) delete(req *deleteRequest, k Key, _ *deletePartition, _ eventTime) (kmsg.Response, error) {
	state, err := s.lookup(k)
	if err != nil {
		return nil, err
	}
	result := deleteResult{Partition: k.Partition}
	epoch, hasEpoch := wire.GetTag(&req.UnknownTags, tagStateEpoch)
	if hasEpoch {
		s.deletions.add(k.Group, int32(epoch))
	}
	switch {
	case state == nil:
	case hasEpoch && epoch < int64(state.StateEpoch):
		err := fencedStateEpoch(int32(epoch), state.StateEpoch)
		result.ErrorCode, result.ErrorMessage = wire.Code(err), wire.Message(err)
		wire.SetTag(&result.UnknownTags, tagStateEpoch, int64(state.StateEpoch))
	case s.hasPendingDeadLetters(k, state):
		return nil, errDeadLettersPending(k.Group)
	default:
		s.stage(k, nil)
	}
	return &deleteResponse{Version: req.Version, Topics: []deleteTopicResult{{TopicID: k.TopicID, Partitions: []deleteResult{result}}}}, nil
}
