package group

import (
	"errors"
	"math"
	"time"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Upper bounds on the bytes that a batch and a record need besides keys and values.
const (
	batchOverhead  = 61
	recordOverhead = 32
)

// sizeInBatch is an upper bound of what a record adds to a batch.
func (r Record) sizeInBatch() int { return recordOverhead + len(r.Key) + len(r.Value) }

// Batches splits records, in order, into batches of at most maxBytes. A larger record gets a
// batch of its own. An operation that must be atomic limits its records to one batch; others,
// such as deleting all offsets of a group, may span several.
func Batches(records []Record, maxBytes int) (batches [][]Record) {
	start, size := 0, batchOverhead
	for i, r := range records {
		size += r.sizeInBatch()
		if size > maxBytes && i > start {
			batches = append(batches, records[start:i])
			start, size = i, batchOverhead+r.sizeInBatch()
		}
	}
	if start < len(records) {
		batches = append(batches, records[start:])
	}
	return batches
}

func init() {
	register((*Shard).offsetCommit, coordination.Routing[*kmsg.OffsetCommitRequest, *kmsg.OffsetCommitResponse]{
		Key: func(r *kmsg.OffsetCommitRequest) (string, error) { return r.Group, nil },
	})
}

// offsetCommit commits a group's offsets. An unknown partition and too much metadata fail
// only that partition. Any other error fails all partitions that exist.
func (s *Shard) offsetCommit(c wire.Caller, _ *wire.Request, body *kmsg.OffsetCommitRequest, at Moment, out *Out) {
	resp := body.ResponseKind().(*kmsg.OffsetCommitResponse)
	// An id without a group counts as a simple group, which has no members: its clients assign their own partitions.
	memberErr := s.lookupOrSimple(body.Group).validateCommit(body, at)
	records, err := s.buildCommitRecords(body, resp, memberErr, at)
	if err != nil {
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				if p := &resp.Topics[i].Partitions[j]; !isUnknownPartition(p.ErrorCode) {
					p.ErrorCode = wire.Code(err)
				}
			}
		}
	} else {
		out.Records = append(out.Records, records...)
	}
	out.reply(c, resp)
}

func isUnknownPartition(code int16) bool {
	return code == wire.Code(metadata.ErrUnknownTopic) || code == wire.Code(metadata.ErrUnknownTopicID)
}

// buildCommitRecords returns the records of an OffsetCommit, and puts the errors of single partitions in resp. If it
// returns an error, the whole request fails.
//
// memberErr is the result of validating the request's member and epoch. It is returned, with one exception
// (KIP-1251): a member of a consumer or streams group may commit with an older epoch than its current one, if it has
// owned every partition of the request since that epoch.
func (s *Shard) buildCommitRecords(body *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, memberErr error, at Moment) ([]Record, error) {
	initCommitResponse(body, resp)
	if !fitsStringField(body.Group) {
		return nil, wire.ErrInvalidGroupID
	}
	// staleMember is the member if the request has an older epoch, and otherwise nil. acceptOldEpoch is whether the
	// exception applies; the loop clears it at the first partition that the member has not owned for long
	// enough. The exception does not cover a request version that is too old for such a member
	// (ErrOldCommit).
	staleMember := s.staleOwner(body.Group, body.MemberID, body.Generation)
	acceptOldEpoch := staleMember != nil && !errors.Is(memberErr, wire.ErrOldCommit)
	var records []Record
	anyPartitionExists := false
	size := batchOverhead
	for i := range body.Topics {
		// From version 10, the request names topics by id.
		t, topicErr := s.lookupTopic(body.Version >= 10, body.Topics[i].TopicID, body.Topics[i].Topic)
		for j := range body.Topics[i].Partitions {
			p, result := &body.Topics[i].Partitions[j], &resp.Topics[i].Partitions[j]
			switch {
			case t == nil:
				result.ErrorCode = wire.Code(topicErr)
				continue
			case !validPartition(t, p.Partition):
				result.ErrorCode = wire.Code(metadata.ErrUnknownTopic)
				continue
			}
			anyPartitionExists = true
			if p.Metadata != nil && s.isMetadataTooLarge(*p.Metadata) {
				result.ErrorCode = wire.Code(wire.ErrMetadataTooLarge)
				continue
			}
			acceptOldEpoch = acceptOldEpoch && staleMember.ownedSince(body.Generation, t.ID, p.Partition)
			r := commitRecord(body, t, p, at)
			records = append(records, r)
			size += r.sizeInBatch()
		}
	}

	if !anyPartitionExists {
		return nil, nil // no partition exists, so memberErr is irrelevant
	}
	if memberErr != nil && !acceptOldEpoch {
		return nil, memberErr
	}
	if size > s.maxBatchBytes() {
		return nil, wire.ErrCommitTooLarge
	}
	return records, nil
}

// partitionOwner is a member whose group knows since which epoch it has owned each partition.
type partitionOwner interface {
	ownedSince(epoch int32, topic metadata.TopicID, index int32) bool
}

// staleOwner returns the member of a consumer or streams group if its epoch is later than the one that it
// claims, and otherwise nil.
func (s *Shard) staleOwner(group, id string, claimed int32) partitionOwner {
	if m := s.consumer.staleMember(group, id, claimed); m != nil {
		return m
	}
	if g := s.streams[group]; g != nil {
		if m := g.member(id); m != nil && claimed < m.Epoch {
			return taskOwner{g, m}
		}
	}
	return nil
}

// isMetadataTooLarge applies offset.metadata.max.bytes, which Kafka counts in UTF-16 code units.
func (s *Shard) isMetadataTooLarge(text string) bool {
	// A string never has more UTF-16 code units than bytes.
	if len(text) <= s.cfg.MaxMetadata {
		return false
	}
	units := 0
	for _, r := range text {
		units += utf16.RuneLen(r)
	}
	return units > s.cfg.MaxMetadata || !fitsStringField(text)
}

// initCommitResponse copies the request's topics and partitions to the response.
func initCommitResponse(body *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse) {
	resp.Topics = make([]kmsg.OffsetCommitResponseTopic, len(body.Topics))
	for i := range body.Topics {
		t := &resp.Topics[i]
		t.Topic, t.TopicID = body.Topics[i].Topic, body.Topics[i].TopicID
		t.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, len(body.Topics[i].Partitions))
		for j := range t.Partitions {
			t.Partitions[j].Partition = body.Topics[i].Partitions[j].Partition
		}
	}
}

// lookupTopic looks up a topic by id or by name, and returns the matching error if it does not
// exist.
func (s *Shard) lookupTopic(byID bool, id metadata.TopicID, name string) (*metadata.Topic, error) {
	if byID {
		if t, ok := s.image.LiveTopicByID(id); ok {
			return t, nil
		}
		return nil, metadata.ErrUnknownTopicID
	}
	if t, ok := s.image.Topic(name); ok {
		return t, nil
	}
	return nil, metadata.ErrUnknownTopic
}

// validPartition reports whether t, which may be nil, has a partition of that index.
func validPartition(t *metadata.Topic, index int32) bool {
	return t != nil && index >= 0 && index < t.Partitions
}

// commitRecord returns the record of one committed offset. Only version 1 lets the client set the commit
// time, and only versions 2 to 4 the retention.
func commitRecord(body *kmsg.OffsetCommitRequest, t *metadata.Topic, p *kmsg.OffsetCommitRequestTopicPartition, at Moment) Record {
	c := committedOffset{
		topicID: t.ID, offset: record.Offset(p.Offset), leaderEpoch: record.LeaderEpoch(p.LeaderEpoch),
		commitTime: at.Time(), expireTime: record.NoTimestamp,
	}
	if p.Metadata != nil {
		c.metadata = *p.Metadata
	}
	if body.Version == 1 && p.Timestamp >= 0 {
		c.commitTime = record.Timestamp(p.Timestamp)
	}
	if body.Version >= 2 && body.Version <= 4 && body.RetentionTimeMillis >= 0 {
		c.expireTime = addMillis(at.Time(), body.RetentionTimeMillis)
	}
	return Record{Key: encodeOffsetKey(offsetKey{body.Group, t.Name, p.Partition}), Value: encodeOffset(&c)}
}

// neverExpires is later than any wall time.
const neverExpires record.Timestamp = math.MaxInt64

// addMillis returns t + millis, or neverExpires on overflow.
func addMillis(t record.Timestamp, millis int64) record.Timestamp {
	if t > 0 && millis > int64(neverExpires-t) {
		return neverExpires
	}
	return t + record.Timestamp(millis)
}

func addDuration(t record.Timestamp, d time.Duration) record.Timestamp {
	return addMillis(t, d.Milliseconds())
}
