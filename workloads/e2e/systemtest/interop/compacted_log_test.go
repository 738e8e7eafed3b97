//go:build interop

package interop

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// compactedLog is a topic with one partition and what compaction must leave of it.
type compactedLog struct {
	topic     string
	survivors []*kgo.Record
	starts    map[string]int64 // offsets to read from, by what is there
}

// writeCompactedLog fills a topic so that, for each codec, compaction leaves
// batches without their first and last records, a long run of removed batches, a
// tombstone, and a producer's last batches empty. If purge is set the tombstones
// expire at once, except the one that ends the log.
func writeCompactedLog(t *testing.T, addr, topic string, purge bool, compression ...kgo.CompressionCodec) compactedLog {
	t.Helper()
	configs := map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("100"), "max.compaction.lag.ms": new("100"), "min.cleanable.dirty.ratio": new("0"),
	}
	if purge {
		configs["delete.retention.ms"] = new("0")
	}
	if _, err := kadm.NewClient(franz(t, addr)).CreateTopic(t.Context(), 1, 1, configs, topic); err != nil {
		t.Fatal(err)
	}
	log := compactedLog{topic: topic, starts: map[string]int64{"start": 0}}
	w := batchWriter{t: t, topic: topic, epoch: time.Now().Add(-time.Hour)}
	for i, codec := range compression {
		w.client = franz(t, addr, kgo.ProducerBatchCompression(codec), kgo.ManualFlushing())
		key := func(name string) string { return fmt.Sprint(name, i) }
		w.write("hot")
		log.starts["removed tail of a batch"] = w.write("hot", key("a"), "hot", key("b"), "hot", "hot") + 4
		for range 20 {
			log.starts["long removed run"] = w.write(slices.Repeat([]string{"hot"}, 100)...) - 950
		}
		w.write(key("deleted"), key("c"))
		w.write(key("d"), key("-deleted"), key("e"))
		for range 6 {
			w.write("hot", "hot")
		}
	}
	w.write("hot", "last")
	w.write("-last")

	latest := map[string]*kgo.Record{}
	for _, r := range w.written {
		latest[string(r.Key)] = r
	}
	log.survivors = slices.DeleteFunc(w.written, func(r *kgo.Record) bool {
		return latest[string(r.Key)] != r || purge && r.Value == nil && r != latest["last"]
	})
	testcluster.Await(t, func() error { return log.compacted(t, addr) })
	return log
}

// batchWriter produces batches with a distinct timestamp and value per record.
type batchWriter struct {
	t       *testing.T
	client  *kgo.Client
	topic   string
	epoch   time.Time
	written []*kgo.Record
}

// write produces one batch and returns its base offset. "-key" is a tombstone.
func (w *batchWriter) write(keys ...string) int64 {
	base := len(w.written)
	var result kgo.FirstErrPromise
	for _, key := range keys {
		offset := len(w.written)
		key, tombstone := strings.CutPrefix(key, "-")
		r := &kgo.Record{Topic: w.topic, Key: []byte(key), Timestamp: w.epoch.Add(time.Duration(offset) * time.Millisecond)}
		if !tombstone {
			r.Value = fmt.Appendf(nil, "v-%d%s", offset, strings.Repeat(".", 100))
		}
		w.written = append(w.written, r)
		w.client.Produce(w.t.Context(), r, result.Promise())
	}
	if err := w.client.Flush(w.t.Context()); err != nil || result.Err() != nil {
		w.t.Fatal(err, result.Err())
	}
	return int64(base)
}

func (l compactedLog) lastOffset() int64 { return l.survivors[len(l.survivors)-1].Offset }

// compacted returns nil once franz-go reads exactly the survivors.
func (l compactedLog) compacted(t *testing.T, addr string) error {
	c := franz(t, addr, kgo.ConsumeTopics(l.topic))
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var read []*kgo.Record
	for len(read) == 0 || read[len(read)-1].Offset < l.lastOffset() {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		read = append(read, fetches.Records()...)
	}
	if got, want := listing(read, 0), listing(l.survivors, 0); got != want {
		return fmt.Errorf("%s holds\n%swant\n%s", l.topic, tail(got), want)
	}
	return nil
}

// listing is what a reader that starts at an offset prints for the records.
func listing(records []*kgo.Record, from int64) string {
	var s strings.Builder
	for _, r := range records {
		value := r.Value
		if value == nil {
			value = []byte("NULL")
		}
		if r.Offset >= from {
			fmt.Fprintf(&s, "%d %d %s %s\n", r.Offset, r.Timestamp.UnixMilli(), r.Key, value)
		}
	}
	return s.String()
}
