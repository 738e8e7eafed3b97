package consumer

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/classic"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/offsets"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shardtest"
)

func dumpShard(s *shard.Shard) string {
	text := fmt.Sprintf("groups %q, sum %x\n", s.GroupIDs(), s.Sum())
	for _, id := range slices.Sorted(maps.Keys(groupsOf(s).ByID)) {
		text += fmt.Sprintf("%+v\n", *groupsOf(s).ByID[id])
		for _, m := range groupsOf(s).ByID[id].members {
			text += fmt.Sprintf("  %+v\n", *m)
		}
	}
	return text
}

// checkCompaction checks the log and a prefix of it. A decision that spans several batches
// can be interrupted, so the prefix may end at any record.
func (w *consumerWorld) checkCompaction(t *rapid.T) {
	shardtest.CheckCompaction(t, rapid.Uint64().Draw(t, "compaction seed"), newShard, w.Config, w.Image, w.Log)
	shardtest.CheckCompaction(t, rapid.Uint64().Draw(t, "compaction seed"), newShard, w.Config, w.Image, w.Log[:len(w.Log)-rapid.IntRange(0, len(w.Log)).Draw(t, "records lost")])
}

// checkDrains lets all sessions, offsets and groups expire, and checks that nothing remains.
func (w *consumerWorld) checkDrains() {
	w.advance(w.Config.Retention + 4*w.Config.RetentionCheck)
	shardtest.CheckEmpty(w.T, newShard, w.Shard, w.Log)
}

// checkLiveKeys checks that every key without a tombstone belongs to something that exists.
func (w *consumerWorld) checkLiveKeys() {
	liveOffsets := 0
	for _, r := range shardtest.FullyCompacted(w.Log) {
		k, _ := format.DecodeKey(r.Key) // of an offset's key, only the kind and the group
		live := false
		switch k.Kind {
		case format.Offset:
			liveOffsets++
			live = w.Shard.Offsets.Has(k.Group)
		case format.ClassicGroup:
			live = shard.PartOf[*classic.Groups](w.Shard).ByID[k.Group] != nil && groupsOf(w.Shard).ByID[k.Group] == nil
		default:
			switch g := groupsOf(w.Shard).ByID[k.Group]; {
			case g == nil:
			case k.Kind == format.ConsumerRegex:
				live = g.regexCounts[k.Name] > 0
			default:
				live = !k.HasName() || g.membersByID[k.Name] != nil
			}
		}
		if !live {
			w.T.Fatalf("key %T%+v has no tombstone", k, k)
		}
	}
	if n := shard.PartOf[*offsets.Store](w.Shard).OffsetStats().Committed; n != liveOffsets {
		w.T.Fatalf("%d offsets for %d keys without a tombstone", n, liveOffsets)
	}
}

// TestGeneratedCompactionWithArbitraryRequests covers logs that well-behaved clients do not produce,
// and late wake-ups, at which several timers fire before any of their records is replayed.
func TestGeneratedCompactionWithArbitraryRequests(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := &arbitraryClient{Rand: rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))}
		cfg := shard.DefaultConfig()
		cfg.Retention, cfg.MaxRecordBytes = 20*time.Minute, pick(s, 1500, 1<<20)
		w := newConsumerWorld(t, cfg)
		s.w, w.Waits = w, map[uint64]func(kmsg.Response){}
		w.Topic("t", 2)
		for range 4 {
			for range 40 {
				if s.step(); s.IntN(20) == 0 {
					w.Now += pick(s, time.Second, 7*time.Second, time.Minute)
					w.advance(0)
				}
				w.checkLiveKeys()
			}
			w.checkCompaction(t)
		}
		w.checkDrains()
	})
}

// TestGeneratedCompactionWithArbitraryRecords checks that only the last record of each key matters,
// whichever release wrote the log and in whatever order, and that every key is tombstoned
// in the end.
func TestGeneratedCompactionWithArbitraryRecords(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := shard.DefaultConfig()
		cfg.Retention = time.Minute
		w := newConsumerWorld(t, cfg)
		w.Topic("t", 3)
		w.Log = slices.Concat(rapid.SliceOf(rapid.SliceOf(rapid.Custom(w.drawRecord))).Draw(t, "log")...)
		w.checkCompaction(t)
		w.Load(&shard.Output{})
		w.checkLiveKeys()
		w.checkDrains()
	})
}

func (w *consumerWorld) drawRecord(t *rapid.T) shard.Record {
	topic, _ := w.Image.Topic("t")
	id := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "name")
	m := member{
		instance: rapid.Ptr(rapid.SampledFrom([]string{"i", "j"}), true).Draw(t, "instance"),
		regex:    rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "regex"),
		progress: progress{Assigned: partset.Set{}.Add(topic.ID, rapid.Int32Range(0, 2).Draw(t, "partition"), 0)},
	}
	r := rapid.SampledFrom([]shard.Record{
		shard.NewRecord(format.ConsumerMember, "g", id, m.encodeMetadata()),
		shard.NewRecord(format.ConsumerProgress, "g", id, m.encodeCurrentAssignment()),
		groupRecord("g"),
		shard.NewRecord(format.ConsumerTarget, "g", id, partset.EncodeTarget(m.Assigned.ToTarget())),
		shard.NewRecord(format.ConsumerTargetEpoch, "g", "", format.EncodeEpochValue(0)),
		shard.NewRecord(format.ConsumerRegex, "g", id, (&resolvedRegex{}).encode()),
		emptyClassicRecord("g"),
		w.offsetRecord("g"),
	}).Draw(t, "record")
	if rapid.IntRange(0, 2).Draw(t, "tombstone") == 2 {
		r.Value = nil
	}
	return r
}
