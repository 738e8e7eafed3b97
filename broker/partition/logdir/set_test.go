package logdir

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// dirWithLog returns a directory in which recovery has found a log with some records.
func dirWithLog(t *testing.T, id storage.LogID, records int) *Dir {
	store, _, err := storage.Open(simdisk.New(), storage.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	builder := record.NewBuilder()
	for range records {
		builder.Append(1, nil, nil)
	}
	batch := builder.Build(record.Options{})
	batch.Assign(0, 0)
	written := store.Commit([]storage.Write{{Log: id, Batches: []record.Batch{batch}, SegmentBytes: 1 << 20, AppendTime: record.NoTimestamp}})[0]
	return &Dir{unopened: map[storage.LogID]*storage.RecoveredLog{id: {ID: id, View: written.View}}}
}

// Beside other replicas, the longer log may be a copy from before a truncation.
func TestOnlyASoleReplicaPrefersALongerLogElsewhere(t *testing.T) {
	id := storage.LogID{Topic: metadata.TopicID{1}}
	for _, replicas := range [][]metadata.NodeID{{1}, {1, 2}} {
		image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
			&metadata.AddTopic{ID: id.Topic, Name: "t"},
			&metadata.Partition{Topic: id.Topic, Replicas: replicas, ISR: replicas, Leader: metadata.NoNode},
		})
		if err != nil {
			t.Fatal(err)
		}
		assigned, longer := dirWithLog(t, id, 1), dirWithLog(t, id, 2)
		longer.Index = 1
		s := NewSet(1, []*Dir{assigned, longer})
		isSole := len(replicas) == 1
		if opens := s.resolveDir(image, id) == assigned; opens == isSole {
			t.Errorf("replicas %v: the assigned log is opened: %t", replicas, opens)
		}
		if requests := s.requests[id] == longer; requests != isSole {
			t.Errorf("replicas %v: the other directory is requested: %t", replicas, requests)
		}
	}
}

func TestOnlyAPlannedReplicaAvoidsADirectoryThatPausesCopies(t *testing.T) {
	const totalBytes = 1000 << 20 // copies pause at a twentieth of it
	measured := func(freeBytes int64) *Dir {
		d := &Dir{}
		d.Space.EndMeasurement(totalBytes, freeBytes)
		return d
	}
	nearlyFull, fuller, crowded := measured(40<<20), measured(10<<20), measured(500<<20)
	crowded.Replicas = 1000
	if NewSet(1, []*Dir{nearlyFull, crowded}).chooseDirForNewReplica(metadata.Image{}, true) != crowded {
		t.Error("the directory with room is not chosen")
	}
	if NewSet(1, []*Dir{nearlyFull, crowded}).chooseDirForNewReplica(metadata.Image{}, false) != nearlyFull {
		t.Error("the replica of a new topic is not placed by the space per replica")
	}
	if NewSet(1, []*Dir{fuller, nearlyFull}).chooseDirForNewReplica(metadata.Image{}, true) != nearlyFull {
		t.Error("the fuller of two directories without room is chosen")
	}
}
