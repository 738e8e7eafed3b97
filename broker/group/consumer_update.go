package group

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

// turn is what one request of a member changes in its group. Nothing is changed before the
// records are replayed: what the request has decided so far is here.
type turn struct {
	s   *Shard
	g   *consumer
	at  Moment
	out *Out

	client *wire.RequestContext // of a ConsumerGroupHeartbeat, and otherwise nil

	before *member // as the member was, perhaps under another id; nil if it is new
	gone   *member // the static member that it takes the place of, or nil
	m      member  // as it will be

	matches map[string]*matched // expressions matched in this turn; nil for those buried
	epoch   int32
	target  int32
	mine    assignor.Assignment // the member's target
	topics  *subscribed         // or nil
	reason  string              // why the group has another epoch, if it has
	cause   *member             // the member, if it is the reason, or nil
}

func (s *Shard) newTurn(g *consumer, at Moment, out *Out) *turn {
	return &turn{s: s, g: g, at: at, out: out, epoch: g.epoch, target: g.target}
}

func (t *turn) add(r Record) { t.out.Records = append(t.out.Records, r) }

// as makes the turn that of a member of the group, or of a new one.
func (t *turn) as(m *member, id string) {
	if m == nil {
		t.m = member{id: id, rebalance: -1}
		return
	}
	t.before, t.m = m, *m
}

// takeOver makes the turn that of a new member id, which takes the place of a static
// member: it is to have, and has, what that had.
func (t *turn) takeOver(old *member, id string) {
	t.before, t.gone = old, old
	t.m = *old
	t.m.id, t.m.epoch, t.m.previous = id, 0, 0
	if id != old.id {
		t.g.remove(old, t.out)
	}
	// That the member itself is recorded, too, is left to run: it has other facts.
	t.add(consumerOf{targetMemberKey, t.g.id, id}.record(encodeTarget(t.g.targets[old.id])))
}

// remove appends the tombstones of a member.
func (g *consumer) remove(m *member, out *Out) {
	out.Records = append(out.Records, consumerOf{currentKey, g.id, m.id}.tombstone(),
		consumerOf{targetMemberKey, g.id, m.id}.tombstone(), consumerOf{memberKey, g.id, m.id}.tombstone())
}

// run brings the group and the member on: the group has another epoch if the member's
// subscription or its topics have changed, then another target assignment, and the member
// comes as near to that as it can.
func (t *turn) run(owned []kmsg.ConsumerGroupHeartbeatRequestTopic, told bool) error {
	g := t.g
	if t.gone != nil || t.before == nil || !t.m.sameFacts(t.before) {
		t.add(consumerOf{memberKey, g.id, t.m.id}.record(t.m.encode()))
	}
	bump, err := t.subscription()
	if err != nil {
		return err
	}
	if bump || g.stale || g.epoch == 0 {
		t.bump(bump || g.epoch == 0)
	}
	if t.target < t.epoch {
		t.assign()
	} else {
		t.mine = g.targets[t.m.id]
		if t.gone != nil {
			t.mine = g.targets[t.gone.id]
		}
	}
	was := t.m
	t.reconcile(owned, told)
	if t.gone != nil || !t.m.sameCurrent(&was) {
		t.add(consumerOf{currentKey, g.id, t.m.id}.record(t.m.encodeCurrent()))
	}
	return nil
}

// sameFacts reports whether what a member record says is the same of both.
func (m *member) sameFacts(o *member) bool {
	return same(m.instance, o.instance) && same(m.rack, o.rack) && same(m.assignor, o.assignor) && m.client == o.client &&
		m.host == o.host && m.regex == o.regex && m.rebalance == o.rebalance && slices.Equal(m.names, o.names) && m.classic.same(o.classic)
}

func (c *classicFacts) same(o *classicFacts) bool {
	return c == o || c != nil && o != nil && c.session == o.session && sameProtocols(c.protocols, o.protocols)
}

func (m *member) sameCurrent(o *member) bool {
	return m.epoch == o.epoch && m.previous == o.previous && m.state == o.state && m.assigned.equal(o.assigned) && m.revoking.equal(o.revoking)
}

func same(a, b *string) bool { return a == b || a != nil && b != nil && *a == *b }

// rebalanced remembers why the group has another epoch, once that is decided.
func (t *turn) rebalanced() {
	if t.epoch > t.g.epoch {
		t.g.keep(t.reason, nil, t.cause, t.at)
	}
}

// keep remembers why the group is to have another epoch, and who is the reason, or nil.
func (g *consumer) keep(reason string, said *string, m *member, at Moment) {
	r := wire.Rebalance{At: int64(at.Wall), Generation: g.epoch, Reason: reason, Said: cut(said)}
	if m != nil {
		r.Member, r.Client, r.Host = strings.Clone(m.id), strings.Clone(m.client), strings.Clone(m.host)
	}
	g.rebalances = keep(g.rebalances, r)
}

// subscription looks at what the member subscribes to, and reports whether the target
// assignment is one of other subscriptions.
func (t *turn) subscription() (bump bool, err error) {
	names, regex := []string(nil), ""
	if t.before != nil {
		names, regex = t.before.names, t.before.regex
	}
	bump = !slices.Equal(names, t.m.names)
	if regex != t.m.regex {
		bump = true
		if regex != "" && t.g.regexes[regex] == 1 {
			t.matched(regex, nil)
		}
		if t.m.regex != "" && t.g.matches[t.m.regex] == nil {
			if err := t.s.match(t, t.m.regex); err != nil {
				return false, err
			}
		}
	}
	if displaced := t.g.byID[t.m.id]; displaced != nil && displaced != t.before {
		// A static member returned under the id of another member, which it overwrites.
		bump = true
		t.releaseRegex(displaced)
	}
	switch {
	case t.before == nil:
		t.reason, t.cause = "member joined", &t.m
	case bump:
		t.reason, t.cause = "member changed its subscription", &t.m
	}
	if t.assignor() != t.s.preferred(t.g) {
		bump = true
		t.reason = cmp.Or(t.reason, "preferred assignor changed")
	}
	if t.rematch() {
		bump = true
		t.reason = cmp.Or(t.reason, "topics matching a subscribed regex changed")
	}
	return bump, nil
}

// bump gives the group another epoch, if must is set or the topics are others than they
// were.
func (t *turn) bump(must bool) {
	topics := t.subscribed()
	hash := topics.hash()
	t.g.stale, t.g.counts = false, topics.counts()
	if !must && hash == t.g.hash {
		return
	}
	if must || t.epoch == t.target { // or else nobody has seen a target of the epoch yet
		assert.That(t.epoch < 1<<31-1, "group: group epoch overflow")
		t.epoch++
		t.reason = cmp.Or(t.reason, "subscribed topic metadata changed")
	}
	t.add(consumerOf{kind: groupKey, group: t.g.id}.record(groupValue{t.epoch, hash}.encode()))
}

// everybody is the members that there will be, by id.
func (t *turn) everybody() []*member {
	all := make([]*member, 0, len(t.g.members)+1)
	placed := false
	for _, m := range t.g.members {
		if !placed && m.id >= t.m.id {
			all, placed = append(all, &t.m), true
		}
		if m.id != t.m.id && m != t.gone {
			all = append(all, m)
		}
	}
	if !placed {
		all = append(all, &t.m)
	}
	return all
}

// assign makes a target assignment for the group's epoch.
func (t *turn) assign() {
	g, topics := t.g, t.subscribed()
	name := t.assignor()
	group := assignor.Group{Topics: topics.topics, Members: make([]assignor.Member, len(topics.members))}
	for i, m := range topics.members {
		owned := g.targets[m.id]
		if m == &t.m && t.gone != nil {
			owned = g.targets[t.gone.id]
		}
		group.Members[i] = assignor.Member{ID: m.id, Instance: m.instanceID(), Topics: topics.of[i], Owned: owned}
	}
	for i, a := range assignor.Assign(name, group) {
		m := topics.members[i]
		had, known := group.Members[i].Owned, true
		if m != &t.m || t.gone == nil {
			_, known = g.targets[m.id]
		}
		if !known || !a.Equal(had) {
			t.add(consumerOf{targetMemberKey, g.id, m.id}.record(encodeTarget(a)))
		}
		if m == &t.m {
			t.mine = a
		}
	}
	t.target = t.epoch
	t.add(consumerOf{kind: targetEpochKey, group: g.id}.record(encodeEpochValue(t.target)))
	g.log(t.out, slog.LevelInfo, "rebalancing group", slog.Int("epoch", int(t.epoch)), slog.Int("members", len(topics.members)),
		slog.String("assignor", name), slog.String("member", t.m.id))
}

// assignor is what most members want, of those who want a certain one; the first one of
// the configuration if there are several, or none.
func (t *turn) assignor() string {
	vote := func(m *member, name string) int {
		if m != nil && m.assignor != nil && *m.assignor == name {
			return 1
		}
		return 0
	}
	best, most := t.s.defaultAssignor(), 0
	for _, name := range t.s.cfg.ConsumerAssignors {
		votes := t.g.votes[name] - vote(t.before, name) + vote(&t.m, name)
		if votes > most && assignor.Known(name) {
			best, most = name, votes
		}
	}
	return best
}

func (s *Shard) defaultAssignor() string {
	for _, name := range s.cfg.ConsumerAssignors {
		if assignor.Known(name) {
			return name
		}
	}
	return assignor.Uniform
}

// preferred is the assignor that the group uses.
func (s *Shard) preferred(g *consumer) string {
	best, most := s.defaultAssignor(), 0
	for _, name := range s.cfg.ConsumerAssignors {
		if votes := g.votes[name]; votes > most && assignor.Known(name) {
			best, most = name, votes
		}
	}
	return best
}

func (t *turn) reconcile(owned []kmsg.ConsumerGroupHeartbeatRequestTopic, told bool) {
	if t.m.settled(t.target) {
		return
	}
	r := reconciling{
		epoch: t.target, target: t.mine, owned: owned, told: told,
		subscribes: t.subscribes, owner: t.g.owner,
	}
	had := t.m
	t.m = r.reconcile(t.m)
	t.m.assigned.each(func(p partition) bool {
		owner := t.g.owner(p)
		assert.That(owner == "" || owner == t.m.id || owner == t.goneID(), "group: a partition is given to a second member")
		return true
	})
	if assert.Slow && t.m.state != memberStable {
		assert.That(t.m.epoch >= had.epoch, "group: member epoch decreased")
	}
}

func (t *turn) goneID() string {
	if t.gone == nil {
		return t.m.id
	}
	return t.gone.id
}

// subscribes reports whether the member subscribes to a topic that is there.
func (t *turn) subscribes(id metadata.TopicID) bool {
	topic, ok := t.s.image.TopicByID(id)
	if !ok {
		return false
	}
	if _, ok = slices.BinarySearch(t.m.names, topic.Name); ok || t.m.regex == "" {
		return ok
	}
	if x := t.matchesOf(t.m.regex); x != nil {
		_, ok = slices.BinarySearch(x.topics, topic.Name)
	}
	return ok
}

// subscribed is what members subscribe to, of what is there.
type subscribed struct {
	topics  []assignor.Topic // by id
	members []*member        // by id
	of      [][]int32        // indexes of topics, for each of members
}

// subscribed is worked out once in a turn: it costs O(members) and what it takes to look
// up what each different subscription is to.
func (t *turn) subscribed() *subscribed {
	if t.topics != nil {
		return t.topics
	}
	all := &subscribed{members: t.everybody()}
	index := map[string]int{} // of each subscription, by key
	which := make([]int, len(all.members))
	known := map[*interest]int{}
	var found [][]*metadata.Topic
	for i, m := range all.members {
		n, ok := 0, false
		if m != &t.m {
			n, ok = known[m.sub]
		}
		if !ok {
			key := subscriptionKey(m.names, m.regex)
			if n, ok = index[key]; !ok {
				n = len(found)
				index[key], found = n, append(found, t.find(m))
			}
			if m != &t.m {
				known[m.sub] = n
			}
		}
		which[i] = n
	}
	var union []*metadata.Topic
	for _, topics := range found {
		union = append(union, topics...)
	}
	byID := func(a, b *metadata.Topic) int { return compareTopics(a.ID, b.ID) }
	slices.SortStableFunc(union, byID)
	union = slices.CompactFunc(union, func(a, b *metadata.Topic) bool { return a.ID == b.ID })
	all.topics = make([]assignor.Topic, len(union))
	for i, topic := range union {
		all.topics[i] = assignor.Topic{ID: topic.ID, Partitions: topic.Partitions}
	}
	indexes := make([][]int32, len(found))
	for n, topics := range found {
		for _, topic := range topics {
			i, _ := slices.BinarySearchFunc(union, topic, byID)
			indexes[n] = append(indexes[n], int32(i))
		}
		slices.Sort(indexes[n])
		indexes[n] = slices.Compact(indexes[n])
	}
	all.of = make([][]int32, len(all.members))
	for i, n := range which {
		all.of[i] = indexes[n]
	}
	t.topics = all
	return all
}

// find is the topics that a member subscribes to.
func (t *turn) find(m *member) (topics []*metadata.Topic) {
	look := func(names []string) {
		for _, name := range names {
			if topic, ok := t.s.image.Topic(name); ok {
				topics = append(topics, topic)
			}
		}
	}
	look(m.names)
	if m.regex != "" {
		if x := t.matchesOf(m.regex); x != nil {
			look(x.topics)
		}
	}
	return topics
}

// hash is a number that differs if the topics do. It is 0 if there are none, as in Kafka.
func (x *subscribed) hash() int64 {
	if len(x.topics) == 0 {
		return 0
	}
	h := fnv(14695981039346656037)
	for _, topic := range x.topics {
		h = h.str(string(topic.ID[:])).num(int64(topic.Partitions))
	}
	return int64(h)
}

func (x *subscribed) counts() map[metadata.TopicID]int32 {
	counts := make(map[metadata.TopicID]int32, len(x.topics))
	for _, topic := range x.topics {
		counts[topic.ID] = topic.Partitions
	}
	return counts
}

func batchBytes(records []Record) (size int) {
	for _, r := range records {
		size += r.bytesInBatch()
	}
	return size
}

// fitsBatch reports whether records fit a batch.
func (s *Shard) fitsBatch(records []Record) bool { return batchBytes(records) <= s.maxBatchBytes() }
