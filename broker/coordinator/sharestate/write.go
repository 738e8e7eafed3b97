package sharestate

// WriteShareGroupState (key 85) merges a leader's changes into the state of a share partition. That state has a start
// offset and state batches, which are ranges of offsets with the same delivery state and delivery count.
//
//   - The start offset only rises, and the batches below it are dropped.
//   - A leader epoch below the stored one gets FENCED_LEADER_EPOCH, and a state epoch other than the stored one gets
//     FENCED_STATE_EPOCH. An epoch of -1 (unset) is not checked.
//   - A partition without state gets INVALID_REQUEST.
//
// Version 1 adds the delivery-complete count (KIP-1226).

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

type (
	writeRequest     = kmsg.WriteShareGroupStateRequest
	writeTopic       = kmsg.WriteShareGroupStateRequestTopic
	writePartition   = kmsg.WriteShareGroupStateRequestTopicPartition
	writeResponse    = kmsg.WriteShareGroupStateResponse
	writeTopicResult = kmsg.WriteShareGroupStateResponseTopic
	writeResult      = kmsg.WriteShareGroupStateResponseTopicPartition
)

func init() {
	// A request is served one partition at a time. The layout says how to split it, and the last function joins the
	// responses.
	register((*shard).write, requestLayout[writeRequest, writeTopic, writePartition]{
		topics:     func(r *writeRequest) (string, *[]writeTopic) { return r.GroupID, &r.Topics },
		partitions: func(t *writeTopic) (metadata.TopicID, *[]writePartition) { return t.TopicID, &t.Partitions },
		index:      func(p *writePartition) int32 { return p.Partition },
	}, func(whole, part *writeResponse) {
		whole.Topics = mergeTopics(whole.Topics, part.Topics, func(t *writeTopicResult) (metadata.TopicID, *[]writeResult) {
			return t.TopicID, &t.Partitions
		})
	})
}

// maxBatches bounds the batches of a share partition, and so its record. It is far above the number of
// offsets that a leader may have in flight.
const maxBatches = 1 << 15

// write handles one partition's entry of a request, and stages the new state to be appended to the shard's log.
func (s *shard) write(req *writeRequest, k Key, p *writePartition, _ eventTime) (kmsg.Response, error) {
	old, err := s.lookupForLeader(k, record.LeaderEpoch(p.LeaderEpoch))
	if err != nil {
		return nil, err
	}
	if p.StateEpoch != unset && p.StateEpoch != old.StateEpoch {
		assert.Reached("share coordinator: write from before a reset fenced")
		return nil, fencedStateEpoch(p.StateEpoch, old.StateEpoch)
	}
	state, err := old.afterWrite(p)
	if err != nil {
		return nil, err
	}
	s.stage(k, state)
	return &writeResponse{Version: req.Version, Topics: []writeTopicResult{{TopicID: k.TopicID, Partitions: []writeResult{{Partition: k.Partition}}}}}, nil
}

// afterWrite returns the state that results from a write. Writes have the same result in any order.
func (s *State) afterWrite(p *writePartition) (*State, error) {
	if p.StartOffset < unset || p.DeliveryCompleteCount < unset || len(p.StateBatches) > maxBatches {
		return nil, fmt.Errorf("%w: start offset %d, delivery-complete count %d and %d state batches",
			metadata.ErrInvalidRequest, p.StartOffset, p.DeliveryCompleteCount, len(p.StateBatches))
	}
	written := make([]Batch, len(p.StateBatches))
	for i, b := range p.StateBatches {
		var err error
		if written[i], err = newBatch(b.FirstOffset, b.LastOffset, b.DeliveryState, b.DeliveryCount); err != nil {
			return nil, err
		}
	}
	next := *s
	next.LeaderEpoch = max(s.LeaderEpoch, record.LeaderEpoch(p.LeaderEpoch))
	// DeliveryCompleteCount is the number of finished offsets from the start offset on. A higher start offset therefore
	// replaces it. With the same start offset it can only rise.
	switch start := record.Offset(p.StartOffset); {
	case start > s.StartOffset:
		next.StartOffset, next.DeliveryCompleteCount = start, p.DeliveryCompleteCount
	case start == s.StartOffset:
		next.DeliveryCompleteCount = max(s.DeliveryCompleteCount, p.DeliveryCompleteCount)
	}
	next.Batches = merge(s.Batches, normalize(written), next.StartOffset)
	if len(next.Batches) > maxBatches {
		return nil, fmt.Errorf("%w: the share partition would have more than %d state batches", metadata.ErrInvalidRequest, maxBatches)
	}
	return &next, nil
}
