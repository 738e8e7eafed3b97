package storage_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// benchLog writes each of the keys twice, in random order, to a real disk.
func benchLog(b *testing.B, keys, valueBytes int) (*keyedLog, vfs.FS) {
	fsys := vfs.OS(b.TempDir())
	store, _, err := storage.Open(fsys, storage.DefaultConfig())
	l := &keyedLog{t: b, store: store, now: 1, plan: storage.CompactionPlan{
		Limit: math.MaxInt64, SegmentBytes: 1 << 30, MergeMillis: math.MaxInt64, MemoryBytes: 128 << 20, BufferBytes: 512 << 10,
	}}
	l.must(err)
	value, next := make([]byte, valueBytes), record.Offset(0)
	perBatch := 16 << 10 / (valueBytes + 20)
	for group := range slices.Chunk(rand.New(rand.NewPCG(1, 1)).Perm(2*keys), 1000*perBatch) {
		w := storage.Write{SegmentBytes: 128 << 20, AppendTime: record.NoTimestamp}
		for numbers := range slices.Chunk(group, perBatch) {
			builder := record.NewBuilder()
			for _, n := range numbers {
				builder.Append(1, fmt.Appendf(nil, "key-%d", n/2), value)
			}
			batch := builder.Build(record.Options{})
			batch.Assign(next, 0)
			w.Batches, next = append(w.Batches, batch), batch.NextOffset()
		}
		l.must(store.Commit([]storage.Write{w})[0].Err)
	}
	l.must(l.roll())
	l.must(l.checkpoint())
	return l, fsys
}

// copyTime is how long it takes to copy the log's files and sync the copy.
func copyTime(l *keyedLog, fsys vfs.FS) time.Duration {
	began, buf, written := time.Now(), make([]byte, 1<<20), int64(0)
	to, err := fsys.Create("copy")
	l.must(err)
	for _, name := range l.view().Files() {
		from, err := fsys.Open(name)
		l.must(err)
		for pos, n := int64(0), len(buf); n == len(buf); pos, written = pos+int64(n), written+int64(n) {
			n, _ = from.ReadAt(buf, pos)
			_, err = to.WriteAt(buf[:n], written)
			l.must(err)
		}
		l.must(from.Close())
	}
	l.must(to.Sync())
	l.must(to.Close())
	return time.Since(began)
}

func liveHeapMiB() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}

// BenchmarkCompaction compares compacting a log with copying it.
func BenchmarkCompaction(b *testing.B) {
	for _, c := range []struct{ keys, valueBytes int }{{250_000, 1000}, {2_000_000, 100}, {10_000_000, 20}} {
		b.Run(fmt.Sprintf("keys=%d/value=%d", c.keys, c.valueBytes), func(b *testing.B) {
			for b.Loop() {
				l, fsys := benchLog(b, c.keys, c.valueBytes)
				size, copying, heap := l.view().Size(), copyTime(l, fsys), liveHeapMiB()
				began, passes := time.Now(), 0
				for ; l.view().Compaction().Clean < l.view().End(); passes++ {
					l.must(l.pass())
				}
				took := time.Since(began).Seconds()
				b.ReportMetric(float64(size)/1e6/took, "MB/s")
				b.ReportMetric(copying.Seconds()/took, "of-copy-rate")
				b.ReportMetric(liveHeapMiB()-heap, "heap-MiB")
				b.ReportMetric(float64(passes), "passes")
				l.must(l.store.Close(nil))
			}
		})
	}
}

// BenchmarkCommitDuringCompaction compares the latency of small synced appends
// with and without an unthrottled compaction beside them.
func BenchmarkCommitDuringCompaction(b *testing.B) {
	for b.Loop() {
		l, _ := benchLog(b, 500_000, 1000)
		w := storage.Write{Log: storage.LogID{Partition: 1}, SegmentBytes: 1 << 30, AppendTime: record.NoTimestamp, Batches: []record.Batch{benchBatch(1000)}}
		p99 := func(more func(commits int) bool) float64 {
			var took []time.Duration
			for more(len(took)) {
				w.Batches[0].Assign(w.Batches[0].NextOffset(), 0)
				began := time.Now()
				l.must(l.store.Commit([]storage.Write{w})[0].Err)
				took = append(took, time.Since(began))
			}
			slices.Sort(took)
			return float64(took[len(took)*99/100].Microseconds())
		}
		idle := p99(func(commits int) bool { return commits < 3000 })
		l.must(l.step())
		var done atomic.Bool
		var err error
		go func() {
			for l.running && !l.swapDue {
				err = l.step()
			}
			done.Store(true)
		}()
		busy := p99(func(int) bool { return !done.Load() })
		l.must(err)
		b.ReportMetric(idle, "idle-p99-µs")
		b.ReportMetric(busy/idle, "p99-ratio")
		l.must(l.store.Close(nil))
	}
}
