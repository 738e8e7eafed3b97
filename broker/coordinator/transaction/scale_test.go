package transaction

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// commitOne runs a transaction for a new id up to its marker calls.
func (h *harness) commitOne(id string) {
	ignore := func(kmsg.Response) {}
	h.request(initRequest(id, noProducer, 5, 1000), ignore)
	p := Producer{ID: h.lastID}
	h.request(h.addRequest(TxnRef{id, p, true}, 5, 0, 1), ignore)
	h.request(endRequest(id, p, 5, true), ignore)
	for h.commit() {
	}
}

func TestMarkersAreBatchedPerBroker(t *testing.T) {
	h := newHarness(t)
	for i := range 100 {
		h.commitOne(fmt.Sprint(i))
	}
	requests := 0
	for ; len(h.calls) > 0; requests++ {
		h.respond(0, nil)
	}
	h.settle()
	if done := h.coordinator.Stats.Committed; done != 100 || requests > 10 {
		t.Errorf("%d transactions completed with %d requests", done, requests)
	}
}

func TestMassExpiryWritesBoundedBatches(t *testing.T) {
	h := newHarness(t)
	for i := range 100 {
		h.commitOne(fmt.Sprintf("%030000d", i))
	}
	h.settle()
	h.advance(2 * time.Hour)
	for _, a := range h.appends {
		if len(a.Batch) > 1<<20 {
			t.Errorf("batch of %d bytes", len(a.Batch))
		}
	}
	if live := len(h.compacted()); live > 0 {
		t.Errorf("%d ids did not expire", live)
	}
}

// bytesPerIdleID measures the heap for ids of 64 bytes that have each committed once.
func bytesPerIdleID(tb testing.TB, ids int) float64 {
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	h, before := newHarness(tb), heap()
	for i := range ids {
		h.commitOne(fmt.Sprintf("%064d", i))
		h.settle()
		h.log = nil
	}
	used := heap() - before
	if done := h.shard().Stats.Committed; done != int64(ids) {
		tb.Fatalf("%d of %d transactions committed", done, ids)
	}
	return used / float64(ids)
}

func TestIdleIDTakesUnder1KiB(t *testing.T) {
	if got := bytesPerIdleID(t, 2000); got >= 1024 {
		t.Errorf("%.0f bytes per id", got)
	}
}

func BenchmarkIdleID(b *testing.B) {
	for b.Loop() {
		b.ReportMetric(bytesPerIdleID(b, 100_000), "heap-bytes/id")
	}
}
