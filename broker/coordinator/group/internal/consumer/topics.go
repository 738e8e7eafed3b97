package consumer

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
)

// subscribedTopics lists the existing topics that the members subscribe to.
type subscribedTopics struct {
	topics   []assignor.Topic // sorted by id
	members  []*member        // sorted by id
	byMember [][]int32        // for each of members, ascending indexes into topics
}

// subscribedTopics returns the subscribed topics after the update, and caches them. It costs
// O(members), plus the topic lookups of each distinct subscription.
func (u *memberUpdate) subscribedTopics() *subscribedTopics {
	if u.topics != nil {
		return u.topics
	}
	result := &subscribedTopics{members: u.membersAfter()}
	lists, listOfMember := u.topicsBySubscription(result.members)

	var union []*metadata.Topic
	for _, topics := range lists {
		union = append(union, topics...)
	}
	byID := func(a, b *metadata.Topic) int { return partset.CompareTopics(a.ID, b.ID) }
	slices.SortStableFunc(union, byID)
	union = slices.CompactFunc(union, func(a, b *metadata.Topic) bool { return a.ID == b.ID })
	result.topics = make([]assignor.Topic, len(union))
	for i, topic := range union {
		result.topics[i] = assignor.Topic{ID: topic.ID, Partitions: topic.Partitions}
	}

	// Express each subscription as indexes into that list. Its members share the slice.
	indexes := make([][]int32, len(lists))
	for n, topics := range lists {
		for _, topic := range topics {
			i, _ := slices.BinarySearchFunc(union, topic, byID)
			indexes[n] = append(indexes[n], int32(i))
		}
		slices.Sort(indexes[n])
		indexes[n] = slices.Compact(indexes[n])
	}
	result.byMember = make([][]int32, len(result.members))
	for i, n := range listOfMember {
		result.byMember[i] = indexes[n]
	}
	u.topics = result
	return result
}

// topicsHash returns the hash of the subscribed topics after the update. Most joins add no topic, and so need not visit the
// other members.
func (u *memberUpdate) topicsHash() int64 {
	g := u.group
	onlyAddsMember := u.oldMember == nil && len(u.resolvedRegexes) == 0 && !g.topicsStale
	if onlyAddsMember && g.subscriptions[subscriptionKey(u.member.topicNames, u.member.regex)] != nil {
		if assert.Slow {
			assert.That(g.topicsHash == u.subscribedTopics().hash(), "group: the hash of the topics is outdated")
		}
		return g.topicsHash
	}
	return u.subscribedTopics().hash()
}

// topicsBySubscription looks up the topics of each distinct subscription once, because many members share
// one. The topics of members[i] are lists[listOfMember[i]].
func (u *memberUpdate) topicsBySubscription(members []*member) (lists [][]*metadata.Topic, listOfMember []int) {
	listOfMember = make([]int, len(members))
	// Both maps hold positions in lists. byPointer saves building a key for each member. It is not used for
	// the updated member, whose pointer is still that of its old subscription.
	byKey := map[string]int{}
	byPointer := map[*subscription]int{}
	for i, m := range members {
		isUpdated := m == &u.member
		if n, ok := byPointer[m.subscription]; ok && !isUpdated {
			listOfMember[i] = n
			continue
		}
		key := subscriptionKey(m.topicNames, m.regex)
		n, ok := byKey[key]
		if !ok {
			n = len(lists)
			byKey[key] = n
			lists = append(lists, u.topicsOf(m))
		}
		if !isUpdated {
			byPointer[m.subscription] = n
		}
		listOfMember[i] = n
	}
	return lists, listOfMember
}

// topicsOf returns the existing topics that m subscribes to. It may list a topic twice.
func (u *memberUpdate) topicsOf(m *member) (topics []*metadata.Topic) {
	addExisting := func(names []string) {
		for _, name := range names {
			if topic, ok := u.shard.Image.Topic(name); ok {
				topics = append(topics, topic)
			}
		}
	}
	addExisting(m.topicNames)
	addExisting(u.regexTopics(m))
	return topics
}

// hash returns a hash of the topics' ids and partition counts. As in Kafka, it is 0 if there
// are no topics.
func (st *subscribedTopics) hash() int64 {
	if len(st.topics) == 0 {
		return 0
	}
	h := shard.InitialHash
	for _, topic := range st.topics {
		h = h.AddString(string(topic.ID[:])).AddInt(int64(topic.Partitions))
	}
	return int64(h)
}

// regexTopics returns the sorted topics that match m's regular expression after the update.
func (u *memberUpdate) regexTopics(m *member) []string {
	if resolved := u.lookupRegex(m.regex); m.regex != "" && resolved != nil {
		return resolved.topics
	}
	return nil
}

func containsSorted(names []string, name string) bool {
	_, ok := slices.BinarySearch(names, name)
	return ok
}
