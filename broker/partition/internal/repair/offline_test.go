package repair

import (
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/storage"
)

type offlineHost struct{ Host }

func (offlineHost) WentOffline(*local.Partition, local.EventTime, *local.Output) {}

// corruptReplica returns node 1's replica, with one suspect, of a partition on nodes 1 and 2. Its ISR is the leader.
func corruptReplica(t *testing.T, leader metadata.NodeID, elr []metadata.NodeID) (*Repairer, *local.Partition) {
	id, replicas, isr := metadata.TopicID{7}, []metadata.NodeID{1, 2}, []metadata.NodeID{leader}
	image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.AddTopic{ID: id, Name: "t"},
		&metadata.Partition{Topic: id, Replicas: replicas, ISR: isr, ELR: elr, Leader: leader},
	})
	if err != nil {
		t.Fatal(err)
	}
	c := local.NewCatalog(replica.Node{}, time.Second, &local.Stats{})
	c.Image, c.LeaseEnd = image, clock.Never
	c.SetBrokers(1, 1, []local.BrokerInfo{{Node: 1, Epoch: 1, Active: true}, {Node: 2, Epoch: 2, Active: true}}, 0)
	p := &local.Partition{Replica: *replica.New(0, 0, 0, nil)}
	p.Topic = &local.Topic{ID: id, Name: "t", Partitions: []*local.Partition{p}}
	p.Replica.Assigned(&replica.PartitionState{Leader: leader, Replicas: replicas, ISR: isr, ELR: elr, MinISR: 2}, &c.Node, 0, &replica.Output{})
	r := New(c, offlineHost{})
	r.addSuspect(p, suspectRange{to: 1}, &storage.CorruptionError{File: "f", What: "checksum"}, local.EventTime{})
	return r, p
}

// The leader is the only in-sync replica, and no follower has the damaged records.
func TestStalledCorruptLeaderHandsOverToAnEligibleReplica(t *testing.T) {
	for _, x := range []struct {
		elr           []metadata.NodeID
		stalled, want bool
	}{{[]metadata.NodeID{2}, true, true}, {[]metadata.NodeID{2}, false, false}, {nil, true, false}} {
		r, p := corruptReplica(t, 1, x.elr)
		r.logs[p].stalled = x.stalled
		if got := r.mustGoOffline(p, r.logs[p].offlineAt); got != x.want {
			t.Errorf("ELR %v, stalled %t: goes offline: %t", x.elr, x.stalled, got)
		}
	}
}

// The unreadable run includes the records to truncate, so the leader has no copy of it.
func TestFollowerThatCanNeitherTruncateNorRepairCopiesItsLog(t *testing.T) {
	r, p := corruptReplica(t, 2, []metadata.NodeID{1})
	r.logs[p].stalled = true
	var out local.Output
	r.TruncationFailed(p, storage.ErrUnread, local.EventTime{}, &out)
	if p.OfflineErr == nil || !r.logs[p].wantsRecopy || len(out.Corrupt) != 1 {
		t.Errorf("offline: %v, %d reports to the controller", p.OfflineErr, len(out.Corrupt))
	}
}

func TestDroppedPartitionIsForgotten(t *testing.T) {
	r, p := corruptReplica(t, 1, nil)
	p.Topic.Partitions[0] = nil
	r.Events.Wake(local.EventTime{}, &local.Output{})
	if len(r.logs) != 0 || len(r.corrupt) != 0 {
		t.Errorf("%d corruption records and %d queued logs remain", len(r.logs), len(r.corrupt))
	}
}

func TestCorruptFollowerGoesOfflineOnlyIfTheISRCanSpareIt(t *testing.T) {
	type nodes = []metadata.NodeID
	for name, x := range map[string]struct {
		replicas, isr     nodes
		wantsRecopy, want bool
	}{
		"above the minimum":            {nodes{1, 2, 3, 4}, nodes{1, 2, 3}, true, true},
		"at the minimum":               {nodes{1, 2, 3}, nodes{1, 2}, true, false},
		"at the minimum with all":      {nodes{1, 2}, nodes{1, 2}, true, true},
		"outside the ISR":              {nodes{1, 2, 3}, nodes{2, 3}, true, true},
		"stalled, but can copy ranges": {nodes{1, 2}, nodes{1, 2}, false, false},
	} {
		r, p := corruptReplica(t, 2, nil)
		image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
			&metadata.AddTopic{ID: p.Topic.ID, Name: "t", Configs: []metadata.Config{{Name: metadata.MinISRConfig, Value: "2"}}},
			&metadata.Partition{Topic: p.Topic.ID, Replicas: x.replicas, ISR: x.isr, Leader: 2},
		})
		if err != nil {
			t.Fatal(err)
		}
		r.Image, p.OutsideISRAndELR = image, !slices.Contains(x.isr, 1)
		r.logs[p].stalled, r.logs[p].wantsRecopy = true, x.wantsRecopy
		if got := r.mustGoOffline(p, r.logs[p].offlineAt); got != x.want {
			t.Errorf("%s: goes offline: %t", name, got)
		}
	}
}

func TestCorruptLogWithoutOtherReplicasGoesOfflineAtOnce(t *testing.T) {
	r, p := corruptReplica(t, 1, nil)
	self := []metadata.NodeID{1}
	image, _, err := metadata.Apply(r.Image, 2, []metadata.Record{&metadata.Partition{Topic: p.Topic.ID, Epoch: 1, Replicas: self, ISR: self, Leader: 1}})
	if err != nil {
		t.Fatal(err)
	}
	r.Image = image
	r.ReadFailed(p, &storage.CorruptionError{File: "f", What: "checksum"}, local.EventTime{}, &local.Output{})
	if p.OfflineErr == nil {
		t.Error("the log waits for a repair from another replica")
	}
}
