package share

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// shareMachine runs one share group under failovers, lost and delayed calls, and changes of its topics.
type shareMachine struct {
	*shareFixture
	t       *rapid.T
	delayed []coordination.PeerCall // failed for the caller, but still on their way
	// progress has the start offsets that were stored since the last administrative request. It is nil from
	// such a request until the next settle, because the request may take effect at any time in between.
	progress   map[sharestate.Key]int64
	lastOffset int64
}

var shareModelTopics = []string{"t", "u"}

func (m *shareMachine) topic() string { return rapid.SampledFrom(shareModelTopics).Draw(m.t, "topic") }

func (m *shareMachine) group() *group { return groupsOf(shard.Of(m.groups.Shard())).ByID["g"] }

func (m *shareMachine) admin(req kmsg.Request) {
	m.progress = nil
	m.groups.Request(req, func(kmsg.Response) {})
}

func (m *shareMachine) heartbeat(member string, epoch int32, topics []string, done func(*kmsg.ShareGroupHeartbeatResponse)) {
	req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: topics}
	m.groups.Request(req, func(resp kmsg.Response) { done(resp.(*kmsg.ShareGroupHeartbeatResponse)) })
}

func (m *shareMachine) actions() map[string]func(*rapid.T) {
	member := func() string { return rapid.SampledFrom([]string{"a", "b"}).Draw(m.t, "member") }
	ignore := func(*kmsg.ShareGroupHeartbeatResponse) {}
	surviving := func(appends []coordination.Append) int { return rapid.IntRange(0, len(appends)).Draw(m.t, "surviving") }
	return map[string]func(*rapid.T){
		"join":  func(*rapid.T) { m.heartbeat(member(), 0, []string{m.topic(), m.topic()}, ignore) },
		"leave": func(*rapid.T) { m.heartbeat(member(), validate.LeaveEpoch, nil, ignore) },
		"admin": func(t *rapid.T) {
			if rapid.Bool().Draw(t, "members leave") {
				m.heartbeat("a", validate.LeaveEpoch, nil, ignore)
				m.heartbeat("b", validate.LeaveEpoch, nil, ignore)
			}
			m.admin(rapid.SampledFrom([]kmsg.Request{
				alterShareOffsetsRequest("g", m.topic(), 0, 0),
				&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: m.topic()}}},
				&kmsg.DeleteGroupsRequest{Groups: []string{"g"}},
			}).Draw(t, "request"))
		},
		"change topic": func(t *rapid.T) {
			name := m.topic()
			if topic, ok := m.Image.Topic(name); ok && rapid.Bool().Draw(t, "delete") {
				m.Apply(&metadata.RemoveTopic{ID: topic.ID})
			} else {
				m.Grow(name, 1)
			}
		},
		"consume": func(*rapid.T) { m.consumeAll() },
		"commit":  func(*rapid.T) { m.drain(false) },
		"deliver": func(*rapid.T) { m.drain(true) },
		"advance": func(*rapid.T) { m.advance(syncRetryDelay) },
		"delay calls": func(*rapid.T) {
			m.failCalls(func(c coordination.PeerCall) { m.delayed = append(m.delayed, c) })
		},
		"lose responses": func(*rapid.T) {
			m.failCalls(func(c coordination.PeerCall) {
				m.states.Request(c.Request, func(kmsg.Response) {})
				m.consumeAll()
			})
		},
		"fail over": func(t *rapid.T) {
			if rapid.Bool().Draw(t, "share coordinator") {
				m.FailOver(m.states, surviving(m.states.Appends))
			} else {
				m.FailOver(m.groups, surviving(m.groups.Appends))
			}
		},
		"settle": func(*rapid.T) { m.settle() },
		"":       func(*rapid.T) { m.checkReplay() },
	}
}

// consumeAll advances the first partition of each topic. A fetch needs no assignment.
func (m *shareMachine) consumeAll() {
	m.lastOffset++
	for _, name := range shareModelTopics {
		k, offset, progress := sharestate.Key{Group: "g", TopicID: m.TopicID(name)}, m.lastOffset, m.progress
		m.consume(k, offset, 0, func(code int16) {
			if code == wire.CodeNone && progress != nil {
				progress[k] = offset
			}
		})
	}
}

// failCalls commits all appends, and then fails the outstanding calls after passing each to intercept.
func (m *shareMachine) failCalls(intercept func(coordination.PeerCall)) {
	m.drain(false)
	for range len(m.groups.Calls) {
		c := m.takeCall(0)
		intercept(c)
		m.groups.CallDone(c, nil, wire.ErrPeerGone)
	}
}

func (m *shareMachine) checkReplay() {
	replayed := newShard(shard.DefaultConfig(), nil, m.Image)
	for _, e := range m.groups.Compacted() {
		if err := replayed.Replay(shard.Record{Key: e.Key, Value: e.Value}); err != nil {
			m.t.Fatal(err)
		}
	}
	if replayed.Sum() != shard.Of(m.groups.Shard()).Sum() {
		m.t.Fatal("a replay of the compacted log differs from the shard")
	}
}

// settle ends the faults and lets the members send heartbeats. The delayed calls arrive last.
func (m *shareMachine) settle() {
	assigned := map[sharestate.Key]bool{}
	for range 6 {
		m.advance(syncRetryDelay)
		m.drain(true)
		clear(assigned)
		if g := m.group(); g != nil {
			for _, id := range slices.Sorted(maps.Keys(g.members)) {
				m.heartbeat(id, 0, g.members[id].topicNames, func(resp *kmsg.ShareGroupHeartbeatResponse) {
					for _, t := range resp.Assignment.TopicPartitions {
						for _, index := range t.Partitions {
							assigned[sharestate.Key{Group: "g", TopicID: t.TopicID, Partition: index}] = true
						}
					}
				})
			}
		}
		m.drain(true)
	}
	for _, c := range m.delayed {
		m.deliver(c)
	}
	m.delayed = nil
	m.drain(true)

	if n := m.groups.Unanswered() + len(groupsOf(shard.Of(m.groups.Shard())).changes); n > 0 {
		m.t.Fatalf("%d requests and changes are unfinished", n)
	}
	stored, subscribed := m.stored(), 0
	if g := m.group(); g != nil {
		for _, name := range g.subscribedTopics() {
			for p := range m.Image.Partitions(m.TopicID(name)) {
				subscribed++
				k := sharestate.Key{Group: "g", TopicID: p.Topic, Partition: p.Index}
				if _, hasState := stored[k]; !hasState || !assigned[k] {
					m.t.Fatalf("%v: has state %t, assigned %t", k, hasState, assigned[k])
				}
			}
		}
	}
	if len(assigned) != subscribed {
		m.t.Fatalf("assigned %v, but %d partitions are subscribed", assigned, subscribed)
	}
	for k, offset := range m.progress {
		if state, ok := stored[k]; m.Image.Deleted(k.TopicID) == ok || ok && int64(state.StartOffset) < offset {
			m.t.Fatalf("%v was at %d, and is now %+v (stored: %t)", k, offset, state, ok)
		}
	}
	if m.progress == nil {
		m.progress = map[sharestate.Key]int64{}
	}
}

func TestGeneratedShareGroupsKeepTheirStateUnderFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &shareMachine{shareFixture: newShareFixture(), t: t, progress: map[sharestate.Key]int64{}}
		compaction := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "compaction"), 0))
		m.groups.Removes = func() bool { return compaction.IntN(4) > 0 }
		m.Grow(sharestate.Topic, 1)
		m.Grow("t", 2)
		t.Repeat(m.actions())
		m.settle()
	})
}
