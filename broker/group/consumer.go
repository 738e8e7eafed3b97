package group

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// consumer is a group to whose members the coordinator gives partitions. Whenever members
// or topics change the group has another epoch, and a target assignment for it. Each
// member comes to the target in its own time: it first gives up what somebody else is to
// have, and gets what is free.
//
// Sources: KIP-848, KIP-1251 (commits of older epochs).
type consumer struct {
	id string

	// What records say. Only replay changes it.
	exists  bool // there is a record of it
	epoch   int32
	target  int32                          // epoch of the target assignment; not above epoch
	hash    int64                          // of the topics, at epoch
	members []*member                      // by id
	targets map[string]assignor.Assignment // by member id
	matches map[string]*matched            // by regular expression

	hasEpoch, hasTarget bool // whether groupKey and targetEpochKey have a value

	// epochAt is the timestamp of the groupKey record that was loaded, if positive. The last
	// member's departure writes that record.
	epochAt record.Timestamp

	// loading is set until the end of the log. Members may meanwhile share a partition or an
	// instance id, so owners and instances are unreliable until reindex.
	loading bool

	// What follows from that.
	byID      map[string]*member
	instances map[string]string    // member ids, by group.instance.id
	owners    map[partition]string // member ids: who has it, or has yet to give it up
	subs      map[string]*interest // by key
	votes     map[string]int       // how many members want an assignor
	regexes   map[string]int       // how many members subscribe by an expression
	classics  int                  // members of the classic protocol

	// What is lost with the coordinator.
	sessions   map[string]*session        // by member id
	stale      bool                       // topics may have changed since hash
	rematch    bool                       // topics came or went since the expressions were matched
	matchAt    clock.Instant              // not before
	counts     map[metadata.TopicID]int32 // partitions of the topics, as they went into hash
	rebalances []wire.Rebalance           // the last ones
}

// memberState is what a member has to do next.
type memberState int8

// Kafka's numbers.
const (
	memberStable     memberState = 0 // nothing
	memberUnrevoked  memberState = 1 // give up partitions
	memberUnreleased memberState = 2 // wait for partitions that others have to give up
)

// member is a member of a group. It never changes: replay puts another one in its place.
type member struct {
	id             string
	instance, rack *string
	client, host   string
	names          []string // of topics, in order
	regex          string   // that topics' names match, or empty
	rebalance      int32    // within how many milliseconds it gives up partitions
	assignor       *string
	classic        *classicFacts // of a member that uses the classic protocol, or nil

	epoch, previous int32
	state           memberState
	assigned        holding
	revoking        holding // what it has to give up

	hasMetadata, hasCurrent bool // whether memberKey and currentKey have a value

	sub *interest
}

// classicFacts are what only the classic protocol has.
type classicFacts struct {
	session   int32 // timeout in milliseconds
	protocols []kmsg.JoinGroupRequestProtocol
}

// Epochs by which members say that they leave.
const (
	epochLeaves       = -1
	epochStaticLeaves = -2 // and will be back
)

// interest is what members subscribe to that subscribe to the same.
type interest struct {
	names   []string // in order
	regex   string
	members int
}

func newConsumer(id string) *consumer {
	return &consumer{
		id: id, targets: map[string]assignor.Assignment{}, matches: map[string]*matched{}, byID: map[string]*member{},
		instances: map[string]string{}, owners: map[partition]string{}, subs: map[string]*interest{},
		votes: map[string]int{}, regexes: map[string]int{}, sessions: map[string]*session{}, stale: true,
	}
}

// state is Kafka's name for what the group is doing.
func (g *consumer) state() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
	case g.epoch > g.target:
		return "Assigning"
	}
	for _, m := range g.members {
		if !m.settled(g.target) {
			return "Reconciling"
		}
	}
	return "Stable"
}

// settled reports whether the member has all that it is to have at an epoch.
func (m *member) settled(epoch int32) bool { return m.state == memberStable && m.epoch == epoch }

func (m *member) instanceID() string {
	if m.instance == nil {
		return ""
	}
	return *m.instance
}

// hasMembers reports whether somebody is in the group.
func (g *consumer) hasMembers() bool { return len(g.members) > 0 }

// speaksConsumer reports whether a member, if there is one of that id, uses the requests
// of KIP-848 itself rather than those of the classic protocol.
func (g *consumer) speaksConsumer(id string) bool {
	m := g.byID[id]
	return m != nil && m.classic == nil
}

// subscribes reports whether a member subscribes to a topic.
func (g *consumer) subscribes(topic string) bool {
	for _, sub := range g.subs { //pawl:unordered any of them will do
		if _, ok := slices.BinarySearch(sub.names, topic); ok {
			return true
		}
		if x := g.matches[sub.regex]; x != nil {
			if _, ok := slices.BinarySearch(x.topics, topic); ok {
				return true
			}
		}
	}
	return false
}

func subscriptionKey(names []string, regex string) string {
	var b strings.Builder
	b.WriteString(regex)
	for _, name := range names {
		b.WriteByte(0)
		b.WriteString(name)
	}
	return b.String()
}

// owner is the id of the member that has a partition, or has yet to give it up; "" if
// nobody has.
func (g *consumer) owner(p partition) string { return g.owners[p] }

// put replaces what the group knows of old by m; one of them may be nil.
func (g *consumer) put(old, m *member) {
	if old != nil {
		g.forgetFacts(old)
		if m == nil || !sameSlices(old.assigned, m.assigned) || !sameSlices(old.revoking, m.revoking) {
			g.let(old.assigned)
			g.let(old.revoking)
		}
	}
	id := ""
	if m != nil {
		id = m.id
		g.learnFacts(m)
		if old == nil || !sameSlices(old.assigned, m.assigned) || !sameSlices(old.revoking, m.revoking) {
			g.claim(m.assigned, id)
			g.claim(m.revoking, id)
		}
	} else {
		id = old.id
	}
	i, ok := slices.BinarySearchFunc(g.members, id, func(m *member, id string) int { return cmp.Compare(m.id, id) })
	switch {
	case m == nil:
		g.members = slices.Delete(g.members, i, i+1)
		delete(g.byID, id)
		delete(g.sessions, id)
	case ok:
		g.members[i], g.byID[id] = m, m
	default:
		g.members = slices.Insert(g.members, i, m)
		g.byID[id] = m
	}
}

func sameSlices(a, b holding) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

func (g *consumer) claim(h holding, id string) {
	h.each(func(p partition) bool {
		g.owners[p] = id
		return true
	})
}

func (g *consumer) let(h holding) {
	h.each(func(p partition) bool {
		delete(g.owners, p)
		return true
	})
}

// mayHave reports whether nobody but a member has anything of h.
func (g *consumer) mayHave(h holding, id string) bool {
	return h.each(func(p partition) bool {
		owner := g.owners[p]
		return owner == "" || owner == id
	})
}

func (g *consumer) learnFacts(m *member) {
	key := subscriptionKey(m.names, m.regex)
	if g.subs[key] == nil {
		g.subs[key] = &interest{names: m.names, regex: m.regex}
	}
	m.sub = g.subs[key]
	m.sub.members++
	m.names, m.regex = m.sub.names, m.sub.regex // share them
	if m.regex != "" {
		g.regexes[m.regex]++
	}
	if m.assignor != nil {
		g.votes[*m.assignor]++
	}
	if m.classic != nil {
		g.classics++
	}
	if m.instance != nil {
		g.instances[*m.instance] = m.id
	}
}

func (g *consumer) forgetFacts(m *member) {
	if m.sub.members--; m.sub.members == 0 {
		delete(g.subs, subscriptionKey(m.names, m.regex))
	}
	uncount(g.regexes, m.regex)
	if m.assignor != nil {
		uncount(g.votes, *m.assignor)
	}
	if m.classic != nil {
		g.classics--
	}
	if m.instance != nil && g.instances[*m.instance] == m.id {
		delete(g.instances, *m.instance)
	}
}

func uncount(counts map[string]int, what string) {
	if n := counts[what]; n > 1 {
		counts[what] = n - 1
	} else {
		delete(counts, what)
	}
}

// log adds a line about the group.
func (g *consumer) log(out *Out, level slog.Level, text string, attrs ...slog.Attr) {
	out.Lines = append(out.Lines, Line{level, text, append([]slog.Attr{slog.String("group", g.id)}, attrs...)})
}

// check fails unless the group is consistent: above all, no two members have a partition.
func (g *consumer) check() {
	owners := map[partition]string{}
	classics, regexes := 0, 0
	for i, m := range g.members {
		assert.That(g.byID[m.id] == m && (i == 0 || g.members[i-1].id < m.id), "group: members out of order")
		assert.That(m.epoch <= g.target || m.epoch <= 0, "group: a member is ahead of the target assignment")
		assert.That(m.state == memberUnrevoked || len(m.revoking) == 0, "group: member state disagrees with its pending revocations")
		assert.That(m.sub != nil && g.subs[subscriptionKey(m.names, m.regex)] == m.sub, "group: subscription has no members")
		for _, h := range []holding{m.assigned, m.revoking} {
			h.each(func(p partition) bool {
				assert.That(owners[p] == "", "group: two members have one partition")
				owners[p] = m.id
				return true
			})
		}
		if m.classic != nil {
			classics++
		}
		if m.regex != "" {
			regexes++
		}
		if m.instance != nil {
			assert.That(g.instances[*m.instance] == m.id, "group: static member is missing from the instance index")
		}
	}
	assert.That(maps.Equal(owners, g.owners), "group: owner index has stale entries")
	assert.That(len(g.byID) == len(g.members) && classics == g.classics, "group: inconsistent member counts")
	assert.That(g.target <= g.epoch, "group: a target assignment ahead of its group")
	for _, n := range g.regexes { //pawl:unordered a sum
		regexes -= n
	}
	assert.That(regexes == 0, "group: inconsistent regex counts")
}
