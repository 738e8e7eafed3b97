package replication

import "testing"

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
