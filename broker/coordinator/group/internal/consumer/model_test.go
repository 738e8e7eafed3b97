package consumer

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/classic"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shardtest"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// consumerClient is the state of a member's process.
type consumerClient struct {
	id       string
	instance *string
	names    []string
	regex    string
	classic  *classicClient // or nil

	epoch  int32
	owns   map[partset.Partition]bool // the partitions that it consumes
	wants  map[partset.Partition]bool // an assignment that it has not applied yet, or nil
	told   bool                       // whether it has reported owns since that changed
	full   bool                       // whether its next heartbeat sets every field
	gone   bool                       // it has left, or its process is dead
	joined bool

	// appliesLate makes it behave like librdkafka: while it has no partitions, every heartbeat sets all fields,
	// and it may apply an assignment after it has reported none.
	appliesLate bool
	conn        uint64 // its connection, which it replaces after a lost response
	connKnown   bool   // whether this coordinator has responded to a full heartbeat on conn
}

// consumerMachine runs random clients against a shard.
type consumerMachine struct {
	w       *consumerWorld
	t       *rapid.T
	clients []*consumerClient
	born    int
	mixed   bool // classic clients, too
}

func (m *consumerMachine) pick(t *rapid.T, of func(*consumerClient) bool) *consumerClient {
	var list []*consumerClient
	for _, c := range m.clients {
		if of(c) {
			list = append(list, c)
		}
	}
	if len(list) == 0 {
		t.Skip()
	}
	return list[rapid.IntRange(0, len(list)-1).Draw(t, "client")]
}

func (c *consumerClient) alive() bool { return !c.gone }

func (m *consumerMachine) subscribe(t *rapid.T, c *consumerClient) {
	c.names, c.regex = []string{}, ""
	for _, name := range []string{"t", "u", "v"} {
		if rapid.IntRange(0, 2).Draw(t, "subscribes "+name) > 0 {
			c.names = append(c.names, name)
		}
	}
	if c.classic == nil && rapid.IntRange(0, 3).Draw(t, "by regex") == 0 {
		c.regex = rapid.SampledFrom([]string{"t", "[tu]", "v.*"}).Draw(t, "regex")
	}
}

// start starts a client process, which may reuse an earlier instance id.
func (m *consumerMachine) start(t *rapid.T) {
	if len(m.clients) > 5 {
		t.Skip()
	}
	m.born++
	c := &consumerClient{id: fmt.Sprintf("c%02d", m.born), owns: map[partset.Partition]bool{}, full: true}
	if rapid.IntRange(0, 2).Draw(t, "static") == 0 {
		instance := rapid.SampledFrom([]string{"i", "j"}).Draw(t, "instance")
		for _, other := range m.clients {
			if other.instance != nil && *other.instance == instance && !other.gone {
				t.Skip() // an instance id has one live process
			}
		}
		c.instance = &instance
	}
	if m.mixed && rapid.Bool().Draw(t, "classic") {
		c.classic = &classicClient{}
	}
	c.appliesLate, c.conn = rapid.Bool().Draw(t, "applies late"), 1
	m.subscribe(t, c)
	m.clients = append(m.clients, c)
}

// heartbeat sends a client's heartbeat, whose response may be lost.
func (m *consumerMachine) heartbeat(c *consumerClient, lost bool) {
	if c.classic != nil {
		m.classicStep(c, lost)
		return
	}
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.InstanceID = 1, "g", c.id, c.epoch, c.instance
	if c.epoch == 0 || c.appliesLate && len(c.owns) == 0 {
		c.full = true
	}
	if c.full {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.SubscribedTopicRegex = 20_000, c.names, &c.regex
	}
	if c.full || !c.told {
		r.Topics, c.told = c.says(), true
		if c.appliesLate && c.connKnown && len(c.owns) == 0 {
			c.applyAssignment()
		}
		// Otherwise a client that has reported its partitions must not take others before the response,
		// because the coordinator considers those revoked. A response without an assignment confirms the pending one.
		if lost {
			c.wants = nil
		}
	}
	var out shard.Output
	m.w.Conn = c.conn
	resp := m.w.Ask(r, &out).(*kmsg.ConsumerGroupHeartbeatResponse)
	m.w.Settle(&out)
	if lost {
		c.full, c.connKnown = true, false
		c.conn++
		return
	}
	switch code := resp.ErrorCode; code {
	case 0:
		c.connKnown = c.connKnown || c.full
		c.joined, c.epoch, c.full = true, resp.MemberEpoch, false
		if resp.Assignment != nil {
			c.wants = map[partset.Partition]bool{}
			for _, t := range resp.Assignment.Topics {
				for _, i := range t.Partitions {
					c.wants[partset.Partition{Topic: t.TopicID, Index: i}] = true
				}
			}
		}
	case 25, 110, 111, 82: // it revokes everything, and rejoins
		c.abandon()
		if code == 82 {
			c.gone = true
		}
	case 69:
		if c.epoch > 0 {
			c.abandon()
		}
	default:
		m.t.Fatalf("%s: %d %s", c.id, code, *resp.ErrorMessage)
	}
}

func (c *consumerClient) abandon() {
	c.epoch, c.owns, c.wants, c.full, c.told = 0, map[partset.Partition]bool{}, nil, true, false
}

func (c *consumerClient) says() []kmsg.ConsumerGroupHeartbeatRequestTopic {
	topics := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for p := range c.owns {
		topics = append(topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: p.Topic, Partitions: []int32{p.Index}})
	}
	return topics
}

// applyAssignment makes a client revoke the partitions that it lost, and start consuming the
// new ones.
func (c *consumerClient) applyAssignment() {
	if c.wants != nil {
		c.owns, c.wants, c.told = c.wants, nil, false
	}
}

func (m *consumerMachine) leave(c *consumerClient, epoch int32) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.InstanceID = 1, "g", c.id, epoch, c.instance
	c.abandon()
	c.gone = true
	var out shard.Output
	m.w.Ask(r, &out)
	m.w.Settle(&out)
}

// check checks the invariants that the world does not.
func (m *consumerMachine) check(t *rapid.T) {
	g := groupsOf(m.w.Shard).ByID["g"]
	if g == nil {
		return
	}
	m.checkTargetAssignment(t, g)
	owners := map[partset.Partition]string{}
	for _, c := range m.clients {
		member := g.membersByID[c.id]
		if member == nil || c.gone && member.Epoch != validate.StaticLeaveEpoch {
			continue
		}
		// ValidMemberEpoch. A classic member may know of a generation that has no record.
		if c.epoch > member.Epoch && member.Epoch != validate.StaticLeaveEpoch {
			t.Fatalf("%s thinks it is at %d, and is at %d", c.id, c.epoch, member.Epoch)
		}
		for p := range c.owns {
			// NoDoubleClientAssignment, as far as the clients know
			if other := owners[p]; other != "" {
				t.Fatalf("%s and %s consume %v", other, c.id, p)
			}
			owners[p] = c.id
			if c.classic != nil && m.w.exists(p) && g.owner(p) != c.id {
				t.Fatalf("%s consumes %v, but has %v and revokes %v", c.id, c.owns, member.Assigned, member.Revoking)
			}
			if c.epoch == 0 || c.classic != nil || !m.w.exists(p) {
				continue
			}
			// A member may commit the partitions that it consumes (KIP-1251).
			err := m.w.Shard.LookupOrSimple("g").ValidateCommit(&kmsg.OffsetCommitRequest{Version: 9, MemberID: c.id, Generation: c.epoch}, m.w.At())
			stale := groupsOf(m.w.Shard).ByID["g"].StaleOwner(c.id, c.epoch)
			if err != nil && (stale == nil || !stale.OwnedSince(c.epoch, p.Topic, p.Index)) {
				t.Fatalf("%s consumes %v at %d and may not commit: %v", c.id, p, c.epoch, err)
			}
		}
	}
	// ValidPartitionEpoch
	for _, member := range g.members {
		for _, h := range []partset.Set{member.Assigned, member.Revoking} {
			for _, held := range h {
				for _, epoch := range held.Epochs {
					if epoch > member.Epoch && member.Epoch >= 0 {
						t.Fatalf("%s at %d has something since %d", member.id, member.Epoch, epoch)
					}
				}
			}
		}
	}
}

func (w *consumerWorld) exists(p partset.Partition) bool {
	t, ok := w.Image.TopicByID(p.Topic)
	return ok && p.Index < t.Partitions
}

// checkTargetAssignment is LegalTargetAssignment: each partition has one owner, which
// subscribes to it.
func (m *consumerMachine) checkTargetAssignment(t *rapid.T, g *group) {
	if g.epoch != g.targetEpoch || g.topicsStale || g.regexesStale || g.topicsVersion != g.Shard.TopicsVersion || len(g.members) == 0 {
		return
	}
	turn := g.newMemberUpdate(m.w.At(), &shard.Output{})
	wanted := map[partset.Partition]int{}
	for _, member := range g.members {
		for _, topic := range turn.topicsOf(member) {
			for i := range topic.Partitions {
				wanted[partset.Partition{Topic: topic.ID, Index: i}] = 0
			}
		}
	}
	for id, a := range g.targetAssignments {
		member := g.membersByID[id]
		if member == nil {
			t.Fatalf("target of nobody: %s", id)
		}
		for _, tp := range a {
			if !slices.ContainsFunc(turn.topicsOf(member), func(x *metadata.Topic) bool { return x.ID == tp.Topic }) {
				t.Fatalf("%s is to have what it does not subscribe to", id)
			}
			for _, i := range tp.Partitions {
				wanted[partset.Partition{Topic: tp.Topic, Index: i}]++
			}
		}
	}
	for p, n := range wanted {
		if n != 1 {
			t.Fatalf("%d are to have %v", n, p)
		}
	}
}

func TestConsumerModel(t *testing.T) { checkConsumerModel(t, false) }

func TestAssignmentArrivesBeforeThePreviousOneIsAcknowledged(t *testing.T) {
	m := &consumerMachine{w: newConsumerWorld(t, shard.DefaultConfig())}
	c := &consumerClient{id: "c", names: []string{"t"}, appliesLate: true, conn: 1}
	m.w.Topic("t", 1)
	m.heartbeat(c, false)
	m.w.Topic("t", 2)
	m.w.Pass(5*time.Second, func(*shard.Output) {})
	m.heartbeat(c, false) // applies the first assignment, and receives the second
	m.heartbeat(c, false) // acknowledges the first
	c.applyAssignment()
	if len(c.owns) != 2 {
		t.Errorf("the client consumes %v, want both partitions", c.owns)
	}
}

// TestGeneratedConsumerMigrationModel has members of both protocols.
func TestGeneratedConsumerMigrationModel(t *testing.T) { checkConsumerModel(t, true) }

func checkConsumerModel(t *testing.T, mixed bool) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := shard.DefaultConfig()
		cfg.InitialDelay, cfg.Retention = 0, time.Minute
		cfg.AssignmentInterval = shardtest.Every(time.Duration(rapid.IntRange(0, 1).Draw(t, "assignment interval")) * time.Second)
		m := &consumerMachine{w: newConsumerWorld(t, cfg), t: t, mixed: mixed}
		m.w.Topic("t", 3)
		if mixed && rapid.Bool().Draw(t, "starts as a classic group") {
			m.upgradeDuringRebalance(t)
		}
		t.Repeat(map[string]func(*rapid.T){
			"":      m.check,
			"start": m.start,
			"beat": func(t *rapid.T) {
				m.heartbeat(m.pick(t, (*consumerClient).alive), rapid.IntRange(0, 3).Draw(t, "lost") == 0)
			},
			"beat again": func(t *rapid.T) { m.heartbeat(m.pick(t, (*consumerClient).alive), false) },
			"come":       func(t *rapid.T) { m.pick(t, func(c *consumerClient) bool { return c.wants != nil }).applyAssignment() },
			"resubscribe": func(t *rapid.T) {
				c := m.pick(t, func(c *consumerClient) bool { return !c.gone && (c.classic == nil || !c.classic.waits) })
				m.subscribe(t, c)
				if c.full = true; c.classic != nil {
					c.classic.phase = joins
				}
			},
			"leave": func(t *rapid.T) {
				m.leave(m.pick(t, func(c *consumerClient) bool { return !c.gone && c.joined && c.classic == nil }), -1)
			},
			"leave for a while": func(t *rapid.T) {
				m.leave(m.pick(t, func(c *consumerClient) bool { return !c.gone && c.joined && c.instance != nil && c.classic == nil }), -2)
			},
			"die": func(t *rapid.T) {
				c := m.pick(t, (*consumerClient).alive)
				c.abandon()
				c.gone = true
			},
			"bury": func(t *rapid.T) {
				m.pick(t, func(c *consumerClient) bool { return c.gone })
				m.clients = slices.DeleteFunc(m.clients, func(c *consumerClient) bool { return c.gone })
			},
			"pass": func(t *rapid.T) {
				m.w.Pass(time.Duration(rapid.SampledFrom([]int{1, 5, 15, 30}).Draw(t, "seconds"))*time.Second, func(*shard.Output) {})
			},
			"grow": func(t *rapid.T) {
				name := rapid.SampledFrom([]string{"t", "u", "v", "v2"}).Draw(t, "topic")
				n := int32(0)
				if topic, ok := m.w.Image.Topic(name); ok {
					n = topic.Partitions
				}
				if n < 6 {
					m.w.Topic(name, n+int32(rapid.IntRange(1, 2).Draw(t, "by")))
				}
			},
			"delete": func(t *rapid.T) {
				name := rapid.SampledFrom([]string{"t", "u", "v", "v2"}).Draw(t, "topic")
				if topic, ok := m.w.Image.Topic(name); ok && rapid.IntRange(0, 2).Draw(t, "really") == 0 {
					m.w.Change(&metadata.RemoveTopic{ID: topic.ID})
				}
			},
			"compact": func(t *rapid.T) {
				m.w.checkLiveKeys()
				m.w.Log = shardtest.PartlyCompacted(rapid.Uint64().Draw(t, "compaction seed"), m.w.Log)
			},
			"fail over": func(t *rapid.T) {
				for _, c := range m.clients {
					c.connKnown = false
					if c.classic != nil && c.classic.waits {
						c.classic.waits, c.classic.phase = false, joins
					}
				}
				clear(m.w.Waits)
				var out shard.Output
				if m.w.Load(&out); len(out.Records) > 0 {
					t.Fatalf("loading an intact log wrote %s", m.w.record(out.Records[0]))
				}
			},
		})
		m.w.checkCompaction(t)
		m.converge(t)
		m.w.checkCompaction(t)
		m.w.checkLiveKeys()
		m.w.checkDrains()
		m.w.checkCompaction(t)
	})
}

// converge runs the live clients without faults until nothing changes. Every member must then
// be stable, and every partition have one owner.
func (m *consumerMachine) converge(t *rapid.T) {
	for _, c := range m.clients {
		if c.classic != nil && !c.classic.waits {
			c.classic.phase = joins // a leader notices new partitions, and rejoins
		}
	}
	for range 80 {
		for _, c := range m.clients {
			if !c.gone {
				c.applyAssignment()
				m.heartbeat(c, false)
				m.check(t)
			}
		}
		m.w.Pass(4*time.Second, func(*shard.Output) {})
	}
	g := groupsOf(m.w.Shard).ByID["g"]
	if k := shard.PartOf[*classic.Groups](m.w.Shard).ByID["g"]; k != nil && k.Summary().Members > 0 {
		m.checkConvergedClassic(t, k)
		return
	}
	if g == nil || len(g.members) == 0 {
		for _, c := range m.clients {
			if !c.gone {
				t.Fatalf("%s is alive and no member", c.id)
			}
		}
		return
	}
	if got := g.state(); got != "Stable" {
		t.Fatalf("%s, %d members", got, len(g.members))
	}
	owned := map[partset.Partition]int{}
	alive := 0
	for _, c := range m.clients {
		if c.gone {
			continue
		}
		alive++
		member := g.membersByID[c.id]
		if member == nil || member.Epoch != c.epoch && c.classic == nil {
			t.Fatalf("%s is at %d: %+v", c.id, c.epoch, member)
		}
		for p := range c.owns {
			owned[p]++
		}
		if !maps.Equal(c.owns, set(member.Assigned)) {
			t.Fatalf("%s owns %v and has %v", c.id, c.owns, member.Assigned)
		}
	}
	if alive != len(g.members) {
		t.Fatalf("%d alive, %d members", alive, len(g.members))
	}
	turn := g.newMemberUpdate(m.w.At(), &shard.Output{})
	for _, member := range g.members {
		for _, topic := range turn.topicsOf(member) {
			for i := range topic.Partitions {
				if n := owned[partset.Partition{Topic: topic.ID, Index: i}]; n != 1 {
					t.Fatalf("%s:%d has %d owners", topic.Name, i, n)
				}
			}
		}
	}
}

func set(h partset.Set) map[partset.Partition]bool {
	all := map[partset.Partition]bool{}
	h.Each(func(p partset.Partition) bool {
		all[p] = true
		return true
	})
	return all
}

// checkConvergedClassic checks the classic group that remains when no member of the consumer
// protocol is alive.
func (m *consumerMachine) checkConvergedClassic(t *rapid.T, k *classic.Group) {
	alive := 0
	owned := map[partset.Partition]int{}
	for _, c := range m.clients {
		if c.gone {
			continue
		}
		if alive++; c.classic == nil {
			t.Fatalf("%s is alive, and the group is classic", c.id)
		}
		for p := range c.owns {
			owned[p]++
		}
	}
	if k.Summary().State != "Stable" || alive != k.Summary().Members {
		t.Fatalf("%v, %d members, %d alive", k.Summary().State, k.Summary().Members, alive)
	}
	for _, c := range m.clients {
		for _, name := range c.names {
			if topic, ok := m.w.Image.Topic(name); ok && !c.gone {
				for i := range topic.Partitions {
					if n := owned[partset.Partition{Topic: topic.ID, Index: i}]; n != 1 {
						t.Fatalf("%s:%d has %d owners", name, i, n)
					}
				}
			}
		}
	}
}
