package kclient

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// GroupOffset is a committed offset, or the start offset of a share group.
type GroupOffset struct {
	// A response may have only the topic's name or only its id. A request needs both.
	TopicPartition
	TopicID  [16]byte
	Offset   int64 // negative if there is none
	Metadata string
	ShareLag int64 // the unfinished records of a share group; negative if unknown
	Err      error
}

// GroupOffsets are the offsets of one group.
type GroupOffsets struct {
	Group   string
	Offsets []GroupOffset
	Tags    kmsg.Tags // of the response's entry
	Err     error
}

// FirstErr returns the group's error, or else that of a partition.
func (g GroupOffsets) FirstErr() error {
	err := g.Err
	for _, o := range g.Offsets {
		err = cmp.Or(err, o.Err)
	}
	return err
}

// Lookup returns the offset in a partition, or -1.
func (g GroupOffsets) Lookup(topic string, partition int32) (offset int64, ok bool) {
	for _, o := range g.Offsets {
		if o.Partition == partition && o.Topic == topic {
			return o.Offset, true
		}
	}
	return -1, false
}

// CommittedOffsets returns all committed offsets of some groups of one coordinator.
func (c *Client) CommittedOffsets(coordinator int32, groups ...string) ([]GroupOffsets, error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	for _, id := range groups {
		req.Group = id // before version 8, a request has one group
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1})
	}
	return c.OffsetFetch(coordinator, req)
}

// OffsetFetch sends a request, and returns an entry for each of req.Groups.
func (c *Client) OffsetFetch(coordinator int32, req *kmsg.OffsetFetchRequest) (results []GroupOffsets, err error) {
	resp, err := Send[*kmsg.OffsetFetchResponse](c, coordinator, req)
	if err != nil {
		return nil, err
	}
	for _, g := range fetchedGroups(req, resp) {
		result := GroupOffsets{Group: g.Group, Tags: g.UnknownTags, Err: kerr.ErrorForCode(g.ErrorCode)}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				result.Offsets = append(result.Offsets, GroupOffset{
					TopicPartition: TopicPartition{t.Topic, p.Partition}, TopicID: t.TopicID,
					Offset: p.Offset, Metadata: orEmpty(p.Metadata), Err: kerr.ErrorForCode(p.ErrorCode),
				})
			}
		}
		results = append(results, result)
	}
	if len(results) != len(req.Groups) {
		return nil, ErrIncomplete
	}
	return results, nil
}

// fetchedGroups returns the groups of a response of any version.
func fetchedGroups(req *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) []kmsg.OffsetFetchResponseGroup {
	const firstBatchedVersion = 8
	if resp.Version >= firstBatchedVersion {
		return resp.Groups
	}
	g := kmsg.OffsetFetchResponseGroup{Group: req.Group, ErrorCode: resp.ErrorCode}
	for _, t := range resp.Topics {
		topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition(p))
		}
		g.Topics = append(g.Topics, topic)
	}
	return []kmsg.OffsetFetchResponseGroup{g}
}

// ShareOffsets returns all start offsets of some share groups of one coordinator. An offset is negative until a member
// first fetches from its partition.
func (c *Client) ShareOffsets(coordinator int32, groups ...string) (results []GroupOffsets, err error) {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, id := range groups {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: id})
	}
	resp, err := Send[*kmsg.DescribeShareGroupOffsetsResponse](c, coordinator, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) != len(groups) {
		return nil, ErrIncomplete
	}
	for _, g := range resp.Groups {
		result := GroupOffsets{Group: g.GroupID, Err: BrokerError(g.ErrorCode, g.ErrorMessage)}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				result.Offsets = append(result.Offsets, GroupOffset{
					TopicPartition: TopicPartition{t.Topic, p.Partition}, TopicID: t.TopicID,
					Offset: p.StartOffset, ShareLag: p.Lag, Err: BrokerError(p.ErrorCode, p.ErrorMessage),
				})
			}
		}
		results = append(results, result)
	}
	return results, nil
}

// Committer is the sender of a commit. Without a member, its generation is -1 and the group must be empty.
type Committer struct {
	Group, MemberID string
	Generation      int32
}

// Commit commits offsets without leader epochs.
func (c *Client) Commit(coordinator int32, as Committer, offsets []GroupOffset) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = as.Group, as.MemberID, as.Generation
	for _, topic := range GroupBy(offsets, func(o GroupOffset) string { return o.Topic }) {
		t := kmsg.OffsetCommitRequestTopic{Topic: topic[0].Topic, TopicID: topic[0].TopicID}
		for _, o := range topic {
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset, p.Metadata = o.Partition, o.Offset, &o.Metadata
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := Send[*kmsg.OffsetCommitResponse](c, coordinator, req)
	if err != nil {
		return err
	}
	if len(resp.Topics) != len(req.Topics) {
		return ErrIncomplete
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return err
}

// AlterShareOffsets sets the start offsets of a share group without members. It creates the group if necessary.
func (c *Client) AlterShareOffsets(coordinator int32, group string, offsets []GroupOffset) error {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group}
	for _, topic := range GroupBy(offsets, func(o GroupOffset) string { return o.Topic }) {
		t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic[0].Topic}
		for _, o := range topic {
			t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: o.Partition, StartOffset: o.Offset})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := Send[*kmsg.AlterShareGroupOffsetsResponse](c, coordinator, req)
	if err != nil {
		return err
	}
	err = BrokerError(resp.ErrorCode, resp.ErrorMessage)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, BrokerError(p.ErrorCode, p.ErrorMessage))
		}
	}
	return err
}
