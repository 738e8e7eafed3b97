package replication

import (
	"cmp"
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// A follower that starts inside a restored log's gap batch fetches only the rest of it.
func TestRestOfAGapContinuesTheCommittedChain(t *testing.T) {
	gap := batchEntry{id: batchID{next: 237, crc: 1}}
	gap.chain = gap.chainAfter(0)
	committed := &era{committed: []batchEntry{gap}}
	for name, c := range map[string]struct {
		fetched batchEntry
		agrees  bool
	}{
		"the rest":         {batchEntry{base: 236, id: batchID{next: 237, crc: 2}}, true},
		"a record":         {batchEntry{base: 236, id: batchID{next: 237, crc: 2, count: 1}}, false},
		"of another epoch": {batchEntry{base: 236, epoch: 1, id: batchID{next: 237, crc: 2}}, false},
	} {
		replica := replicaState{log: logModel{start: 236, origin: 236, gapAtOrigin: &gap}}
		if !replica.log.add(c.fetched) || replica.hasCommitted(committed, 237) != c.agrees {
			t.Errorf("%s: want it added, and agreement with the committed records to be %t", name, c.agrees)
		}
	}
}

func TestOnlyTheRestOfACommittedGapMayBeUploaded(t *testing.T) {
	gap := record.Gap(0, 3, 0)
	records := record.NewBuilder().Append(7, nil, nil).Append(7, nil, nil).Append(7, nil, nil).Build(record.Options{})
	records.Assign(0, 0)
	for name, c := range map[string]struct {
		committed, uploaded record.Batch
		agrees              bool
	}{
		"the rest":            {gap, record.Gap(1, 3, 0), true},
		"ends early":          {gap, record.Gap(1, 2, 0), false},
		"ends late":           {gap, record.Gap(1, 4, 0), false},
		"of another epoch":    {gap, record.Gap(1, 3, 1), false},
		"a record":            {gap, batchAt(2, "a"), false},
		"in place of records": {records, record.Gap(1, 3, 0), false},
	} {
		checker := New(1)
		checker.partitionModel(storage.LogID{}).newestEra().committed = []batchEntry{newBatchEntry(c.committed)}
		if problem := checker.differsFromCommitted(storage.LogID{}, c.uploaded); (problem == "") != c.agrees {
			t.Errorf("%s: got %q, want agreement to be %t", name, problem, c.agrees)
		}
	}
}

func TestLogThatStartsInAGapIsRebuiltAndElected(t *testing.T) {
	// The replica has fetched the gap from offset 3, and may have raised its start since.
	for _, start := range []record.Offset{3, 4} {
		for end, want := range map[record.Offset]string{6: "", 5: "unsynced records survive while a replica has them"} {
			f := newFixture(storage.LogID{}, history.Partition{Topic: "log"})
			f.write(0, record.Gap(1, 5, 0))
			f.write(0, batchAt(5, "b"))
			f.leader.last.highWatermark = 6
			f.advanceCommitted(f.leader)
			model, replica := f.partitionModel(f.leader.id), f.nodes[1].replica(f.leader.id)
			model.recordWritten([]batchEntry{newBatchEntry(record.Gap(3, 5, 0))}, true)
			f.rebuildModel(replica, start, end, []storage.EpochStart{{}})
			f.checkLogMatching(replica, 0)
			f.addEra(replica.id, &era{firstEpoch: 1})
			replica.last.epoch = 1
			f.checkNewLeader(replica)
			if got := cmp.Or(f.First(), &Violation{}); got.Check != want || model.newestEra().highWatermark != end {
				t.Errorf("[%d, %d) inherits up to %d: got %+v, want %q", start, end, model.newestEra().highWatermark, got, want)
			}
		}
	}
}
