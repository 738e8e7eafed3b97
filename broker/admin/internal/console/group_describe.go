package console

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file loads the details of consumer groups. In its results, a nil number is unknown, and list makes a
// nil slice encode as [] rather than null.

// groupLoader fills in listed groups from their coordinators' responses.
type groupLoader struct {
	r    *request
	byID map[string]*group
}

// describeGroups adds members, rebalances, offsets and lag to the groups.
func describeGroups(r *request, groups []*group) {
	l := groupLoader{r, map[string]*group{}}
	// Each coordinator gets up to three requests: one for its classic groups, one for its KIP-848 groups,
	// and one for the committed offsets of both.
	classic := map[metadata.NodeID]*kmsg.DescribeGroupsRequest{}
	consumer := map[metadata.NodeID]*kmsg.ConsumerGroupDescribeRequest{}
	commits := map[metadata.NodeID]*kmsg.OffsetFetchRequest{}
	for _, g := range groups {
		l.byID[g.ID], g.positions = g, map[*metadata.Partition]*position{}
		node := g.Coordinator
		if strings.EqualFold(g.Type, "consumer") {
			consumer[node] = cmp.Or(consumer[node], kmsg.NewPtrConsumerGroupDescribeRequest())
			consumer[node].Groups = append(consumer[node].Groups, g.ID)
		} else {
			classic[node] = cmp.Or(classic[node], kmsg.NewPtrDescribeGroupsRequest())
			classic[node].Groups = append(classic[node].Groups, g.ID)
		}
		all := kmsg.NewOffsetFetchRequestGroup() // without a topic list, it asks for all topics
		all.Group = g.ID
		commits[node] = cmp.Or(commits[node], kmsg.NewPtrOffsetFetchRequest())
		commits[node].Groups = append(commits[node].Groups, all)
	}
	for _, resp := range send[*kmsg.DescribeGroupsResponse](r, classic) {
		for i := range resp.Groups {
			l.addClassic(&resp.Groups[i])
		}
	}
	for _, resp := range send[*kmsg.ConsumerGroupDescribeResponse](r, consumer) {
		for i := range resp.Groups {
			l.addConsumer(&resp.Groups[i])
		}
	}
	for _, resp := range send[*kmsg.OffsetFetchResponse](r, commits) {
		for i := range resp.Groups {
			l.addCommits(&resp.Groups[i])
		}
	}
	l.addLag()
}

// group returns the group of a successful response entry, or nil.
func (l groupLoader) group(id string, errorCode int16) *group {
	if err := kerr.ErrorForCode(errorCode); err != nil {
		l.r.warn("group %q: %v", id, err)
		return nil
	}
	return l.byID[id]
}

func (l groupLoader) addClassic(d *kmsg.DescribeGroupsResponseGroup) {
	g := l.group(d.Group, d.ErrorCode)
	if g == nil {
		return
	}
	g.State, g.Assignor = d.State, d.Protocol
	l.addRebalances(g, &d.UnknownTags)
	for _, m := range d.Members {
		var assigned []topicPartitions
		if a := new(kmsg.ConsumerMemberAssignment); d.ProtocolType == "consumer" && a.ReadFrom(m.MemberAssignment) == nil {
			for _, t := range a.Topics {
				assigned = append(assigned, topicPartitions{t.Topic, list(t.Partitions)})
			}
		}
		l.addMember(g, member{m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, assigned})
	}
}

func (l groupLoader) addConsumer(d *kmsg.ConsumerGroupDescribeResponseGroup) {
	g := l.group(d.Group, d.ErrorCode)
	if g == nil {
		return
	}
	g.State, g.Assignor = d.State, d.AssignorName
	l.addRebalances(g, &d.UnknownTags)
	for _, m := range d.Members {
		var assigned []topicPartitions
		for _, t := range m.Assignment.TopicPartitions {
			assigned = append(assigned, topicPartitions{t.Topic, list(t.Partitions)})
		}
		l.addMember(g, member{m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, assigned})
	}
}

// addRebalances reads the group's rebalance history, which pawl's coordinators send in a tagged field.
func (l groupLoader) addRebalances(g *group, tags *kmsg.Tags) {
	var err error
	if g.rebalances, err = wire.RebalancesOf(tags); err != nil {
		l.r.warn("rebalances of group %q: %v", g.ID, err)
	}
}

// addMember adds m to the group and records it as the consumer of its assigned partitions. It hides the
// topics that the caller may not describe.
func (l groupLoader) addMember(g *group, m member) {
	m.Assignment = list(slices.DeleteFunc(m.Assignment, func(t topicPartitions) bool { return !l.r.mayDescribe(topicResource, t.Topic) }))
	for _, t := range m.Assignment {
		for _, index := range t.Partitions {
			if p := l.position(g, t.Topic, index); p != nil {
				p.Member = m.ID
			}
		}
	}
	g.members = append(g.members, m)
	g.MemberCount++
}

// addCommits records the group's committed offsets. A negative offset means that nothing is committed.
func (l groupLoader) addCommits(d *kmsg.OffsetFetchResponseGroup) {
	g := l.group(d.Group, d.ErrorCode)
	if g == nil {
		return
	}
	// A non-nil Lag tells addLag that the group's committed offsets are known.
	g.Lag = new(int64)
	for _, t := range d.Topics {
		if topic, ok := l.r.image.TopicByID(t.TopicID); ok {
			t.Topic = topic.Name // version 10 has only the id
		}
		if !l.r.mayDescribe(topicResource, t.Topic) {
			continue
		}
		for _, commit := range t.Partitions {
			if p := l.position(g, t.Topic, commit.Partition); p != nil && commit.Offset >= 0 {
				p.Committed = &commit.Offset
			}
		}
	}
}

// position returns the group's entry for a partition, creating it on first use. It returns nil if there is
// no such partition.
func (l groupLoader) position(g *group, topic string, index int32) *position {
	p, ok := l.r.partition(topic, index)
	if ok && g.positions[p] == nil {
		g.positions[p] = &position{Topic: topic, Partition: index}
	}
	return g.positions[p]
}

// addLag sets each group's lag: the records from the committed offset, or from the log start if that is
// later or nothing is committed, to the high watermark. It also sets the groups' topics.
func (l groupLoader) addLag() {
	var partitions []*metadata.Partition
	for _, g := range l.byID {
		partitions = slices.AppendSeq(partitions, maps.Keys(g.positions))
	}
	// Sort by topic, so that the ListOffsets requests name each topic once.
	slices.SortFunc(partitions, func(a, b *metadata.Partition) int { return slices.Compare(a.Topic[:], b.Topic[:]) })
	starts, ends := logBounds(l.r, partitions)
	for _, g := range l.byID {
		commitsKnown := g.Lag != nil
		for partition, p := range g.positions {
			from := lookup(starts, partition) // a copy of the log start offset, or nil if it is unknown
			if from != nil && p.Committed != nil {
				// Lost counts the offsets that were deleted before the group consumed them.
				*from, p.Lost = max(*from, *p.Committed), max(*from-*p.Committed, 0)
			}
			if p.EndOffset = lookup(ends, partition); commitsKnown {
				p.Lag = distance(from, p.EndOffset)
			}
			// add returns nil if either term is nil, so one unknown partition makes the total unknown.
			g.Lag, g.Topics = add(g.Lag, p.Lag), append(g.Topics, p.Topic)
		}
		slices.Sort(g.Topics)
		g.Topics = list(slices.Compact(g.Topics))
	}
}
