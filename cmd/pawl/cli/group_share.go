package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file describes share groups (KIP-932), and reads and changes their start offsets.

const shareGroupType = "share"

// describeShareGroup fills in d from ShareGroupDescribe.
func (d *describedGroup) describeShareGroup(ctx context.Context, client *kgo.Client) (partitionOwners, error) {
	req := kmsg.NewPtrShareGroupDescribeRequest()
	req.GroupIDs = []string{d.Group}
	shard := client.RequestSharded(ctx, req)[0]
	if shard.Err != nil {
		return nil, shard.Err
	}
	g := &shard.Resp.(*kmsg.ShareGroupDescribeResponse).Groups[0]
	if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
		return nil, err
	}
	d.Type, d.State, d.Protocol, d.Coordinator = shareGroupType, g.GroupState, g.Assignor, shard.Meta.NodeID
	owners := partitionOwners{}
	for _, m := range g.Members {
		assigned := 0
		for _, t := range m.Assignment.TopicPartitions {
			assigned += len(t.Partitions)
			owners.add(t.Topic, m.MemberID, t.Partitions)
		}
		d.addMember(m.MemberID, nil, m.ClientID, m.ClientHost, assigned)
	}
	return owners, d.addRebalances(&g.UnknownTags)
}

// requireShareOrUnused returns an error unless d is a share group, or the cluster could create one with its id.
func (d *describedGroup) requireShareOrUnused(ctx context.Context, client *kgo.Client) error {
	if d.Type == shareGroupType {
		return nil
	}
	if d.State != deadState {
		return fmt.Errorf("group %s: its type is %s, not share: choose another name", d.Group, d.Type)
	}
	_, err := d.describeShareGroup(ctx, client)
	switch {
	case IsUnsupported(err):
		return errors.New("share groups are not enabled: upgrade every node, and run pawl cluster upgrade")
	case errors.Is(err, kerr.GroupIDNotFound):
		return nil
	}
	return err
}

// fetchShareOffsets returns the start offsets of a share group. An offset is -1 until a member first fetches from
// its partition.
func fetchShareOffsets(ctx context.Context, admin *kadm.Client, group string) (kadm.ShareOffsets, error) {
	groups, err := admin.DescribeShareGroupOffsets(ctx, group)
	offsets := groups[group].Offsets
	if err := cmp.Or(err, groups[group].Err); err != nil {
		return nil, fmt.Errorf("group %s: %w", group, err)
	}
	// The caller retries after a failover. Any other error for a partition only leaves its offset unknown.
	if err := offsets.Error(); isFailover(err) {
		return nil, fmt.Errorf("group %s: %w", group, err)
	}
	return offsets, nil
}

// alterShareOffsets sets the start offsets of a share group without members. It creates the group if necessary.
func alterShareOffsets(ctx context.Context, admin *kadm.Client, group string, offsets kadm.Offsets) error {
	results, err := admin.AlterShareGroupOffsets(ctx, group, offsets)
	return explainBusyShareGroup(cmp.Or(err, results.Error()), group)
}

// explainBusyShareGroup explains NON_EMPTY_GROUP for a share group that has just been seen without members.
func explainBusyShareGroup(err error, group string) error {
	if !errors.Is(err, kerr.NonEmptyGroup) {
		return err
	}
	return fmt.Errorf("it has dead letters that are not written yet, or a new member: see pawl cluster health, and try again; "+
		"to discard the dead letters, run: pawl group config %s --unset %s", group, deadLetterTopicSetting)
}

// addShareOffsets adds the start offsets and the lag, which the broker computes.
func (d *describedGroup) addShareOffsets(ctx context.Context, admin *kadm.Client, owners partitionOwners) error {
	offsets, err := fetchShareOffsets(ctx, admin, d.Group)
	if err != nil || len(offsets) == 0 {
		return err
	}
	var topics kadm.TopicsSet
	offsets.Each(func(o kadm.ShareOffset) { topics.Add(o.Topic, o.Partition) })
	ends, err := admin.ListEndOffsets(ctx, topics.Topics()...)
	if err != nil {
		return err
	}
	for _, o := range offsets.Sorted() {
		c := describedCommit{Topic: o.Topic, Partition: o.Partition, Committed: -1, End: -1, Lag: -1, Members: owners[o.Topic][o.Partition]}
		if o.Err == nil {
			c.Committed, c.Lag = o.StartOffset, o.Lag
			d.Lag += max(o.Lag, 0)
		}
		if end, ok := ends.Lookup(o.Topic, o.Partition); ok && end.Err == nil {
			c.End = end.Offset
		}
		d.Partitions = append(d.Partitions, c)
	}
	return nil
}

func (d *describedGroup) writeSharePartitions(w io.Writer) {
	Row(w, "TOPIC", "PARTITION", "START", "END", "LAG", "MEMBERS")
	for _, c := range d.Partitions {
		Row(w, c.Topic, c.Partition, c.Committed, c.End, c.Lag, len(c.Members))
	}
}
