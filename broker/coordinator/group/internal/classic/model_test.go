package classic

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shardtest"
	"github.com/pawlbroker/pawl/broker/wire"
)

// modelClient is a well-behaved consumer: it joins, syncs and heartbeats, and rejoins when told
// to.
type modelClient struct {
	name     string
	group    string
	instance *string
	version  int16
	topics   string
	session  int32 // millis

	alive            bool
	dropNextResponse bool
	member           string
	generation       int32
	joined           bool   // knows its generation
	synced           bool   // knows its assignment
	waits            uint64 // the request whose response it awaits, or 0
	since            time.Duration
	assignment       string
	given            []kmsg.SyncGroupRequestGroupAssignment // the assignments that it sends if it leads
	leads            bool
}

// TestGeneratedClassicGroupsConverge lets consumers join, leave, crash and miss responses, and
// coordinators fail over. It checks that a new coordinator would load what the current one has
// told the members (in settle, after each step), that each assignment is in the log, that a
// generation has at most one leader, and that the latest incarnation of a static member is
// never fenced. Once the faults stop, the live consumers must form a stable group, and once
// none is alive, the group must be empty.
func TestGeneratedClassicGroupsConverge(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := shard.DefaultConfig()
		cfg.InitialDelay = time.Duration(rapid.IntRange(0, 3).Draw(t, "initial delay")) * time.Second
		m := &classicModel{t: t, leaders: map[string]string{}}
		m.w = newClassicWorld(t, cfg)
		for i := range rapid.IntRange(1, 5).Draw(t, "clients") {
			c := &modelClient{name: fmt.Sprintf("c%d", i), group: rapid.SampledFrom([]string{"g", "g", "h"}).Draw(t, "group")}
			c.version = rapid.SampledFrom([]int16{0, 3, 5, 9}).Draw(t, "version")
			if c.version >= 5 && rapid.Bool().Draw(t, "static") {
				c.instance = &c.name
			}
			c.session = int32(rapid.IntRange(6, 25).Draw(t, "session")) * 1000
			m.clients = append(m.clients, c)
		}
		t.Repeat(map[string]func(*rapid.T){
			"start": func(t *rapid.T) { m.start(m.draw(t)) },
			"crash": func(t *rapid.T) { m.draw(t).alive = false },
			"leave": func(t *rapid.T) { m.leave(m.draw(t)) },
			"deaf":  func(t *rapid.T) { m.draw(t).dropNextResponse = true },
			"subscribe": func(t *rapid.T) {
				m.draw(t).topics = rapid.SampledFrom([]string{"t", "t/u"}).Draw(t, "topics")
			},
			"act": func(t *rapid.T) { m.act(m.draw(t)) },
			"pass": func(t *rapid.T) {
				m.pass(time.Duration(rapid.SampledFrom([]int{1, 500, 3000, 12000, 70000}).Draw(t, "millis")) * time.Millisecond)
			},
			"tick":      func(*rapid.T) { m.tick(time.Second) },
			"fail over": func(*rapid.T) { m.failOver() },
			"compact": func(t *rapid.T) {
				m.w.log = shardtest.PartlyCompacted(rapid.Uint64().Draw(t, "compaction seed"), m.w.log)
			},
		})
		shardtest.CheckCompaction(t, rapid.Uint64().Draw(t, "compaction seed"), newShard, cfg, m.w.image, m.w.log)
		m.converge()
		shardtest.CheckCompaction(t, rapid.Uint64().Draw(t, "compaction seed"), newShard, cfg, m.w.image, m.w.log)
		shardtest.CheckEmpty(t, newShard, m.w.shard, m.w.log)
	})
}

type classicModel struct {
	t       *rapid.T
	w       *classicWorld
	clients []*modelClient
	leaders map[string]string // the leader of each generation of each group
	epoch   int               // the number of coordinator changes
}

func (m *classicModel) draw(t *rapid.T) *modelClient {
	return rapid.SampledFrom(m.clients).Draw(t, "client")
}

// start starts or restarts a client.
func (m *classicModel) start(c *modelClient) {
	*c = modelClient{name: c.name, group: c.group, instance: c.instance, version: c.version, topics: c.topics, session: c.session, alive: true}
	m.act(c)
}

func (m *classicModel) leave(c *modelClient) {
	if !c.alive || c.member == "" {
		return
	}
	r := kmsg.NewPtrLeaveGroupRequest()
	r.Version, r.Group = 5, c.group
	l := kmsg.NewLeaveGroupRequestMember()
	l.MemberID, l.InstanceID = c.member, c.instance
	r.Members = append(r.Members, l)
	c.alive = false
	m.ask(c, r)
}

func (m *classicModel) pass(d time.Duration) { m.w.pass(d, m.deliver) }

// tick runs a step of every client, and advances time.
func (m *classicModel) tick(d time.Duration) {
	for _, c := range m.clients {
		m.act(c)
	}
	m.pass(d)
}

func (m *classicModel) failOver() {
	for _, c := range m.clients {
		c.waits = 0 // it finds out that its coordinator is gone
	}
	m.epoch++
	clear(m.leaders)
	var out shard.Output
	m.w.load(&out)
	m.deliver(&out)
}

func (m *classicModel) ask(c *modelClient, req kmsg.Request) {
	var out shard.Output
	m.w.ask(c.name, req, &out)
	id := m.w.asked
	if c.alive {
		c.waits, c.since = id, m.w.now
	}
	m.deliver(&out)
	m.w.settle(&out)
}

// act sends a client's next request.
func (m *classicModel) act(c *modelClient) {
	if !c.alive || c.waits != 0 && m.w.now-c.since < 30*time.Second {
		return
	}
	switch {
	case !c.joined:
		r := kmsg.NewPtrJoinGroupRequest()
		r.Version, r.Group, r.MemberID, r.InstanceID, r.ProtocolType = c.version, c.group, c.member, c.instance, "consumer"
		r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = c.session, 20_000
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscriptionOf(c.topics)}}
		m.ask(c, r)
	case !c.synced:
		r := kmsg.NewPtrSyncGroupRequest()
		r.Version, r.Group, r.MemberID, r.InstanceID, r.Generation = min(c.version, 5), c.group, c.member, c.instance, c.generation
		kind, name := "consumer", "range"
		r.ProtocolType, r.Protocol = &kind, &name
		r.GroupAssignment = c.given
		m.ask(c, r)
	default:
		r := kmsg.NewPtrHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.InstanceID, r.Generation = min(c.version, 4), c.group, c.member, c.instance, c.generation
		m.ask(c, r)
	}
}

// deliver passes the responses that are not lost to their clients.
func (m *classicModel) deliver(out *shard.Output) {
	for _, r := range out.Replies {
		for _, c := range m.clients {
			if c.alive && c.waits == r.Caller.Seq && c.waits != 0 {
				if c.dropNextResponse {
					c.dropNextResponse = false
					continue
				}
				c.waits = 0
				m.answered(c, r)
			}
		}
	}
}

func (m *classicModel) answered(c *modelClient, r wire.Reply) {
	var err int16
	switch b := r.Response.Body.(type) {
	case *kmsg.JoinGroupResponse:
		if err = b.ErrorCode; err == 79 {
			c.member = b.MemberID
			return
		}
		if err == 0 {
			m.joined(c, b)
		}
	case *kmsg.SyncGroupResponse:
		if err = b.ErrorCode; err == 0 {
			c.synced, c.assignment = true, string(b.MemberAssignment)
		}
	case *kmsg.HeartbeatResponse:
		err = b.ErrorCode
	}
	switch err {
	case 0:
	case 25: // UNKNOWN_MEMBER_ID
		c.member, c.generation, c.joined, c.synced = "", 0, false, false
	case 22, 27: // ILLEGAL_GENERATION, REBALANCE_IN_PROGRESS
		c.joined, c.synced = false, false
	default:
		m.t.Fatalf("%s is told %s", c.name, errorName(err))
	}
}

func (m *classicModel) joined(c *modelClient, b *kmsg.JoinGroupResponse) {
	c.member, c.generation, c.joined, c.synced = b.MemberID, b.Generation, true, false
	c.given, c.leads = nil, b.LeaderID == b.MemberID && !b.SkipAssignment
	if !c.leads {
		return
	}
	g := groupsOf(m.w.shard).ByID[c.group]
	if len(b.Members) != len(g.members) {
		m.t.Fatalf("leader of %d members is told %d", len(g.members), len(b.Members))
	}
	key := fmt.Sprintf("%s/%d", c.group, c.generation)
	if was := m.leaders[key]; was != "" && was != c.member {
		m.t.Fatalf("both %s and %s lead %s", was, c.member, key)
	}
	m.leaders[key] = c.member
	for _, o := range b.Members {
		c.given = append(c.given, kmsg.SyncGroupRequestGroupAssignment{
			MemberID: o.MemberID, MemberAssignment: fmt.Appendf(nil, "%d:%s/%d of %s", m.epoch, c.group, c.generation, o.MemberID),
		})
	}
}

func (m *classicModel) converge() {
	for range 150 {
		m.tick(time.Second)
	}
	again := m.w.replayed()
	alive := map[string]int{}
	for _, c := range m.clients {
		if !c.alive {
			continue
		}
		alive[c.group]++
		g := groupsOf(m.w.shard).ByID[c.group]
		if g == nil || g.state != stateStable || g.membersByID[c.member] == nil || c.generation != g.generation || !c.synced {
			m.t.Fatalf("%s is no member of a stable group: %+v", c.name, c)
		}
		if got := string(groupsOf(again).ByID[c.group].membersByID[c.member].Assignment); got != c.assignment || got == "" {
			m.t.Fatalf("%s has %q, the log says %q", c.name, c.assignment, got)
		}
	}
	for id, g := range groupsOf(m.w.shard).ByID {
		if len(g.members) != alive[id] {
			m.t.Fatalf("%d members of %s, and %d live", len(g.members), id, alive[id])
		}
	}
	m.pass(30 * time.Minute)
	if n := len(groupsOf(m.w.shard).ByID); n != 0 {
		m.t.Fatalf("%d groups of nobody", n)
	}
	if len(m.w.open) != 0 {
		m.t.Fatalf("requests without an answer: %v", m.w.open)
	}
}
