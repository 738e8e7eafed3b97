package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// compacted removes the records that remove selects among those that compaction may
// remove: superseded records, and tombstones whose older records are all gone.
func compacted(log []Record, remove func() bool) (kept []Record) {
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

func fullyCompacted(log []Record) []Record { return compacted(log, func() bool { return true }) }

// drawCompacted removes a random subset of the removable records.
func drawCompacted(t *rapid.T, log []Record) []Record {
	rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "compaction seed"), 0))
	percent := rapid.SampledFrom([]int{50, 80, 20, 95, 100}).Draw(t, "percent removed")
	return compacted(log, func() bool { return rng.IntN(100) < percent })
}

// checkCompaction checks that compacted versions of a log load like the log itself. It
// compares whole shards, including indexes, sessions and timers, and the output of Loaded.
func checkCompaction(t *rapid.T, cfg Config, image metadata.Image, log []Record) {
	load := func(log []Record) (*Shard, Out) {
		s := New(cfg, nil, image)
		for _, r := range log {
			if err := s.ReplayAt(r, record.Timestamp(hashBytes(r.Value)%1000)); err != nil {
				t.Fatalf("replay of key %q: %v", r.Key, err)
			}
		}
		var out Out
		s.Loaded(Moment{Wall: 1}, &out)
		for _, g := range s.consumer {
			if len(g.members) == 0 {
				g.members = nil // DeepEqual distinguishes empty from nil
			}
		}
		return s, out
	}
	want, wantOut := load(log)
	for range 4 {
		got, gotOut := load(drawCompacted(t, log))
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(gotOut.Records, wantOut.Records) {
			t.Fatalf("compacted log loads as\n%swant\n%s", dumpShard(got), dumpShard(want))
		}
	}
}

func dumpShard(s *Shard) string {
	text := fmt.Sprintf("groups %q, sum %x\n", s.groupIDs(), s.Sum())
	for _, id := range slices.Sorted(maps.Keys(s.consumer)) {
		text += fmt.Sprintf("%+v\n", *s.consumer[id])
		for _, m := range s.consumer[id].members {
			text += fmt.Sprintf("  %+v\n", *m)
		}
	}
	return text
}

// checkCompaction checks the log and a prefix of it. A decision that spans several batches
// can be interrupted, so the prefix may end at any record.
func (w *consumerWorld) checkCompaction(t *rapid.T) {
	checkCompaction(t, w.cfg, w.image, w.log)
	checkCompaction(t, w.cfg, w.image, w.log[:len(w.log)-rapid.IntRange(0, len(w.log)).Draw(t, "records lost")])
}

// checkDrains lets all sessions, offsets and groups expire, and checks that nothing remains.
func (w *consumerWorld) checkDrains() {
	w.advance(w.cfg.Retention + 4*w.cfg.RetentionCheck)
	checkEmpty(w.t, w.shard, w.log)
}

// checkEmpty checks that every key is tombstoned and the shard holds only its periodic timers.
func checkEmpty(t fataler, s *Shard, log []Record) {
	if live := fullyCompacted(log); len(live) > 0 {
		t.Fatalf("%d keys have no tombstone, such as %q", len(live), live[0].Key)
	}
	idle := New(s.cfg, nil, s.image)
	idle.Loaded(Moment{}, &Out{})
	if len(s.groupIDs()) > 0 || len(s.cleanup.deletedTopics) > 0 || s.timers.Len() != idle.timers.Len() {
		t.Fatalf("shard retains groups %q, topics %v and %d timers", s.groupIDs(), s.cleanup.deletedTopics, s.timers.Len())
	}
}

// checkLiveKeys checks that every key without a tombstone belongs to something that exists.
func (w *consumerWorld) checkLiveKeys() {
	for _, r := range fullyCompacted(w.log) {
		k, _ := decodeKey(r.Key)
		live := false
		switch k := k.(type) {
		case offsetKey:
			live = w.shard.offsets[k.group].get(k.topic, k.partition) != nil
		case classicKey:
			live = w.shard.classic[k.group] != nil && w.shard.consumer[k.group] == nil
		case consumerKey:
			switch g := w.shard.consumer[k.group]; {
			case g == nil:
			case k.kind == regexKey:
				live = g.regexCounts[k.name] > 0
			default:
				live = !keyHasName(k.kind) || g.membersByID[k.name] != nil
			}
		}
		if !live {
			w.t.Fatalf("key %T%+v has no tombstone", k, k)
		}
	}
}

// TestCompactionWithArbitraryRequests covers logs that well-behaved clients do not produce,
// and late wake-ups, at which several timers fire before any of their records is replayed.
func TestCompactionWithArbitraryRequests(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := &arbitraryClient{Rand: rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))}
		cfg := DefaultConfig()
		cfg.Retention, cfg.MaxRecordBytes = 20*time.Minute, pick(s, 1500, 1<<20)
		w := newConsumerWorld(t, cfg)
		s.w, w.waits = w, map[uint64]func(kmsg.Response){}
		w.topic("t", 2)
		for range 4 {
			for range 40 {
				if s.step(); s.IntN(20) == 0 {
					w.now += pick(s, time.Second, 7*time.Second, time.Minute)
					w.advance(0)
				}
				w.checkLiveKeys()
			}
			w.checkCompaction(t)
		}
		w.checkDrains()
	})
}

// TestCompactionWithArbitraryRecords checks that only the last record of each key matters,
// whichever release wrote the log and in whatever order, and that every key is tombstoned
// in the end.
func TestCompactionWithArbitraryRecords(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := DefaultConfig()
		cfg.Retention = time.Minute
		w := newConsumerWorld(t, cfg)
		w.topic("t", 3)
		w.log = slices.Concat(rapid.SliceOf(rapid.SliceOf(rapid.Custom(w.drawRecord))).Draw(t, "log")...)
		w.checkCompaction(t)
		w.load(&Out{})
		w.checkLiveKeys()
		w.checkDrains()
	})
}

func (w *consumerWorld) drawRecord(t *rapid.T) Record {
	topic, _ := w.image.Topic("t")
	id := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "name")
	m := consumerMember{
		instance: rapid.Ptr(rapid.SampledFrom([]string{"i", "j"}), true).Draw(t, "instance"),
		regex:    rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "regex"),
		assigned: partitionSet{}.add(topic.ID, rapid.Int32Range(0, 2).Draw(t, "partition"), 0),
	}
	r := rapid.SampledFrom([]Record{
		consumerKey{memberMetadataKey, "g", id}.record(m.encodeMetadata()),
		consumerKey{currentAssignmentKey, "g", id}.record(m.encodeCurrentAssignment()),
		groupRecord("g"),
		consumerKey{targetAssignmentKey, "g", id}.record(encodeTarget(m.assigned.toTarget())),
		consumerKey{kind: targetEpochKey, group: "g"}.record(encodeEpochValue(0)),
		consumerKey{regexKey, "g", id}.record((&resolvedRegex{}).encode()),
		newClassic(nil, "g").encodeRecord(),
		w.offsetRecord("g"),
	}).Draw(t, "record")
	if rapid.IntRange(0, 2).Draw(t, "tombstone") == 2 {
		r.Value = nil
	}
	return r
}
