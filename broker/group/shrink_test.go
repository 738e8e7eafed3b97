package group

import (
	"runtime"
	"strconv"
	"testing"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

// TestExpiredGroupsReleaseMemory expires far more groups than one batch can tombstone.
func TestExpiredGroupsReleaseMemory(t *testing.T) {
	const groups = 10_000
	w := newExpiryWorld(t)
	s := New(w.cfg, nil, w.image)
	replay := func(records ...Record) {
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
		replay(groupRecord(id), consumerKey{memberMetadataKey, id, "m"}.record(new(consumerMember).encodeMetadata()), w.offsetRecord(id))
		replay(newClassic(nil, "classic-"+id).encodeRecord())
	}
	s.Loaded(w.at(), &Out{})
	start, end := w.at(), w.cfg.Retention+4*w.cfg.RetentionCheck
	for now := s.NextWake(); now <= clock.Instant(end); now = s.NextWake() {
		var out Out
		s.Wake(Moment{Now: now, Wall: start.Wall + record.Timestamp(now.Sub(start.Now).Milliseconds())}, &out)
		replay(out.Records...)
	}
	if n := len(s.groupIDs()); n > 0 {
		t.Fatalf("%d groups remain", n)
	}
	if retained := liveHeap() - before; retained > 10*groups {
		t.Errorf("the empty shard retains %d bytes", retained)
	}
	runtime.KeepAlive(s)
}
