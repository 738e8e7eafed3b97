package consumer

import (
	"runtime"
	"strconv"
	"testing"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/storage/record"
)

// TestExpiredGroupsReleaseMemory expires far more groups than one batch can tombstone.
func TestExpiredGroupsReleaseMemory(t *testing.T) {
	const groups = 10_000
	w := newExpiryWorld(t)
	s := newShard(w.Config, nil, w.Image)
	replay := func(records ...shard.Record) {
		for _, r := range records {
			if err := s.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
	}
	liveHeap() // pools survive one collection
	before := liveHeap()
	for i := range groups {
		id := strconv.Itoa(i)
		replay(groupRecord(id), shard.NewRecord(format.ConsumerMember, id, "m", new(member).encodeMetadata()), w.offsetRecord(id))
		replay(emptyClassicRecord("classic-" + id))
	}
	s.Start(w.At(), &shard.Output{})
	start, end := w.At(), w.Config.Retention+4*w.Config.RetentionCheck
	for now := s.NextWake(); now <= clock.Instant(end); now = s.NextWake() {
		var out shard.Output
		s.Wake(shard.EventTime{Now: now, Wall: start.Wall + record.Timestamp(now.Sub(start.Now).Milliseconds())}, &out)
		replay(out.Records...)
	}
	if n := len(s.GroupIDs()); n > 0 {
		t.Fatalf("%d groups remain", n)
	}
	if retained := liveHeap() - before; retained > 10*groups {
		t.Errorf("the empty shard retains %d bytes", retained)
	}
	runtime.KeepAlive(s)
}

func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
