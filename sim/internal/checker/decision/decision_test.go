package decision

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// TestWrongDecisionsViolateTheirCheck starts from four brokers, of which 1 and 4 share a rack, and a partition on 1, 2
// and 3 with a minimum ISR of 2.
func TestWrongDecisionsViolateTheirCheck(t *testing.T) {
	type records = []metadata.Record
	topic := metadata.TopicID{1}
	state := func(leader metadata.NodeID, isr, elr nodes) *metadata.Partition {
		p := &metadata.Partition{Topic: topic, Replicas: nodes{1, 2, 3}, Leader: leader, ISR: isr, ELR: elr, Epoch: 1}
		if leader != 1 {
			p.LeaderEpoch = 1
		}
		return p
	}
	fence := func(node metadata.NodeID) metadata.Record {
		return &metadata.BrokerChange{Node: node, Epoch: metadata.BrokerEpoch(node), Fenced: true}
	}
	loseStore := func(node metadata.NodeID) metadata.Record {
		return &metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: metadata.NoStoreConfig(node)}
	}
	added := func(replicas ...metadata.NodeID) records {
		return records{&metadata.Partition{Topic: topic, Index: 1, Replicas: replicas, ISR: replicas, Leader: replicas[0]}}
	}
	start := records{
		&metadata.AddTopic{ID: topic, Name: "t", Configs: []metadata.Config{{Name: "min.insync.replicas", Value: "2"}, {Name: "remote.storage.enable", Value: "true"}}},
		&metadata.Partition{Topic: topic, Replicas: nodes{1, 2, 3}, ISR: nodes{1, 2, 3}, Leader: 1},
	}
	for node := metadata.NodeID(1); node <= 4; node++ {
		start = append(start, &metadata.RegisterBroker{Node: node, Epoch: metadata.BrokerEpoch(node), Rack: fmt.Sprint(node % 3)})
	}
	before, _, err := metadata.Apply(metadata.Image{}, 1, start)
	if err != nil {
		t.Fatal(err)
	}
	defaults, err := metadata.NewBrokerConfig(nil)
	if err != nil {
		t.Fatal(err)
	}
	bumped, moved := state(1, nodes{1, 2}, nil), state(1, nodes{1, 2, 3}, nil)
	bumped.LeaderEpoch = 1
	moved.Replicas, moved.Adding = nodes{1, 2, 3, 4}, nodes{4}

	for _, test := range []struct {
		name    string
		records records
		want    string
	}{
		{"failover", records{state(2, nodes{2, 3}, nil), fence(1)}, ""},
		{"failover to the third replica", records{state(3, nodes{2, 3}, nil), fence(1)}, "the best replica is elected"},
		{"no failover", records{state(metadata.NoNode, nodes{2, 3}, nil), fence(1)}, "a replica that should lead is elected"},
		{"needless election", records{state(2, nodes{1, 2, 3}, nil)}, "every election has a cause"},
		{"leader without the store", records{loseStore(1), state(2, nodes{1, 2, 3}, nil)}, ""},
		{"successor without the store", records{loseStore(1), loseStore(2), state(2, nodes{1, 2, 3}, nil)}, "every election has a cause"},
		{"failover without the store", records{loseStore(2), state(2, nodes{2, 3}, nil), fence(1)}, "the best replica is elected"},
		{"needless leader epoch", records{bumped}, "epochs rise exactly when they must"},
		{"fencing drops another replica", records{state(1, nodes{1}, nodes{2, 3}), fence(2)}, "the controller keeps working replicas in the ISR"},
		{"shrink below the minimum", records{state(1, nodes{1}, nodes{2, 3})}, ""},
		{"incomplete ELR", records{state(1, nodes{1}, nodes{2})}, "the ELR has exactly the complete replicas"},
		{"needless move", records{moved}, "every reassignment has a cause"},
		{"balanced partition", added(2, 3, 4), ""},
		{"two racks", added(4, 1, 2), "new replicas are spread over racks and brokers"},
		{"same leader", added(1, 2, 3), "new replicas are spread over racks and brokers"},
	} {
		after, delta, err := metadata.Apply(before, 2, test.records)
		if err != nil {
			t.Fatalf("%s: %v", test.name, err)
		}
		got := ""
		e := entry{
			before: before, after: after, delta: delta, requests: newRequests(), defaults: defaults,
			mayBeCorrupt: func(metadata.NodeID) bool { return false },
			violate:      func(check, _ string, _ ...any) { got = cmp.Or(got, check) },
		}
		e.check()
		if got != test.want {
			t.Errorf("%s violates %q, want %q", test.name, got, test.want)
		}
	}

	copied := *start[1].(*metadata.Partition)
	start[1] = &copied
	snapshot, _, err := metadata.Apply(metadata.Image{}, 1, start)
	if err != nil {
		t.Fatal(err)
	}
	e := entry{before: before, after: snapshot, requests: newRequests(), defaults: defaults}
	e.violate = func(check, _ string, _ ...any) { t.Errorf("a snapshot that changes nothing violates %q", check) }
	e.check()
}

func TestOnlyATargetThatHasSkippedRecordsExcusesAnIncompleteReassignment(t *testing.T) {
	p := &metadata.Partition{Topic: metadata.TopicID{1}, Replicas: nodes{1, 2, 3}, ISR: nodes{1, 2}, Adding: nodes{2}, Removing: nodes{3}, Leader: 1, Epoch: 1}
	for skipper, excused := range map[metadata.NodeID]bool{2: true, 3: false} {
		image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
			&metadata.SetFeatureLevel{Level: metadata.LevelGuards}, &metadata.AddTopic{ID: p.Topic, Name: "t"}, p,
			&metadata.RemoteLog{Topic: p.Topic, Version: 1, Skipped: metadata.Skipped{Nodes: nodes{skipper}, Below: 5}},
		})
		if err != nil {
			t.Fatal(err)
		}
		topic, _ := image.Topic("t")
		violated := false
		change{&entry{after: image, violate: func(string, string, ...any) { violated = true }}, topic, p, p}.checkReassignment()
		if violated == excused {
			t.Errorf("node %d has skipped records: violation %t", skipper, violated)
		}
	}
}

func TestOnlyAReassignmentWithoutANewCopyMayAwaitAVerification(t *testing.T) {
	for _, test := range []struct {
		level   metadata.FeatureLevel
		adding  nodes
		excused bool
	}{{metadata.LevelGuards, nil, true}, {metadata.LevelLinks, nil, false}, {metadata.LevelGuards, nodes{2}, false}, {metadata.LevelGuards, nodes{3}, true}} {
		p := &metadata.Partition{Topic: metadata.TopicID{1}, Replicas: nodes{1, 2, 3}, ISR: nodes{1, 2}, Adding: test.adding, Removing: nodes{3}, Leader: 1}
		image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
			&metadata.SetFeatureLevel{Level: test.level}, &metadata.AddTopic{ID: p.Topic, Name: "t"}, p,
		})
		if err != nil {
			t.Fatal(err)
		}
		topic, _ := image.Topic("t")
		violated := false
		change{&entry{after: image, violate: func(string, string, ...any) { violated = true }}, topic, p, p}.checkReassignment()
		if violated == test.excused {
			t.Errorf("%+v: violation %t", test, violated)
		}
	}
}

func TestOnlyARestartOfTheSoleISRMemberExcusesAnIncompleteReassignment(t *testing.T) {
	p := &metadata.Partition{Replicas: nodes{2, 3}, ISR: nodes{2}, Adding: nodes{2}, Removing: nodes{3}, Leader: 2}
	for restarted, excused := range map[metadata.NodeID]bool{2: true, 3: false} {
		before, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{&metadata.RegisterBroker{Node: restarted}})
		if err != nil {
			t.Fatal(err)
		}
		after, _, err := metadata.Apply(before, 2, []metadata.Record{&metadata.RegisterBroker{Node: restarted, Epoch: 1}})
		if err != nil {
			t.Fatal(err)
		}
		violated := false
		e := &entry{before: before, after: after, violate: func(string, string, ...any) { violated = true }}
		if (change{e, &metadata.Topic{}, p, p}).checkReassignment(); violated == excused {
			t.Errorf("node %d has restarted: violation %t", restarted, violated)
		}
	}
}

func TestACancellationKeepsTheOrderOrPutsTheLeaderFirst(t *testing.T) {
	old := &metadata.Partition{Replicas: nodes{1, 2, 4, 3}, ISR: nodes{1, 2, 3}, Adding: nodes{4}, Removing: nodes{3}, Leader: 2}
	for _, test := range []struct {
		replicas nodes
		want     string
	}{
		{nodes{1, 2, 3}, ""},
		{nodes{2, 1, 3}, ""},
		{nodes{2, 3, 1}, "every reassignment has a cause"},
		{nodes{3, 1, 2}, "every reassignment has a cause"},
	} {
		got := ""
		e := &entry{requests: newRequests(), violate: func(check, _ string, _ ...any) { got = check }}
		change{e, &metadata.Topic{}, old, &metadata.Partition{Replicas: test.replicas, ISR: old.ISR, Leader: 2}}.checkReassignment()
		if got != test.want {
			t.Errorf("a cancellation to %v violates %q, want %q", test.replicas, got, test.want)
		}
	}
}

// Leader 1 fails, and node 2 has skipped uploaded records.
func TestSkippedRecordsDemoteOnlyAReplicaWithoutTheStore(t *testing.T) {
	old := &metadata.Partition{Topic: metadata.TopicID{1}, Replicas: nodes{1, 2, 3}, ISR: nodes{1, 2, 3}, Leader: 1}
	for best, withoutStore := range map[metadata.NodeID]nodes{2: nil, 3: {2, 3}} {
		records := []metadata.Record{
			&metadata.SetFeatureLevel{Level: metadata.LevelGuards},
			&metadata.AddTopic{ID: old.Topic, Name: "t", Configs: []metadata.Config{{Name: "remote.storage.enable", Value: "true"}}}, old,
			&metadata.RemoteLog{Topic: old.Topic, Version: 1, Skipped: metadata.Skipped{Nodes: nodes{2}, Below: 5}},
			&metadata.RegisterBroker{Node: 2, Epoch: 2}, &metadata.RegisterBroker{Node: 3, Epoch: 3},
		}
		for _, node := range withoutStore {
			records = append(records, &metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: metadata.NoStoreConfig(node)})
		}
		image, _, err := metadata.Apply(metadata.Image{}, 1, records)
		if err != nil {
			t.Fatal(err)
		}
		topic, _ := image.Topic("t")
		for _, elected := range (nodes{2, 3}) {
			violated := false
			next := &metadata.Partition{Topic: old.Topic, Replicas: old.Replicas, ISR: nodes{2, 3}, Leader: elected, LeaderEpoch: 1}
			e := &entry{before: image, after: image, requests: newRequests(), violate: func(string, string, ...any) { violated = true }}
			if (change{e, topic, old, next}).checkElection(); violated == (elected == best) {
				t.Errorf("nodes %v lack the store, and %d is elected: violation %t", withoutStore, elected, violated)
			}
		}
	}
}

func TestALongGapLengthensTheSessionTimeout(t *testing.T) {
	at := func(millis time.Duration) clock.Instant { return clock.Instant(0).Add(millis * time.Millisecond) }
	s := session{minTimeout: 1200 * time.Millisecond, maxTimeout: 9 * time.Second}
	s.grant(s.heartbeat(at(100)), at(100))
	if s.whyNotFenced(at(1200)) == "" || s.whyNotFenced(at(1300)) != "" {
		t.Errorf("with regular heartbeats the timeout is %v, want the minimum", s.timeout())
	}
	s.grant(s.heartbeat(at(1200)), at(1200))
	if s.whyNotFenced(at(2600)) == "" {
		t.Errorf("after a gap of 1.1 s the timeout is %v, want over 1.4 s", s.timeout())
	}
	s.suspect()
	if s.whyNotFenced(at(1700)) == "" || s.whyNotFenced(at(1750)) != "" {
		t.Error("a suspect broker must be fenced no earlier than when its lease ends, and may be then")
	}
}

func TestOnlyABetterLogExcusesPassingOverTheLastLeader(t *testing.T) {
	image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{&metadata.RegisterBroker{Node: 1}})
	if err != nil {
		t.Fatal(err)
	}
	old := &metadata.Partition{Replicas: nodes{1, 2}, LastKnownELR: nodes{1}, Leader: metadata.NoNode}
	next := &metadata.Partition{Replicas: nodes{1, 2}, ISR: nodes{2}, Leader: 2}
	for _, isPrefix := range []bool{false, true} {
		violated := false
		e := &entry{
			before: image, after: image, violate: func(string, string, ...any) { violated = true },
			mayBeCorrupt: func(metadata.NodeID) bool { return false },
			isPrefix:     func(*metadata.Partition, metadata.NodeID, metadata.NodeID) bool { return isPrefix },
		}
		if (change{e, &metadata.Topic{}, old, next}).checkUncleanElection(); violated != isPrefix {
			t.Errorf("the elected log is a prefix: %t, violation: %t", isPrefix, violated)
		}
	}
}
