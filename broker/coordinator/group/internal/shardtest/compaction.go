package shardtest

import (
	"math/rand/v2"
	"reflect"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// compacted removes the records that remove selects among those that compaction may
// remove: superseded records, and tombstones whose older records are all gone.
func compacted(log []shard.Record, remove func() bool) (kept []shard.Record) {
	last, present := map[string]int{}, map[string]bool{}
	for i, r := range log {
		last[string(r.Key)] = i
	}
	for i, r := range log {
		key := string(r.Key)
		if removable := i < last[key] || r.Value == nil && !present[key]; !removable || !remove() {
			kept, present[key] = append(kept, r), true
		}
	}
	return kept
}

func FullyCompacted(log []shard.Record) []shard.Record {
	return compacted(log, func() bool { return true })
}

// PartlyCompacted removes a random subset of the removable records.
func PartlyCompacted(seed uint64, log []shard.Record) []shard.Record {
	rng := rand.New(rand.NewPCG(seed, 0))
	percent := [...]int{50, 80, 20, 95, 100}[rng.IntN(5)]
	return compacted(log, func() bool { return rng.IntN(100) < percent })
}

// CheckCompaction checks that compacted versions of a log load like the log itself. It
// compares whole shards, including indexes, sessions and timers, and the output of Start.
func CheckCompaction(t Fataler, seed uint64, build Builder, cfg shard.Config, image metadata.Image, log []shard.Record) {
	cfg.AssignmentInterval = nil // functions are never equal
	load := func(log []shard.Record) (*shard.Shard, shard.Output) {
		s := build(cfg, nil, image)
		for _, r := range log {
			if err := s.ReplayAt(r, record.Timestamp(shard.HashBytes(r.Value)%1000)); err != nil {
				t.Fatalf("replay of key %q: %v", r.Key, err)
			}
		}
		var out shard.Output
		s.Start(shard.EventTime{Wall: 1}, &out)
		return s, out
	}
	want, wantOut := load(log)
	for i := range uint64(4) {
		got, gotOut := load(PartlyCompacted(seed+i, log))
		if slices.Equal(got.GroupIDs(), want.GroupIDs()) {
			got.IDs = want.IDs // the shape of the tree depends on the order of its changes
		}
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(gotOut.Records, wantOut.Records) {
			t.Fatalf("compacted log loads differently: groups %q with sum %x, want %q with %x", got.GroupIDs(), got.Sum(), want.GroupIDs(), want.Sum())
		}
	}
}

// CheckEmpty checks that every key is tombstoned and the shard holds only its periodic timers.
func CheckEmpty(t Fataler, build Builder, s *shard.Shard, log []shard.Record) {
	if live := FullyCompacted(log); len(live) > 0 {
		t.Fatalf("%d keys have no tombstone, such as %q", len(live), live[0].Key)
	}
	idle := build(s.Config, nil, s.Image)
	idle.Start(shard.EventTime{}, &shard.Output{})
	if len(s.GroupIDs()) > 0 || s.Timers.Len() != idle.Timers.Len() {
		t.Fatalf("shard retains groups %q and %d timers", s.GroupIDs(), s.Timers.Len())
	}
}
