package partition

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

type nodes = []metadata.NodeID

const fencedNode metadata.NodeID = 4

// newAmongPeers returns node 1, with the topics t and u in its metadata. Nodes 2 to 4 are registered, and send nothing.
func newAmongPeers(t *testing.T) *single {
	s := newUnassigned(t)
	s.start()
	for node := metadata.NodeID(1); node <= fencedNode; node++ {
		s.apply(&metadata.RegisterBroker{Node: node, Epoch: metadata.BrokerEpoch(node), Fenced: node == fencedNode})
	}
	s.apply(&metadata.AddTopic{ID: topicID("t"), Name: "t"}, &metadata.AddTopic{ID: topicID("u"), Name: "u"})
	s.table.SetBrokers(1, 1, Brokers(s.table.catalog.Image), s.at, &s.out)
	s.renewLease()
	return s
}

func (s *single) apply(records ...metadata.Record) {
	s.t.Helper()
	image, _, err := metadata.Apply(s.table.catalog.Image, s.table.catalog.Image.Offset()+1, records)
	s.must(err)
	s.table.SetImage(image)
}

// place applies and assigns a state of a topic's partition, whose replicas are by default nodes 1 to 3.
func (s *single) place(topic string, state metadata.Partition) {
	s.t.Helper()
	state.Topic, state.Epoch = topicID(topic), metadata.PartitionEpoch(state.LeaderEpoch)
	if state.Replicas == nil {
		state.Replicas = nodes{1, 2, 3}
	}
	s.apply(&state)
	s.table.Assign(Assignment{Topic: Topic{ID: state.Topic, Name: topic, Config: s.topic.Config}, Partition: &state, MinISR: 2}, nil, s.at, &s.out)
}

func (s *single) renewLease() { s.table.Lease(s.at.Now.Add(450*time.Millisecond), s.at, &s.out) }

func (s *single) waitWithLease(d time.Duration) {
	for range d / (100 * time.Millisecond) {
		s.wait(100)
		s.renewLease()
	}
}

// write produces a record, with a timeout that outlasts the test.
func (s *single) write(topic string, acks int16, o record.Options) {
	b := record.NewBuilder().Append(s.at.Wall, nil, []byte("v")).Build(o)
	facts, _, err := codec.Validate(b, 1<<20)
	s.table.Produce(wire.Caller{}, &wire.Request{
		Body: &kmsg.ProduceRequest{Version: 11, Acks: acks, TimeoutMillis: 600_000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: make([]kmsg.ProduceRequestTopicPartition, 1)}}},
		Produce: []wire.ProduceEntry{{Batch: b, Facts: facts, Err: err}},
	}, s.at, &s.out)
	s.run()
}

// stall makes the node the leader of t, with a write that its followers do not fetch.
func (s *single) stall() {
	s.place("t", metadata.Partition{Leader: 1, ISR: nodes{1, 2, 3}})
	s.write("t", -1, idempotent(0, 0))
}

// selfFencingTime is enough for a leader to notice that it is cut off, and too short for its followers to leave the ISR.
const selfFencingTime = 7 * time.Second

func TestSelfFencingRisksNoAcknowledgedRecord(t *testing.T) {
	withUncleanElections := func(state metadata.Partition) func(*single) {
		return func(s *single) {
			s.topic.Config.UncleanLeaderAllowed = true
			s.place("u", state)
		}
	}
	leadOther := func(s *single) { s.place("u", metadata.Partition{Leader: 1, ISR: nodes{1, 2, 3}}) }
	for name, c := range map[string]struct {
		arrange func(*single)
		fences  bool
	}{
		"nothing is acknowledged":     {func(*single) {}, true},
		"sole voter":                  {func(s *single) { s.table.SetSoleVoter(true) }, false},
		"acks=1":                      {func(s *single) { s.write("t", 1, record.Options{}) }, false},
		"retry with acks=1":           {func(s *single) { s.write("t", 1, idempotent(0, 0)) }, false},
		"retry with acks=all":         {func(s *single) { s.write("t", -1, idempotent(0, 0)) }, true},
		"acks=1 in another partition": {func(s *single) { leadOther(s); s.write("u", 1, record.Options{}) }, false},
		"acks=1 as a former leader": {func(s *single) {
			leadOther(s)
			s.write("u", 1, record.Options{})
			s.place("u", metadata.Partition{Leader: 2, LeaderEpoch: 1, ISR: nodes{1, 2, 3}})
		}, true},
		"acks=1 that the disk has rejected": {func(s *single) {
			leadOther(s)
			s.held = true
			s.write("u", 1, record.Options{})
			s.table.Done(job.Result{Job: s.out.Jobs[0], Err: storage.ErrNoSpace}, s.at, &s.out)
			s.held, s.out.Jobs = false, s.out.Jobs[1:]
		}, true},
		"only eligible replica":            {func(s *single) { s.place("u", metadata.Partition{Leader: 1, ISR: nodes{1}}) }, true},
		"unclean: only eligible replica":   {withUncleanElections(metadata.Partition{Leader: 1, ISR: nodes{1}}), false},
		"unclean: leader with a successor": {withUncleanElections(metadata.Partition{Leader: 1, ISR: nodes{1, 2}}), true},
		"unclean: the successor is fenced": {
			withUncleanElections(metadata.Partition{Leader: 1, Replicas: nodes{1, 2, fencedNode}, ISR: nodes{1}, ELR: nodes{fencedNode}}), false,
		},
		"unclean: follower beside a lagging one": {withUncleanElections(metadata.Partition{Leader: 2, ISR: nodes{1, 2}}), false},
		"unclean: follower in a full ISR":        {withUncleanElections(metadata.Partition{Leader: 2, ISR: nodes{1, 2, 3}}), true},
		"unclean: lagging follower":              {withUncleanElections(metadata.Partition{Leader: 2, ISR: nodes{2, 3}}), true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newAmongPeers(t)
			s.stall()
			c.arrange(s)
			s.waitWithLease(selfFencingTime)
			if got := s.table.ShouldSelfFence(); got != c.fences {
				t.Errorf("the broker fences itself: %t", got)
			}
		})
	}
}

func TestSelfFencingNeedsALeaseOnlyToBegin(t *testing.T) {
	s := newAmongPeers(t)
	s.stall()
	if s.wait(selfFencingTime.Milliseconds()); s.table.ShouldSelfFence() {
		t.Fatal("the broker fences itself without having heard from the controller")
	}
	s.waitWithLease(time.Second)
	if s.wait(selfFencingTime.Milliseconds()); !s.table.ShouldSelfFence() {
		t.Error("the handover has ended with the lease")
	}
}

func TestAcksOneIsRejectedWhileTheBrokerMayBeFenced(t *testing.T) {
	for name, c := range map[string]struct {
		then  func(*single)
		topic string
		want  error
	}{
		"during the handover":    {func(*single) {}, "t", errSelfFencing},
		"after a pause":          {func(s *single) { s.at.Now = s.at.Now.Add(selfFencingTime) }, "t", errSelfFencing},
		"after the handover":     {func(s *single) { s.renewLease(); s.table.CancelSelfFence() }, "t", errSelfFencing},
		"with a later lease":     {func(s *single) { s.table.CancelSelfFence(); s.renewLease() }, "t", nil},
		"without other replicas": {func(*single) {}, "u", nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := newAmongPeers(t)
			s.stall()
			s.place("u", metadata.Partition{Leader: 1, Replicas: nodes{1}, ISR: nodes{1}})
			s.waitWithLease(selfFencingTime)
			c.then(s)
			s.write(c.topic, 1, record.Options{})
			s.expect(c.want)
		})
	}
}

func TestLeaderWithoutALeaseIsSuspendedUnlessItsFollowersConfirmIt(t *testing.T) {
	for _, c := range []struct {
		confirming nodes
		suspended  bool
	}{{nil, true}, {nodes{2}, true}, {nodes{2, 3}, false}} {
		s := newAmongPeers(t)
		s.place("t", metadata.Partition{Leader: 1, ISR: nodes{1, 2, 3}})
		for range 2 * defaultConfirmTimeout / (100 * time.Millisecond) {
			s.out.Checks = nil
			s.wait(100)
			for _, check := range s.out.Checks {
				if reply := *check.Req; len(reply.Partitions) > 0 && slices.Contains(c.confirming, check.To) {
					reply.Node, reply.Reply = check.To, true
					s.table.Handle(wire.Caller{}, &wire.Request{Body: &reply, Peer: check.To}, s.at, &s.out)
				}
			}
		}
		if got := s.partition().Suspended(); got != c.suspended {
			t.Errorf("confirmed by %v: suspended: %t", c.confirming, got)
		}
	}
}

func TestOnlyNewerMetadataTellsAPeerThatItIsFenced(t *testing.T) {
	for _, c := range []struct {
		sender            metadata.NodeID
		behind            int64 // offsets of the metadata log
		hasLease, replies bool
	}{{fencedNode, 1, true, true}, {2, 1, true, false}, {fencedNode, 0, true, false}, {fencedNode, 1, false, false}} {
		s := newAmongPeers(t)
		if !c.hasLease {
			s.at.Now = s.table.catalog.LeaseEnd
		}
		notice := &wire.LeaderCheck{Node: c.sender, SentAt: int64(s.table.catalog.Image.Offset()) - c.behind}
		var out Output
		s.table.Handle(wire.Caller{}, &wire.Request{Body: notice, Peer: c.sender}, s.at, &out)
		if replies := len(out.Checks) > 0; replies != c.replies {
			t.Errorf("%+v: replies: %t", c, replies)
		}
	}
}
