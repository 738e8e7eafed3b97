package offsets

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

const manyMetadata = 32 // an allocation size class

// manyOffsets are the records of 100,000 commits, in no order.
func manyOffsets(groups, topics, partitions int) []shard.Record {
	var records []shard.Record
	for g := range groups {
		for t := range topics {
			for p := range partitions {
				c := committedOffset{topicID: metadata.TopicID{byte(t)}, offset: record.Offset(p), commitTime: 7, expireTime: record.NoTimestamp, metadata: strings.Repeat("x", manyMetadata)}
				k := offsetKey{fmt.Sprintf("group-%08d", g), fmt.Sprintf("a-topic-with-a-name-%d", t), int32(p)}
				records = append(records, shard.Record{Key: encodeOffsetKey(k), Value: encodeOffset(&c)})
			}
		}
	}
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
	return records
}

func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// bytesEach is what an offset costs beyond its metadata.
func bytesEach(tb testing.TB, records []shard.Record) float64 {
	before := liveHeap()
	s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
	for _, r := range records {
		if err := s.Replay(r); err != nil {
			tb.Fatal(err)
		}
	}
	after := liveHeap()
	runtime.KeepAlive(records)
	if n := storeOf(s).OffsetStats().Committed; n != len(records) {
		tb.Fatalf("%d offsets, want %d", n, len(records))
	}
	return float64(after-before)/float64(len(records)) - manyMetadata
}

// TestACommittedOffsetIsSmall: it costs at most 150 bytes beyond its metadata.
func TestACommittedOffsetIsSmall(t *testing.T) {
	if n := bytesEach(t, manyOffsets(100, 10, 100)); n > 150 {
		t.Errorf("%.0f bytes", n)
	}
}

func BenchmarkReplay100kOffsets(b *testing.B) {
	for _, shape := range [][3]int{{100, 10, 100}, {1000, 100, 1}, {100_000, 1, 1}, {1, 1, 100_000}} {
		b.Run(fmt.Sprintf("%dx%dx%d", shape[0], shape[1], shape[2]), func(b *testing.B) {
			records := manyOffsets(shape[0], shape[1], shape[2])
			var each float64
			for b.Loop() {
				each = bytesEach(b, records)
			}
			b.ReportMetric(each, "B/offset")
		})
	}
}

func BenchmarkExpiryCheckOf100kOffsets(b *testing.B) {
	s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
	for _, r := range manyOffsets(10_000, 1, 10) {
		if err := s.Replay(r); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		s.Timers = clock.Deadlines[shard.Timer]{}
		(&expiryCheck{store: storeOf(s)}).Fire(shard.EventTime{Wall: 8}, &shard.Output{})
	}
}

// The offsets of a topic that spans several blocks are returned in order, as one topic.
func TestATopicMayHaveManyPartitions(t *testing.T) {
	w := newOffsetWorld(t, shard.DefaultConfig())
	w.setImage(&shard.Output{}, w.created("a", 200)...)
	w.setImage(&shard.Output{}, w.created("b", 1)...)
	var out shard.Output
	for i := range 201 {
		k := offsetKey{"g", "a", int32(i * 77 % 200)} // every one, in no order
		if i == 200 {
			k = offsetKey{"g", "b", 0}
		}
		c := committedOffset{offset: record.Offset(k.partition), expireTime: record.NoTimestamp}
		out.Records = append(out.Records, shard.Record{Key: encodeOffsetKey(k), Value: encodeOffset(&c)})
	}
	w.settle(&out)
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Version, fetch.Group = 7, "g"
	resp := w.handle(fetch, &shard.Output{}).(*kmsg.OffsetFetchResponse)
	if len(resp.Topics) != 2 || len(resp.Topics[0].Partitions) != 200 || len(resp.Topics[1].Partitions) != 1 {
		t.Fatalf("%+v", resp.Topics)
	}
	for i, p := range resp.Topics[0].Partitions {
		if p.Partition != int32(i) || p.Offset != int64(i) {
			t.Errorf("%+v at %d", p, i)
		}
	}
	out = shard.Output{}
	w.shard.Offsets.TombstoneAll("g", &out)
	w.settle(&out)
	if len(out.Records) != 201 || len(w.log) != 0 || w.shard.Offsets.Has("g") {
		t.Errorf("%d tombstones, %d records left", len(out.Records), len(w.log))
	}
}

// A group id may be too long for a record's key. Such a record would be unreadable, so it must
// not be written.
func TestOverlongGroupIDIsRejected(t *testing.T) {
	w := newOffsetWorld(t, shard.DefaultConfig())
	w.setImage(&shard.Output{}, w.created("a", 1)...)
	for _, c := range []struct {
		size int
		want int16
	}{{1<<15 - 1, 0}, {1 << 15, wire.Code(wire.ErrInvalidGroupID)}} {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Version, req.Group = 9, strings.Repeat("g", c.size)
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "a", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}
		var out shard.Output
		resp := w.handle(req, &out).(*kmsg.OffsetCommitResponse)
		if got := resp.Topics[0].Partitions[0].ErrorCode; got != c.want || len(out.Records) > 0 != (c.want == 0) {
			t.Errorf("%d bytes: code %d and %d records", c.size, got, len(out.Records))
		}
	}
}

// A topic that the image does not know may have been deleted so long ago that the image has
// forgotten it. Its offsets are hidden, and deleted when they expire.
func TestOffsetsOfAForgottenTopicExpire(t *testing.T) {
	w := newOffsetWorld(t, shard.DefaultConfig())
	w.setImage(&shard.Output{}, w.created("a", 1)...)
	w.groups["g"] = &fakeGroup{members: []string{"m"}, topics: []string{"a"}}
	for i, id := range []metadata.TopicID{{99}, w.ids["a"]} {
		c := committedOffset{topicID: id, commitTime: w.at().Wall, expireTime: record.NoTimestamp, leaderEpoch: record.NoEpoch, metadata: "x"}
		var out shard.Output
		out.Records = []shard.Record{{Key: encodeOffsetKey(offsetKey{"g", "a", 0}), Value: encodeOffset(&c)}}
		w.settle(&out)
		w.load(&shard.Output{})
		if storeOf(w.shard).OffsetStats().Committed != 1 {
			t.Fatal("the offset was deleted, although its topic is not known to be deleted")
		}
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Version, req.Group = 7, "g"
		req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "a", Partitions: []int32{0}}}
		resp := w.handle(req, &shard.Output{}).(*kmsg.OffsetFetchResponse)
		if got, want := resp.Topics[0].Partitions[0].Offset, int64(i-1); got != want {
			t.Errorf("offset %d, want %d", got, want)
		}
		req.Topics = nil
		if got := len(w.handle(req, &shard.Output{}).(*kmsg.OffsetFetchResponse).Topics); got != i {
			t.Errorf("%d topics among all, want %d", got, i)
		}
		w.pass(w.cfg.Retention+w.cfg.RetentionCheck, &shard.Output{})
		if got := storeOf(w.shard).OffsetStats().Committed; got != i {
			t.Errorf("%d offsets, want %d", got, i)
		}
	}
}

// A group type that knows when a loaded group became empty reports that before Start
// runs.
func TestRetentionStartsAtRecordedEmptyTime(t *testing.T) {
	w := newOffsetWorld(t, shard.DefaultConfig())
	w.setImage(&shard.Output{}, w.created("a", 1)...)
	w.groups["g"] = &fakeGroup{}
	c := committedOffset{topicID: w.ids["a"], commitTime: w.at().Wall, expireTime: record.NoTimestamp}
	w.log = []shard.Record{{Key: encodeOffsetKey(offsetKey{"g", "a", 0}), Value: encodeOffset(&c)}}
	w.now += time.Hour
	left := w.at()
	w.now += w.cfg.Retention / 2
	w.shard = w.replayed(w.log)
	w.shard.Offsets.MarkEmpty("g", left)
	w.shard.Start(w.at(), &shard.Output{})
	w.pass(w.cfg.Retention/2-w.cfg.RetentionCheck, &shard.Output{})
	if !w.shard.Offsets.Has("g") {
		t.Error("expired early")
	}
	w.pass(2*w.cfg.RetentionCheck, &shard.Output{})
	if w.shard.Offsets.Has("g") {
		t.Error("not expired")
	}
}

// Every version of OffsetCommit and OffsetFetch gets a response of that version.
func TestResponsesHaveRequestVersion(t *testing.T) {
	w := newOffsetWorld(t, shard.DefaultConfig())
	w.setImage(&shard.Output{}, w.created("a", 1)...)
	for v := int16(0); v <= 10; v++ {
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Version, commit.Group = v, "g"
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Offset = int64(v)
		commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "a", TopicID: w.ids["a"], Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
		if got := w.handle(commit, &shard.Output{}).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; got != 0 {
			t.Errorf("commit of version %d: code %d", v, got)
		}
		fetch := kmsg.NewPtrOffsetFetchRequest()
		fetch.Version, fetch.Group = v, "g"
		fetch.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "a", Partitions: []int32{0}}}
		fetch.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberEpoch: -1}}
		resp := w.handle(fetch, &shard.Output{}).(*kmsg.OffsetFetchResponse)
		got := int64(-9)
		if v < 8 {
			got = resp.Topics[0].Partitions[0].Offset
		} else {
			got = resp.Groups[0].Topics[0].Partitions[0].Offset
		}
		if got != int64(v) {
			t.Errorf("fetch of version %d: offset %d", v, got)
		}
	}
}

// BenchmarkReplayOffsetCommit replays commits that overwrite existing offsets, as most
// records of an uncompacted log do.
func BenchmarkReplayOffsetCommit(b *testing.B) {
	records := manyOffsets(10, 10, 100)
	s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if err := s.Replay(records[i%len(records)]); err != nil {
			b.Fatal(err)
		}
	}
}

func TestReplayDoesNotRetainOffsetRecord(t *testing.T) {
	s, r := newShard(shard.DefaultConfig(), nil, metadata.Image{}), manyOffsets(1, 1, 1)[0]
	if err := s.Replay(r); err != nil {
		t.Fatal(err)
	}
	want := s.Sum()
	clear(r.Key)
	clear(r.Value)
	if s.Sum() != want {
		t.Error("the shard shares memory with the record")
	}
}
