package consumer

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// TestConsumerRecordsMatchKafka compares records with model-derived encodings of Kafka's
// schemas.
func TestConsumerRecordsMatchKafka(t *testing.T) {
	id := metadata.TopicID{15: 9}
	instance := "i"
	m := &member{id: "m", instance: &instance, clientID: "c", clientHost: "/h", topicNames: []string{"a", "b"}, rebalanceTimeoutMillis: 5,
		progress: progress{Epoch: 7, PreviousEpoch: 6, State: reconcile.Unrevoked,
			Assigned: partset.Set{{Topic: id, Partitions: []int32{1, 2}, Epochs: []int32{3, 4}}}, Revoking: partset.Set{{Topic: id, Partitions: []int32{0}, Epochs: []int32{3}}}}}
	classicMember := &member{clientID: "c", clientHost: "", rebalanceTimeoutMillis: -1,
		classic: &classicMetadata{sessionTimeoutMillis: 10, protocols: []kmsg.JoinGroupRequestProtocol{{Name: "r", Metadata: []byte{1, 2}}}}}
	const uuid = "00000000000000000000000000000009"
	for name, c := range map[string]struct {
		got  []byte
		want string
	}{
		"group key":      {shard.NewRecord(format.ConsumerEpoch, "g", "", nil).Key, "0003 0001 67"},
		"member key":     {shard.NewRecord(format.ConsumerMember, "g", "m", nil).Key, "0005 0001 67 0001 6d"},
		"regex key":      {shard.NewRecord(format.ConsumerRegex, "g", ".*", nil).Key, "0010 0001 67 0002 2e2a"},
		"group":          {groupEpochValue{5, 0}.encode(), "0000 00000005 00"},
		"group of 4.1":   {groupEpochValue{5, 258}.encode(), "0000 00000005 01 00 08 0000000000000102"},
		"member":         {m.encodeMetadata(), "0000 02 69 00 02 63 03 2f68 03 02 61 02 62 01 00000005 00 00"},
		"classic member": {classicMember.encodeMetadata(), "0000 00 00 02 63 01 01 01 ffffffff 00 01 00 0d 01 0000000a 02 02 72 03 0102 00 00"},
		"target epoch":   {format.EncodeEpochValue(3), "0000 00000003 00"},
		"target": {partset.EncodeTarget(assignor.Assignment{{Topic: id, Partitions: []int32{1, 2}}}),
			"0000 02 " + uuid + " 03 00000001 00000002 00 00"},
		"current": {m.encodeCurrentAssignment(), "0000 00000007 00000006 01" +
			"02 " + uuid + " 03 00000001 00000002 01 00 09 03 00000003 00000004" +
			"02 " + uuid + " 02 00000000 01 00 05 02 00000003 00"},
		"matches": {(&resolvedRegex{[]string{"a"}, 1, 2}).encode(), "0000 02 02 61 0000000000000001 0000000000000002 00"},
	} {
		want, err := hex.DecodeString(strings.ReplaceAll(c.want, " ", ""))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(c.got, want) {
			t.Errorf("%s is %x, want %x", name, c.got, want)
		}
	}
}

// TestConsumerRecordsOfOtherKafkaVersions covers records from before 4.3, whose partitions have
// no epochs, and newer ones with unknown fields.
func TestConsumerRecordsOfOtherKafkaVersions(t *testing.T) {
	const uuid = "00000000000000000000000000000009"
	m := member{}
	old := unhex(t, "0000 00000007 00000006 00 02 "+uuid+" 03 00000002 00000001 00 01 00")
	if err := m.decodeCurrentAssignment(old); err != nil || fmt.Sprint(m.Assigned[0].Partitions, m.Assigned[0].Epochs) != "[1 2] [0 0]" {
		t.Fatalf("%v %v", err, m.Assigned)
	}
	v, err := decodeGroupEpochValue(unhex(t, "0000 00000005 02 00 08 0000000000000102 01 08 0000000000000001"))
	if err != nil || v != (groupEpochValue{5, 258}) {
		t.Fatalf("%v %v", err, v)
	}
	if epoch, err := format.DecodeEpochValue(unhex(t, "0000 00000005 01 00 08 0000000000000001")); err != nil || epoch != 5 {
		t.Fatalf("%v %d", err, epoch)
	}
	s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
	for name, r := range map[string]shard.Record{
		"another version":   {Key: shard.NewRecord(format.ConsumerEpoch, "g", "", nil).Key, Value: unhex(t, "0001 00000005 00")},
		"too long":          {Key: shard.NewRecord(format.ConsumerEpoch, "g", "", nil).Key, Value: unhex(t, "0000 00000005 00 00")},
		"too short":         {Key: shard.NewRecord(format.ConsumerEpoch, "g", "", nil).Key, Value: unhex(t, "0000 000000")},
		"state":             {Key: shard.NewRecord(format.ConsumerProgress, "g", "m", nil).Key, Value: unhex(t, "0000 00000007 00000006 09 01 01 00")},
		"key too long":      {Key: append(shard.NewRecord(format.ConsumerEpoch, "g", "", nil).Key, 0), Value: nil},
		"key without names": {Key: unhex(t, "0005 0001"), Value: nil},
	} {
		if err := s.Replay(r); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	if len(groupsOf(s).ByID) != 0 {
		t.Fatalf("%v", groupsOf(s).ByID)
	}
	// The topic metadata that Kafka wrote until 4.1 is skipped without an error.
	if err := s.Replay(shard.Record{Key: unhex(t, "0004 0001 67"), Value: []byte{1, 2, 3}}); err != nil || len(groupsOf(s).ByID) != 0 {
		t.Fatal(err)
	}
}

// TestPartitionOfTwoMembersIsNotReplayed: a loaded shard rejects a second owner.
func TestPartitionOfTwoMembersIsNotReplayed(t *testing.T) {
	s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
	s.Start(shard.EventTime{}, &shard.Output{})
	has := func(id string, partitions ...int32) shard.Record {
		m := member{progress: progress{Assigned: partset.Set{{Topic: metadata.TopicID{1}, Partitions: partitions, Epochs: make([]int32, len(partitions))}}}}
		return shard.NewRecord(format.ConsumerProgress, "g", id, m.encodeCurrentAssignment())
	}
	if err := s.Replay(has("a", 0, 1)); err != nil {
		t.Fatal(err)
	}
	if err := s.Replay(has("b", 1, 2)); err == nil {
		t.Fatal("no error")
	}
	if err := s.Replay(has("a", 0)); err != nil {
		t.Fatal(err)
	}
	if err := s.Replay(has("b", 1, 2)); err != nil {
		t.Fatal(err)
	}
	groupsOf(s).ByID["g"].checkInvariants()
}

// TestInstanceIDMapsToLatestMember covers a compacted log in which the tombstone of a replaced
// static member follows the record of its replacement.
func TestInstanceIDMapsToLatestMember(t *testing.T) {
	s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
	instance := "i"
	m := member{instance: &instance}
	for _, r := range []shard.Record{
		shard.NewRecord(format.ConsumerMember, "g", "a", m.encodeMetadata()),
		shard.NewRecord(format.ConsumerMember, "g", "b", m.encodeMetadata()),
		shard.NewRecord(format.ConsumerMember, "g", "a", nil),
	} {
		if err := s.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	g := groupsOf(s).ByID["g"]
	g.checkInvariants()
	if got := g.staticMemberIDs["i"]; got != "b" {
		t.Fatalf("the instance leads to %q", got)
	}
}

func unhex(t *testing.T, text string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// FuzzConsumerRecords checks that any record is replayed without a panic and leaves the groups
// consistent, and that a decoded record survives a round trip.
func FuzzConsumerRecords(f *testing.F) {
	id := metadata.TopicID{15: 9}
	m := member{progress: progress{Epoch: 2, State: reconcile.Unrevoked, Assigned: partset.Set{{Topic: id, Partitions: []int32{1}, Epochs: []int32{2}}}, Revoking: partset.Set{{Topic: id, Partitions: []int32{2}, Epochs: []int32{1}}}}, topicNames: []string{"t"}}
	f.Add(shard.NewRecord(format.ConsumerMember, "g", "m", nil).Key, m.encodeMetadata())
	f.Add(shard.NewRecord(format.ConsumerProgress, "g", "m", nil).Key, m.encodeCurrentAssignment())
	f.Add(shard.NewRecord(format.ConsumerTarget, "g", "m", nil).Key, partset.EncodeTarget(assignor.Assignment{{Topic: id, Partitions: []int32{1}}}))
	f.Add(shard.NewRecord(format.ConsumerEpoch, "g", "", nil).Key, groupEpochValue{3, 4}.encode())
	f.Add(shard.NewRecord(format.ConsumerTargetEpoch, "g", "", nil).Key, format.EncodeEpochValue(3))
	f.Add(shard.NewRecord(format.ConsumerRegex, "g", ".", nil).Key, (&resolvedRegex{topics: []string{"a"}}).encode())
	f.Fuzz(func(t *testing.T, key, value []byte) {
		s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
		r := shard.Record{Key: key, Value: value}
		if len(key) >= 2 && key[0] == 0 && key[1] <= 2 {
			return // not a consumer group's key
		}
		err := s.Replay(r)
		sum := s.Sum()
		if s.Replay(r); s.Sum() != sum {
			t.Fatal("the same record twice makes a difference")
		}
		if err != nil && len(groupsOf(s).ByID) > 0 {
			t.Fatal("a record of no known form makes a group")
		}
		for _, g := range groupsOf(s).ByID {
			for _, m := range g.members {
				again := member{}
				if again.decodeMetadata(m.encodeMetadata()) != nil || !again.sameMetadata(m) || again.decodeCurrentAssignment(m.encodeCurrentAssignment()) != nil || !again.progress.Equal(m.progress) {
					t.Fatalf("%+v becomes %+v", m, again)
				}
			}
		}
		s.Replay(shard.Record{Key: key})
	})
}
