package shard

import "testing"

// recordTimer is a timer that produces one record.
type recordTimer struct{}

func (recordTimer) Fire(_ EventTime, out *Output) {
	out.Records = append(out.Records, Record{Key: make([]byte, 300)})
}

func TestWakeFitsOneBatch(t *testing.T) {
	cfg := DefaultConfig()
	cfg.MaxRecordBytes = 1000
	s := &Shard{Config: cfg}
	const timers = 20
	for range timers {
		s.Timers.Add(5, recordTimer{})
	}
	records := 0
	for s.NextWake() <= 5 {
		var out Output
		s.Wake(EventTime{Now: 5}, &out)
		if size := BatchBytes(out.Records); size > cfg.MaxRecordBytes || size == 0 {
			t.Fatalf("%d bytes are decided at once, want 1 to %d", size, cfg.MaxRecordBytes)
		}
		records += len(out.Records)
	}
	if records != timers {
		t.Errorf("%d records of %d", records, timers)
	}
}
