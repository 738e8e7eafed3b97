package console

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file loads the details of groups. In its results, a nil number is unknown.

// groupLoader fills in listed groups from their coordinators' responses.
type groupLoader struct {
	r    *request
	byID map[string]*group
	// shows reports whether the results include a topic.
	shows func(topic string) bool
}

// describeGroups adds members, rebalances, offsets and lag to the groups, for the topics that shows selects.
func describeGroups(r *request, groups []*group, shows func(topic string) bool) {
	l := groupLoader{r, map[string]*group{}, shows}
	// Each coordinator gets one request for its groups of each type, and one for their committed offsets.
	var share, streams []*group
	classic := map[metadata.NodeID]*kmsg.DescribeGroupsRequest{}
	consumer := map[metadata.NodeID]*kmsg.ConsumerGroupDescribeRequest{}
	commits := map[metadata.NodeID]*kmsg.OffsetFetchRequest{}
	for _, g := range groups {
		l.byID[g.ID] = g
		g.positions = map[*metadata.Partition]*position{}
		node := g.Coordinator
		switch {
		case g.hasType("share"):
			share = append(share, g)
			continue // it commits no offsets
		case g.hasType("streams"):
			streams = append(streams, g)
		case g.hasType("consumer"):
			consumer[node] = cmp.Or(consumer[node], kmsg.NewPtrConsumerGroupDescribeRequest())
			consumer[node].Groups = append(consumer[node].Groups, g.ID)
		default:
			classic[node] = cmp.Or(classic[node], kmsg.NewPtrDescribeGroupsRequest())
			classic[node].Groups = append(classic[node].Groups, g.ID)
		}
		all := kmsg.NewOffsetFetchRequestGroup() // without a topic list, it asks for all topics
		all.Group = g.ID
		commits[node] = cmp.Or(commits[node], kmsg.NewPtrOffsetFetchRequest())
		commits[node].Groups = append(commits[node].Groups, all)
	}

	for _, resp := range sendAll[*kmsg.DescribeGroupsResponse](r, classic) {
		for i := range resp.Groups {
			l.addClassic(&resp.Groups[i])
		}
	}
	for _, resp := range sendAll[*kmsg.ConsumerGroupDescribeResponse](r, consumer) {
		for i := range resp.Groups {
			l.addConsumer(&resp.Groups[i])
		}
	}
	for _, resp := range sendAll[*kmsg.OffsetFetchResponse](r, commits) {
		for i := range resp.Groups {
			l.addCommits(&resp.Groups[i])
		}
	}
	l.loadShareGroups(share)
	l.loadStreamsGroups(streams)
	l.addLag()
}

// groupOfEntry returns the group of a successful response entry, or nil.
func (l groupLoader) groupOfEntry(id string, errorCode int16) *group {
	if err := kerr.ErrorForCode(errorCode); err != nil {
		l.r.warn("group %q: %v", id, err)
		return nil
	}
	return l.byID[id]
}

func (l groupLoader) addClassic(described *kmsg.DescribeGroupsResponseGroup) {
	g := l.groupOfEntry(described.Group, described.ErrorCode)
	if g == nil {
		return
	}
	g.State, g.Assignor = described.State, described.Protocol
	l.addRebalances(g, &described.UnknownTags)
	for _, m := range described.Members {
		var assigned []topicPartitions
		if described.ProtocolType == "consumer" {
			assigned = decodeAssignment(m.MemberAssignment)
		}
		l.addMember(g, member{ID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.ClientHost, Assignment: assigned})
	}
}

// decodeAssignment decodes the assignment of a classic consumer. It returns nil if data is malformed.
func decodeAssignment(data []byte) []topicPartitions {
	var assignment kmsg.ConsumerMemberAssignment
	if err := assignment.ReadFrom(data); err != nil {
		return nil
	}
	var assigned []topicPartitions
	for _, t := range assignment.Topics {
		assigned = append(assigned, topicPartitions{t.Topic, emptyIfNil(t.Partitions)})
	}
	return assigned
}

func (l groupLoader) addConsumer(described *kmsg.ConsumerGroupDescribeResponseGroup) {
	g := l.groupOfEntry(described.Group, described.ErrorCode)
	if g == nil {
		return
	}
	g.State = described.State
	g.Assignor = described.AssignorName
	l.addRebalances(g, &described.UnknownTags)
	for _, m := range described.Members {
		var assigned []topicPartitions
		for _, t := range m.Assignment.TopicPartitions {
			assigned = append(assigned, topicPartitions{t.Topic, emptyIfNil(t.Partitions)})
		}
		l.addMember(g, member{ID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.ClientHost, Assignment: assigned})
	}
}

// addRebalances reads the group's rebalance history, which pawl's coordinators send in a tagged field.
func (l groupLoader) addRebalances(g *group, tags *kmsg.Tags) {
	var err error
	if g.rebalances, err = wire.RebalancesOf(tags); err != nil {
		l.r.warn("rebalances of group %q: %v", g.ID, err)
	}
}

// addMember adds m to the group and records it as the consumer of its assigned partitions. It hides the topics that
// are not shown. The partitions of a share group have no single consumer, so none is recorded for them.
func (l groupLoader) addMember(g *group, m member) {
	isHidden := func(t topicPartitions) bool { return !l.shows(t.Topic) }
	m.Assignment = emptyIfNil(slices.DeleteFunc(m.Assignment, isHidden))
	for _, t := range m.Assignment {
		for _, index := range t.Partitions {
			if p := l.ensurePosition(g, t.Topic, index); p != nil && !g.hasType("share") {
				p.Member = m.ID
			}
		}
	}
	g.members = append(g.members, m)
	g.MemberCount++
}

// addCommits records the group's committed offsets. A negative offset means that nothing is committed.
func (l groupLoader) addCommits(fetched *kmsg.OffsetFetchResponseGroup) {
	g := l.groupOfEntry(fetched.Group, fetched.ErrorCode)
	if g == nil {
		return
	}
	// A non-nil Lag tells addLag that the group's committed offsets are known.
	g.Lag = new(int64)
	for _, t := range fetched.Topics {
		if topic, ok := l.r.image.LiveTopicByID(t.TopicID); ok {
			t.Topic = topic.Name // version 10 has only the id
		}
		if !l.shows(t.Topic) {
			continue
		}
		for _, commit := range t.Partitions {
			if p := l.ensurePosition(g, t.Topic, commit.Partition); p != nil && commit.Offset >= 0 {
				p.Committed = &commit.Offset
			}
		}
	}
}

// ensurePosition returns the group's entry for a partition, creating it on first use. It returns nil if there is
// no such partition.
func (l groupLoader) ensurePosition(g *group, topic string, index int32) *position {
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
			from := lookupOrNil(starts, partition) // a copy of the log start offset, or nil if it is unknown
			p.EndOffset = lookupOrNil(ends, partition)
			switch {
			case g.hasType("share"):
				// loadShareGroups has already set the lag. This leaves out the records below the log start offset.
				p.limitShareLag(from)
			case from != nil && p.Committed != nil:
				// Lost counts the offsets that were deleted before the group consumed them.
				p.Lost = max(*from-*p.Committed, 0)
				p.Lag = offsetSpan(new(max(*from, *p.Committed)), p.EndOffset)
			case commitsKnown:
				p.Lag = offsetSpan(from, p.EndOffset)
			}
			// One unknown partition makes the total unknown.
			g.Lag = addOrNil(g.Lag, p.Lag)
			g.Topics = append(g.Topics, p.Topic)
		}
		slices.Sort(g.Topics)
		g.Topics = emptyIfNil(slices.Compact(g.Topics))
	}
}
