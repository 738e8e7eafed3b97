package backup

// This file reads and restores the offsets of groups.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/backup/backupwire"
	"github.com/pawlbroker/pawl/storage/record"
)

const groupsPerRequest = 100

// groupOffset is a group's offset in a topic that is known by its id or, in older responses, by its name.
type groupOffset struct {
	group   string
	share   bool
	topicID [16]byte
	Offset
}

// readOffsets returns the start offsets of all share groups, or the committed offsets of all other groups. It reads
// each shard, that is, each partition of __consumer_offsets, from its leader.
func (c *client) readOffsets(topo *topology, share bool) ([]groupOffset, error) {
	coordinators := topo.leadersOf(metadata.ConsumerOffsets)
	byShard := make([][]groupOffset, len(coordinators))
	read := c.readCommittedOffsets
	if share {
		read = c.readStartOffsets
	}
	err := c.env.forEach(len(coordinators), requestWorkers, func(shard int) error {
		groups, err := c.listGroups(coordinators[shard], int32(shard), share)
		if err != nil {
			return wrapf(err, "list the groups of %s-%d", metadata.ConsumerOffsets, shard)
		}
		for batch := range slices.Chunk(groups, groupsPerRequest) {
			offsets, err := read(coordinators[shard], batch)
			if err != nil {
				return err
			}
			byShard[shard] = append(byShard[shard], offsets...)
		}
		return nil
	})
	return slices.Concat(byShard...), err
}

func (c *client) listGroups(node, shard int32, share bool) (groups []string, err error) {
	req := kmsg.NewPtrListGroupsRequest()
	backupwire.SetShard(&req.UnknownTags, shard)
	resp, err := send[*kmsg.ListGroupsResponse](c, node, req)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		if strings.EqualFold(g.GroupType, "share") == share {
			groups = append(groups, g.Group)
		}
	}
	return groups, brokerError(resp.ErrorCode, nil)
}

func (c *client) readCommittedOffsets(node int32, groups []string) (offsets []groupOffset, err error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	for _, id := range groups {
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1})
	}
	resp, err := send[*kmsg.OffsetFetchResponse](c, node, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) != len(groups) {
		return nil, errIncomplete
	}
	for _, g := range resp.Groups {
		err := brokerError(g.ErrorCode, nil)
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, brokerError(p.ErrorCode, nil))
				o := Offset{t.Topic, p.Partition, record.Offset(p.Offset), Text(orEmpty(p.Metadata))}
				offsets = append(offsets, groupOffset{group: g.Group, topicID: t.TopicID, Offset: o})
			}
		}
		if err != nil {
			return nil, wrapf(err, "read the offsets of group %q", g.Group)
		}
	}
	return offsets, nil
}

func (c *client) readStartOffsets(node int32, groups []string) (offsets []groupOffset, err error) {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, id := range groups {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: id})
	}
	resp, err := send[*kmsg.DescribeShareGroupOffsetsResponse](c, node, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) != len(groups) {
		return nil, errIncomplete
	}
	for _, g := range resp.Groups {
		err := brokerError(g.ErrorCode, g.ErrorMessage)
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, brokerError(p.ErrorCode, p.ErrorMessage))
				o := Offset{Topic: t.Topic, Partition: p.Partition, Offset: record.Offset(p.StartOffset)}
				offsets = append(offsets, groupOffset{group: g.GroupID, share: true, topicID: t.TopicID, Offset: o})
			}
		}
		if err != nil {
			return nil, wrapf(err, "read the offsets of share group %q", g.GroupID)
		}
	}
	return offsets, nil
}

// collectGroups builds the list of groups for the backup's manifest m, in which the topics must already be filled in.
// It drops the offsets of topics that m lacks. An offset beyond the end of its partition, which an administrator or
// an unclean election can cause, is lowered to that end.
func collectGroups(m *Manifest, offsets []groupOffset, settings map[string]resourceSettings) (groups []Group) {
	byName, byID := map[string]*Topic{}, map[string]*Topic{}
	for i := range m.Topics {
		byName[m.Topics[i].Name], byID[m.Topics[i].ID] = &m.Topics[i], &m.Topics[i]
	}
	byGroup := map[string]Group{}
	for _, o := range offsets {
		t := byID[fmt.Sprintf("%x", o.topicID)]
		if o.topicID == [16]byte{} {
			t = byName[o.Topic]
		}
		if t == nil || o.Offset.Offset < 0 || int(o.Partition) >= len(t.Partitions) {
			continue
		}
		o.Topic, o.Offset.Offset = t.Name, min(o.Offset.Offset, t.Partitions[o.Partition].End)
		g := byGroup[o.group]
		if g.Share != o.share { // the group has changed its type between the two reads
			g = Group{Share: o.share}
		}
		g.Offsets = append(g.Offsets, o.Offset)
		byGroup[o.group] = g
	}
	for id, s := range settings { //pawl:unordered each by itself
		g := byGroup[id]
		g.Settings = s.own
		byGroup[id] = g
	}
	for id, g := range byGroup { //pawl:unordered sorted below
		g.ID = Text(id)
		slices.SortStableFunc(g.Offsets, func(a, b Offset) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		groups = append(groups, g)
	}
	slices.SortStableFunc(groups, func(a, b Group) int { return cmp.Compare(a.ID, b.ID) })
	return groups
}

// findCoordinator returns a group's coordinator. The request also creates __consumer_offsets if that is missing.
func (c *client) findCoordinator(group string) (node int32, err error) {
	resp, err := send[*kmsg.FindCoordinatorResponse](c, c.node, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}})
	if err != nil {
		return 0, err
	}
	if len(resp.Coordinators) != 1 {
		return 0, errIncomplete
	}
	found := resp.Coordinators[0]
	return found.NodeID, brokerError(found.ErrorCode, found.ErrorMessage)
}

// checkMayRestore returns an error if ACLs forbid restoring a group. It changes nothing.
func (c *client) checkMayRestore(g Group) error {
	if len(g.Offsets) > 0 {
		// A heartbeat needs Read on the group, as a commit does. Without a member id it has no effect.
		resp, err := send[*kmsg.HeartbeatResponse](c, c.node, &kmsg.HeartbeatRequest{Group: string(g.ID), Generation: -1})
		if err != nil {
			return err
		}
		if resp.ErrorCode == kerr.GroupAuthorizationFailed.Code {
			return kerr.GroupAuthorizationFailed
		}
	}
	if len(g.Settings) == 0 {
		return nil
	}
	const validateOnly = true
	return c.alterSettings(kmsg.ConfigResourceTypeGroupConfig, string(g.ID), nil, validateOnly)
}

// writeOffsets sets a group's offsets in one topic.
func (c *client) writeOffsets(group string, share bool, topic *topicInfo, offsets []Offset) error {
	node, err := c.findCoordinator(group)
	switch {
	case err != nil:
	case share:
		err = c.writeStartOffsets(node, group, topic, offsets)
	default:
		err = c.commitOffsets(node, group, topic, offsets)
	}
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.NonEmptyGroup) || errors.Is(err, kerr.RebalanceInProgress) {
		return fmt.Errorf("group %q has members or pending dead letters; stop its members and repeat the command, or add --skip-offsets", group)
	}
	return wrapf(err, "restore the offsets of group %q", group)
}

// commitOffsets commits without leader epochs, since those of the restored partitions start again.
func (c *client) commitOffsets(node int32, group string, topic *topicInfo, offsets []Offset) error {
	t := kmsg.OffsetCommitRequestTopic{Topic: topic.name, TopicID: topic.id}
	for _, o := range offsets {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = o.Partition, int64(o.Offset), new(string(o.Metadata))
		t.Partitions = append(t.Partitions, p)
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Topics = group, []kmsg.OffsetCommitRequestTopic{t}
	resp, err := send[*kmsg.OffsetCommitResponse](c, node, req)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return errIncomplete
	}
	for _, p := range resp.Topics[0].Partitions {
		err = cmp.Or(err, brokerError(p.ErrorCode, nil))
	}
	return err
}

func (c *client) writeStartOffsets(node int32, group string, topic *topicInfo, offsets []Offset) error {
	t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic.name}
	for _, o := range offsets {
		t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: o.Partition, StartOffset: int64(o.Offset)})
	}
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{t}}
	resp, err := send[*kmsg.AlterShareGroupOffsetsResponse](c, node, req)
	if err != nil {
		return err
	}
	err = brokerError(resp.ErrorCode, resp.ErrorMessage)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, brokerError(p.ErrorCode, p.ErrorMessage))
		}
	}
	return err
}
