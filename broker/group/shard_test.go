package group

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// recordTimer is a timer that produces one record.
type recordTimer struct{}

func (recordTimer) fire(_ *Shard, _ Moment, out *Out) {
	out.Records = append(out.Records, Record{Key: make([]byte, 300)})
}

func TestWakeFitsOneBatch(t *testing.T) {
	cfg := DefaultConfig()
	cfg.MaxRecordBytes = 1000
	s := New(cfg, nil, metadata.Image{})
	const timers = 20
	for range timers {
		s.timers.Add(5, recordTimer{})
	}
	records := 0
	for s.NextWake() <= 5 {
		var out Out
		s.Wake(Moment{Now: 5}, &out)
		if size := batchBytes(out.Records); size > cfg.MaxRecordBytes || size == 0 {
			t.Fatalf("%d bytes are decided at once, want 1 to %d", size, cfg.MaxRecordBytes)
		}
		records += len(out.Records)
	}
	if records != timers {
		t.Errorf("%d records of %d", records, timers)
	}
}
