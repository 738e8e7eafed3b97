package console

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file loads the details of share groups.

// loadShareGroups adds the members and start offsets of share groups.
func (l groupLoader) loadShareGroups(groups []*group) {
	members := map[metadata.NodeID]*kmsg.ShareGroupDescribeRequest{}
	offsets := map[metadata.NodeID]*kmsg.DescribeShareGroupOffsetsRequest{}
	for _, g := range groups {
		node := g.Coordinator
		members[node] = cmp.Or(members[node], kmsg.NewPtrShareGroupDescribeRequest())
		members[node].GroupIDs = append(members[node].GroupIDs, g.ID)
		offsets[node] = cmp.Or(offsets[node], kmsg.NewPtrDescribeShareGroupOffsetsRequest())
		offsets[node].Groups = append(offsets[node].Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: g.ID})
	}
	for _, resp := range sendAll[*kmsg.ShareGroupDescribeResponse](l.r, members) {
		for i := range resp.Groups {
			l.addShare(&resp.Groups[i])
		}
	}
	for _, resp := range sendAll[*kmsg.DescribeShareGroupOffsetsResponse](l.r, offsets) {
		for i := range resp.Groups {
			l.addStartOffsets(&resp.Groups[i])
		}
	}
}

func (l groupLoader) addShare(described *kmsg.ShareGroupDescribeResponseGroup) {
	g := l.groupOfEntry(described.GroupID, described.ErrorCode)
	if g == nil {
		return
	}
	g.State, g.Assignor = described.GroupState, described.Assignor
	l.addRebalances(g, &described.UnknownTags)
	for _, m := range described.Members {
		var assigned []topicPartitions
		for _, t := range m.Assignment.TopicPartitions {
			assigned = append(assigned, topicPartitions{t.Topic, emptyIfNil(t.Partitions)})
		}
		l.addMember(g, member{ID: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost, Assignment: assigned})
	}
}

// addStartOffsets records a share group's start offsets as its committed offsets, and the lag that the
// coordinator has computed. Both are negative until a member first fetches from the partition.
func (l groupLoader) addStartOffsets(described *kmsg.DescribeShareGroupOffsetsResponseGroup) {
	g := l.groupOfEntry(described.GroupID, described.ErrorCode)
	if g == nil {
		return
	}
	g.Lag = new(int64)
	for _, t := range described.Topics {
		if !l.shows(t.Topic) {
			continue
		}
		for _, o := range t.Partitions {
			p := l.ensurePosition(g, t.Topic, o.Partition)
			err := kerr.ErrorForCode(o.ErrorCode)
			if err != nil {
				l.r.warn("group %q, %s/%d: %v", g.ID, t.Topic, o.Partition, err)
			} else if p != nil && o.StartOffset >= 0 && o.Lag >= 0 {
				p.Committed, p.Lag = &o.StartOffset, &o.Lag
			}
		}
	}
}

// limitShareLag caps a share partition's lag at the number of records that the log still has, and counts the excess as
// lost. The distance from the group's start offset to the log's would overstate the loss, because the group may have
// finished some of the records in between.
func (p *position) limitShareLag(logStart *int64) {
	retained := offsetSpan(logStart, p.EndOffset)
	if retained != nil && p.Lag != nil && *p.Lag > *retained {
		p.Lost, p.Lag = *p.Lag-*retained, retained
	}
}
