package offsets

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// txnTopicIDVersion is the first version that names topics by id, and whose clients know
// GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-1319).
const txnTopicIDVersion = 6

func init() {
	shard.Register((*Store).txnOffsetCommit, coordination.Routing[*kmsg.TxnOffsetCommitRequest, *kmsg.TxnOffsetCommitResponse]{
		Key: func(r *kmsg.TxnOffsetCommitRequest) (string, error) { return shard.RequireGroupID(r.Group) },
	})
}

// txnOffsetCommit writes offsets that stay pending until the transaction's marker. The caller has verified
// that this partition of __consumer_offsets is part of the producer's open transaction.
func (s *Store) txnOffsetCommit(c wire.Caller, _ *wire.Request, req *kmsg.TxnOffsetCommitRequest, at shard.EventTime, out *shard.Output) {
	commitReq := toOffsetCommit(req)
	memberErr := s.validateTxnMember(commitReq, at)
	result := &kmsg.OffsetCommitResponse{}
	records, err := s.buildCommitRecords(commitReq, result, memberErr, at)
	// Older clients do not know these two errors.
	if req.Version < txnTopicIDVersion && (errors.Is(err, wire.ErrStaleMemberEpoch) || errors.Is(err, wire.ErrGroupNotFound)) {
		err = wire.ErrIllegalGeneration
	}
	if err != nil {
		failKnownPartitions(result, err)
	} else if len(records) > 0 {
		out.Transactional = append(out.Transactional, shard.TxnRecords{
			ProducerID: record.ProducerID(req.ProducerID), ProducerEpoch: record.ProducerEpoch(req.ProducerEpoch), Records: records,
		})
	}

	resp := &kmsg.TxnOffsetCommitResponse{Version: req.Version}
	for _, t := range result.Topics {
		topic := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, topic)
	}
	out.Reply(c, resp)
}

// toOffsetCommit returns the OffsetCommit with the same member and offsets, so that both APIs share their
// validation. Its version is 10 if topics are named by id, and otherwise 8.
func toOffsetCommit(req *kmsg.TxnOffsetCommitRequest) *kmsg.OffsetCommitRequest {
	commitReq := &kmsg.OffsetCommitRequest{
		Version:    8,
		Group:      req.Group,
		Generation: req.Generation,
		MemberID:   req.MemberID,
		InstanceID: req.InstanceID,
	}
	if req.Version >= txnTopicIDVersion {
		commitReq.Version = 10
	}
	for _, t := range req.Topics {
		topic := kmsg.OffsetCommitRequestTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{
				Partition:   p.Partition,
				Offset:      p.Offset,
				LeaderEpoch: p.LeaderEpoch,
				Metadata:    p.Metadata,
			})
		}
		commitReq.Topics = append(commitReq.Topics, topic)
	}
	return commitReq
}

// validateTxnMember fences by generation or member epoch (KIP-447). Unlike a plain commit,
// a transactional one need not name a member, even if the group has some.
func (s *Store) validateTxnMember(req *kmsg.OffsetCommitRequest, at shard.EventTime) error {
	if req.Generation < 0 && req.MemberID == "" && req.InstanceID == nil {
		return nil
	}
	return s.shard.LookupOrSimple(req.Group).ValidateTxnCommit(req, at)
}
