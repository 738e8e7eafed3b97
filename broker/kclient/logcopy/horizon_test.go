package logcopy

import (
	"testing"

	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestClearDeleteHorizonKeepsTimestamps(t *testing.T) {
	var w record.Rewriter
	w.Reset(record.NewBuilder().Append(100, []byte("key"), nil).Build(record.Options{}), 900)
	w.Add(&record.Record{Key: []byte("key")})
	b, err := w.Finish(codec.Compress)
	if err != nil || !b.DeleteHorizon() {
		t.Fatalf("no horizon: %v", err)
	}
	ClearDeleteHorizon(b)
	if _, _, err := record.Cut(b); err != nil || b.DeleteHorizon() || b.Count() != 1 {
		t.Fatalf("attributes %#x, %d records: %v", b.Attributes(), b.Count(), err)
	}
	for e, err := range codec.Records(b, 1<<10) {
		if err != nil || e.Timestamp != 100 {
			t.Errorf("timestamp %d: %v", e.Timestamp, err)
		}
	}
}
