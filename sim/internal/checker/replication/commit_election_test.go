package replication

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
)

// awaitJournal restarts a node before its journal volume is mounted.
func (f fixture) awaitJournal(nodeIndex int, afterPowerLoss bool) {
	const awaitsJournal = 8 // the flag of a salvage mark
	f.nodes[nodeIndex].replica(f.leader.id)
	f.ProcessExited(nodeIndex)
	if afterPowerLoss {
		f.Unsynced(nodeIndex)
	}
	f.JournalVolumeHidden(nodeIndex, true)
	log := storage.RecoveredLog{ID: f.leader.id, Corruption: &storage.CorruptionError{File: "salvaged", Pos: awaitsJournal}}
	f.Recovered(nodeIndex, &storage.Recovered{Logs: []storage.RecoveredLog{log}}, false, false)
}

// Nodes 1 and 2 are the replicas. Node 2 is elected without the last record, which node 1 has committed without a sync.
func TestExcusesForTheLossOfUnsyncedRecords(t *testing.T) {
	id, p := storage.LogID{Topic: [16]byte{1}}, history.Partition{}
	alter := func(nodeIndex int, inScenario bool) func(fixture) {
		return func(f fixture) {
			if inScenario {
				f.AllowDocumentedLoss(func(metadata.NodeID) bool { return false })
			}
			f.FilesAltered(nodeIndex)
		}
	}
	catchUp := func(f fixture) {
		f.awaitJournal(1, true)
		f.write(1, batchAt(0, "a"))
		follower := f.nodes[1].replica(id)
		follower.last.highWatermark = 1
		f.advanceCommitted(follower)
	}
	for _, test := range []struct {
		name         string
		fault        func(fixture)
		alternatives []metadata.NodeID
		isExcused    bool
	}{
		{"no fault", func(fixture) {}, nil, false},
		{"the leader is an old copy", alter(1, true), nil, true},
		{"the other replica is an old copy", alter(0, true), nil, true},
		{"the old copy is no replica", alter(2, true), nil, false},
		{"an old copy outside a scenario", alter(1, false), nil, false},
		{"an old copy beside an intact candidate", alter(1, true), []metadata.NodeID{1}, false},
		{"the leader awaited its journal after a power loss", func(f fixture) { f.awaitJournal(1, true) }, nil, true},
		{"it awaited its journal without a power loss", func(f fixture) { f.awaitJournal(1, false) }, nil, false},
		{"another node awaited its journal", func(f fixture) { f.awaitJournal(2, true) }, nil, false},
		{"it awaited its journal beside an intact candidate", func(f fixture) { f.awaitJournal(1, true) }, []metadata.NodeID{1}, false},
		{"it has caught up since", catchUp, nil, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newFixtureOf(3, id, p)
			f.AllowUnsyncedAppends(p)
			test.fault(f)
			f.write(0, batchAt(1, "b"))
			f.leader.last.highWatermark = 2
			f.advanceCommitted(f.leader)

			replicas := []metadata.NodeID{1, 2}
			f.checkElection(id, &metadata.Partition{Topic: id.Topic, Replicas: replicas},
				&metadata.Partition{Topic: id.Topic, Replicas: replicas, Leader: 2, LeaderEpoch: 1, Recovering: true})
			f.partitionModel(id).eras[1].alternatives = test.alternatives
			if v := f.First(); v != nil {
				t.Fatalf("before the era has begun: %v", v)
			}
			elected := f.nodes[1].replica(id)
			elected.last.epoch = 1
			f.checkNewLeader(elected)
			if v := f.First(); (v == nil) != test.isExcused || v != nil && v.Check != "unsynced records survive while a replica has them" {
				t.Errorf("got %v", v)
			}
		})
	}
}
