package offsets

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// TestPendingOffsetsFollowTheLog compares a shard with the rule that compaction relies
// on: a key's value is its last record that is plain or of a committed transaction.
func TestPendingOffsetsFollowTheLog(t *testing.T) {
	type logged struct {
		partition int32
		offset    record.Offset
		open      record.ProducerID // 0 once it has taken effect
	}
	rapid.Check(t, func(t *rapid.T) {
		s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
		var log []logged
		var last record.Offset
		must := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"commit": func(t *rapid.T) {
				last++
				l := logged{rapid.Int32Range(0, 1).Draw(t, "partition"), last, record.ProducerID(rapid.IntRange(0, 3).Draw(t, "producer"))}
				r := shard.Record{Key: encodeOffsetKey(offsetKey{"g", "t", l.partition}), Value: encodeOffset(&committedOffset{offset: last})}
				if log = append(log, l); l.open == 0 {
					must(s.Replay(r))
				} else {
					must(storeOf(s).ReplayTransactional(l.open, false, r))
				}
			},
			"marker": func(t *rapid.T) {
				id, commit := record.ProducerID(rapid.IntRange(1, 3).Draw(t, "producer")), rapid.ByteMax(1).Draw(t, "commit")
				must(storeOf(s).ReplayTransactional(id, true, shard.Record{Key: []byte{0, 0, 0, commit}}))
				log = slices.DeleteFunc(log, func(l logged) bool { return l.open == id && commit == 0 })
				for i := range log {
					if log[i].open == id {
						log[i].open = 0
					}
				}
			},
			"sometimes delete the group": func(t *rapid.T) {
				if rapid.IntRange(0, 3).Draw(t, "delete") < 3 {
					return
				}
				var out shard.Out
				s.Offsets.TombstoneAll("g", &out)
				for _, r := range out.Records {
					must(s.Replay(r))
				}
				log = nil
			},
			"": func(t *rapid.T) {
				var got, want [2]struct {
					offset   record.Offset
					unstable bool
				}
				for _, l := range log {
					if l.open == 0 {
						want[l.partition].offset = l.offset
					} else {
						want[l.partition].unstable = true
					}
				}
				for i := range int32(2) {
					if c := storeOf(s).byGroup["g"].get("t", i); c != nil {
						got[i].offset = c.offset
					}
					got[i].unstable = storeOf(s).byGroup["g"].hasPendingOffset("t", i)
				}
				if got != want || s.Offsets.Has("g") != (len(log) > 0) {
					t.Fatalf("got %v, want %v; group exists: %t", got, want, s.Offsets.Has("g"))
				}
			},
		})
	})
}

// FuzzReplayTransactional checks that an abort leaves nothing of any record.
func FuzzReplayTransactional(f *testing.F) {
	f.Add(false, encodeOffsetKey(offsetKey{"g", "t", 0}), encodeOffset(&committedOffset{}))
	f.Add(true, []byte{0, 0, 0, 1}, []byte{})
	f.Fuzz(func(t *testing.T, control bool, key, value []byte) {
		s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
		if err := storeOf(s).ReplayTransactional(1, control, shard.Record{Key: key, Value: value}); (err == nil && !control) != (len(storeOf(s).byGroup) > 0) {
			t.Fatalf("error %v with %d groups", err, len(storeOf(s).byGroup))
		}
		if err := storeOf(s).ReplayTransactional(1, true, shard.Record{Key: make([]byte, 4)}); err != nil || len(storeOf(s).byGroup)+len(storeOf(s).pendingTxns) > 0 {
			t.Fatalf("after the abort: error %v, groups %v", err, s.GroupIDs())
		}
	})
}
