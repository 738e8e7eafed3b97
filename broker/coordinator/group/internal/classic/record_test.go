package classic

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// twoMemberRecord returns the record of a group with two members, in the given version.
func twoMemberRecord(version int16) []byte {
	protocol, leader, instance := "range", "b", "i"
	v := kmsg.NewGroupMetadataValue()
	v.Version, v.ProtocolType, v.Generation, v.Protocol, v.Leader, v.CurrentStateTimestamp = version, "consumer", 7, &protocol, &leader, 5
	v.Members = []kmsg.GroupMetadataValueMember{
		{MemberID: "a", ClientID: "c", ClientHost: "/h", RebalanceTimeoutMillis: 300, SessionTimeoutMillis: 200, Subscription: subscriptionOf("t"), Assignment: []byte("x")},
		{MemberID: "b", InstanceID: &instance, RebalanceTimeoutMillis: 300, SessionTimeoutMillis: 200, Subscription: subscriptionOf("u")},
	}
	return v.AppendTo(nil)
}

// Every version of the record can be replayed.
func TestClassicRecordsOfAllVersions(t *testing.T) {
	for version := int16(0); version <= 4; version++ {
		s := newShard(shard.DefaultConfig(), rand.New(rand.NewPCG(1, 2)), metadata.Image{})
		if err := s.Replay(shard.NewRecord(format.ClassicGroup, "g", "", twoMemberRecord(version))); err != nil {
			t.Fatalf("version %d: %v", version, err)
		}
		g := groupsOf(s).ByID["g"]
		rebalance := 300 * time.Millisecond
		if version == 0 {
			rebalance = 200 * time.Millisecond
		}
		if g.state != stateStable || g.generation != 7 || g.leader.ID != "b" || len(g.members) != 2 || g.members[0].RebalanceTimeout != rebalance ||
			string(g.members[0].Assignment) != "x" || version >= 3 && g.staticMembers["i"] != g.leader {
			t.Errorf("version %d: %+v", version, g)
		}
	}
	s := newShard(shard.DefaultConfig(), rand.New(rand.NewPCG(1, 2)), metadata.Image{})
	if err := s.Replay(shard.NewRecord(format.ClassicGroup, "g", "", twoMemberRecord(5))); !errors.Is(err, format.ErrUnknownRecord) {
		t.Errorf("version 5: %v", err)
	}
	if len(groupsOf(s).ByID) != 0 {
		t.Error("a group of a record that nobody knows")
	}
}

// FuzzClassicRecord checks that any value is either rejected, or gives a group that loads and
// agrees with its own record.
func FuzzClassicRecord(f *testing.F) {
	for version := int16(0); version <= 4; version++ {
		f.Add(twoMemberRecord(version))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		s := newShard(shard.DefaultConfig(), rand.New(rand.NewPCG(1, 2)), metadata.Image{})
		err := s.Replay(shard.NewRecord(format.ClassicGroup, "g", "", value))
		if err != nil {
			if len(groupsOf(s).ByID) != 0 {
				t.Fatal("refused, and there")
			}
			return
		}
		g := groupsOf(s).ByID["g"]
		if value == nil {
			return
		}
		again := g.encodeRecord()
		g.checkMatchesRecord(again.Value)
		h, err := decodeGroup(new(Groups), "g", again.Value)
		if err != nil || !bytes.Equal(h.encodeRecord().Value, again.Value) {
			t.Fatalf("%x is not its own record: %v", again.Value, err)
		}
		var out shard.Output
		s.Start(shard.EventTime{}, &out)
		g.CheckInvariants()
		for range 4 {
			s.Wake(shard.EventTime{Now: min(s.NextWake(), clock.Never-1)}, &out)
			g.CheckInvariants()
		}
	})
}

// FuzzSubscription decodes arbitrary bytes as a consumer's subscription.
func FuzzSubscription(f *testing.F) {
	f.Add(subscriptionOf("t/u"), subscriptionOf("u/t"))
	f.Add([]byte{0, 0}, []byte{})
	f.Fuzz(func(t *testing.T, a, b []byte) {
		if !sameTopics(a, a) || sameTopics(a, b) != sameTopics(b, a) {
			t.Fatalf("%x and %x", a, b)
		}
	})
}

// A group id or member field that does not fit in the record is rejected.
func TestOverlongNamesAreRejected(t *testing.T) {
	long := strings.Repeat("x", math.MaxInt16+1)
	w := newClassicWorld(t, shard.DefaultConfig())
	for what, change := range map[string]func(*kmsg.JoinGroupRequest){
		"group":    func(r *kmsg.JoinGroupRequest) { r.Group = long },
		"member":   func(r *kmsg.JoinGroupRequest) { r.MemberID = long },
		"instance": func(r *kmsg.JoinGroupRequest) { r.InstanceID = &long },
		"type":     func(r *kmsg.JoinGroupRequest) { r.ProtocolType = long },
		"protocol": func(r *kmsg.JoinGroupRequest) { r.Protocols[0].Name = long },
	} {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Version, r.Group, r.ProtocolType, r.SessionTimeoutMillis = 9, "g", "consumer", 10_000
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		change(r)
		var out shard.Output
		w.ask("a", r, &out)
		want := wire.ErrInvalidName
		if what == "group" {
			want = wire.ErrInvalidGroupID
		}
		if got := out.Replies[0].Response.Body.(*kmsg.JoinGroupResponse).ErrorCode; got != wire.Code(want) {
			t.Errorf("%s: %d", what, got)
		}
		w.settle(&out)
	}
	if len(groupsOf(w.shard).ByID) != 0 {
		t.Error("a group of a name that nobody can record")
	}
}

// A malformed record is skipped.
func TestMalformedClassicRecords(t *testing.T) {
	twice := kmsg.NewGroupMetadataValue()
	if err := twice.ReadFrom(twoMemberRecord(3)); err != nil {
		t.Fatal(err)
	}
	none := twice
	none.Protocol = nil
	twice.Members = append(twice.Members, twice.Members[0])
	for what, value := range map[string][]byte{
		"short": twoMemberRecord(3)[:20], "empty": {}, "a member twice": twice.AppendTo(nil), "no protocol": none.AppendTo(nil),
	} {
		s := newShard(shard.DefaultConfig(), rand.New(rand.NewPCG(1, 2)), metadata.Image{})
		if err := s.Replay(shard.NewRecord(format.ClassicGroup, "g", "", value)); !errors.Is(err, format.ErrMalformed) || len(groupsOf(s).ByID) != 0 {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// A consumer's metadata is decoded as far as it is well formed.
func TestSubscriptions(t *testing.T) {
	good := subscriptionOf("t/u")
	for _, c := range []struct {
		a, b []byte
		want bool
	}{
		{good, subscriptionOf("u/t"), true},
		{good, subscriptionOf("t"), false},
		{subscriptionOf("t"), good, false},
		{good, good[:8], true}, // cannot be decoded
		{[]byte("?"), good, true},
		{good, []byte("?"), true},
		{good, append([]byte{0xff}, good[1:]...), true},
		{good, append([]byte{0, 1, 0xff}, good[3:]...), true},
	} {
		if got := sameTopics(c.a, c.b); got != c.want {
			t.Errorf("%x and %x: %v", c.a, c.b, got)
		}
	}
	g := newGroup(new(Groups), "g")
	g.state, g.protocolType, g.protocol = stateStable, ConsumerProtocolType, "range"
	m := newMember(g, "m")
	m.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte("?")}}
	g.add(m)
	g.updateSubscribedTopics()
	if !g.Subscribes("t") {
		t.Error("a group that does not tell its topics must be taken to subscribe to all")
	}
}

// A group that is converted to the classic type changes at once, both in memory and in the log.
func TestGroupBecomesClassic(t *testing.T) {
	w := newClassicWorld(t, shard.DefaultConfig())
	v := kmsg.NewGroupMetadataValue()
	if err := v.ReadFrom(twoMemberRecord(3)); err != nil {
		t.Fatal(err)
	}
	var out shard.Output
	if err := groupsOf(w.shard).create("g", &v, w.at(), &out); err != nil {
		t.Fatal(err)
	}
	w.settle(&out)
	if g := groupsOf(w.shard).ByID["g"]; len(w.log) != 1 || g.state != stateStable || g.generation != 7 || g.recordedMemberIDs["i"] != "b" {
		t.Fatalf("%+v", g)
	}
	w.pass(time.Second, func(*shard.Output) {})
	if g := groupsOf(w.shard).ByID["g"]; g.state != stateEmpty {
		t.Fatalf("members that are not heard of are in a group that is %v", g.state)
	}
}

// The sessions of a converted or deleted group have no effect.
func TestTombstoneOfClassicGroup(t *testing.T) {
	w := newClassicWorld(t, shard.DefaultConfig())
	nothing := w.shard.Sum()
	w.log = append(w.log, shard.NewRecord(format.ClassicGroup, "g", "", twoMemberRecord(3)))
	w.load(&shard.Output{})
	w.settle(&shard.Output{Records: []shard.Record{shard.NewRecord(format.ClassicGroup, "g", "", nil)}})
	if w.shard.Sum() != nothing || len(groupsOf(w.shard).ByID) != 0 {
		t.Fatal("a group is there after its tombstone")
	}
	w.pass(time.Minute, func(out *shard.Output) {
		if len(out.Records)+len(out.LogEntries)+len(out.Replies) > 0 {
			t.Fatalf("%+v", out)
		}
	})
}

// The hash covers every recorded field.
func TestSumOfClassicGroups(t *testing.T) {
	sum := func(id string, value []byte) uint64 {
		s := newShard(shard.DefaultConfig(), rand.New(rand.NewPCG(1, 2)), metadata.Image{})
		if err := s.Replay(shard.NewRecord(format.ClassicGroup, id, "", value)); err != nil {
			t.Fatal(err)
		}
		return s.Sum()
	}
	if a, b, c := sum("g", twoMemberRecord(3)), sum("h", twoMemberRecord(3)), sum("g", twoMemberRecord(2)); a == b || a == c || a != sum("g", twoMemberRecord(3)) {
		t.Fatalf("%x %x %x", a, b, c)
	}
}
