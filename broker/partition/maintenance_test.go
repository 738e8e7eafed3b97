package partition

import (
	"testing"

	"github.com/pawlbroker/pawl/storage/record"
)

func TestIdlePartitionExpiresAndKeepsItsOffsets(t *testing.T) {
	s := newSingle(t, "retention.ms=1000")
	s.produce("k", record.Options{})
	if s.wait(1000); s.partition().view.Start() != 0 {
		t.Fatal("record expired early")
	}
	s.wait(100)
	s.assign(s.start())
	if v := s.partition().view; v.Start() != 1 || v.End() != 1 || v.Size() != 0 {
		t.Errorf("log is [%d,%d) with %d bytes, want it empty at 1", v.Start(), v.End(), v.Size())
	}
}

func TestFlushSettingsBoundUnsyncedRecords(t *testing.T) {
	s := newSingle(t, "pawl.flush=os", "flush.messages=3", "flush.ms=500")
	for i := 1; i <= 7; i++ {
		if s.produce("k", record.Options{}); s.flushes != i/3 {
			t.Fatalf("%d flushes after %d records", s.flushes, i)
		}
	}
	if s.wait(500); s.flushes != 3 {
		t.Errorf("%d flushes after flush.ms, want 3", s.flushes)
	}
}
