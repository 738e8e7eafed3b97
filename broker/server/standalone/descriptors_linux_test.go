package standalone_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// limitDescriptors lowers RLIMIT_NOFILE for a test, which must not be parallel.
func limitDescriptors(t *testing.T, n uint64) {
	var old syscall.Rlimit
	noError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old))
	noError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: n, Max: old.Max}))
	t.Cleanup(func() { noError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old)) })
}

// openBelow lists the files below dir that this process has open.
func openBelow(t *testing.T, dir string) (paths []string) {
	links, err := filepath.Glob("/proc/self/fd/*")
	noError(t, err)
	for _, link := range links {
		if path, err := os.Readlink(link); err == nil && strings.HasPrefix(path, dir) {
			paths = append(paths, path)
		}
	}
	return paths
}

// startWith starts a broker that deletes files without delay. stop also runs
// at the end of the test.
func startWith(t *testing.T, dir string, settings ...metadata.Config) (w *wire, stop func()) {
	t.Helper()
	cfg := standalone.DefaultConfig(1)
	cfg.DataDir, cfg.Listen = dir, "127.0.0.1:0"
	var err error
	cfg.Node.Broker, err = metadata.NewBrokerConfig(append(settings, metadata.Config{Name: "log.segment.delete.delay.ms", Value: "0"}))
	noError(t, err)
	b, err := standalone.Start(cfg, slog.New(slog.DiscardHandler))
	noError(t, err)
	stop = func() { noError(t, b.Shutdown()) }
	t.Cleanup(stop)
	select {
	case <-b.Ready():
	case <-b.Done():
		t.Fatal(b.Wait())
	}
	return dial(t, b), stop
}

// awaitNoSegments waits until no segment file exists or is open.
func awaitNoSegments(t *testing.T, dir string) {
	t.Helper()
	for poll, timeout := time.Tick(5*time.Millisecond), time.After(hang); ; {
		left, err := filepath.Glob(dir + "/logs/*")
		noError(t, err)
		if left = append(left, openBelow(t, dir+"/logs/")...); len(left) == 0 {
			return
		}
		select {
		case <-poll:
		case <-timeout:
			t.Fatalf("still there: %v", left)
		}
	}
}

func dropTopic(w *wire, name string) {
	req := &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{name}, TimeoutMillis: int32(hang.Milliseconds())}
	if code := ask[*kmsg.DeleteTopicsResponse](w, req).Topics[0].ErrorCode; code != 0 {
		w.t.Fatalf("delete %s: error %d", name, code)
	}
}

func TestMoreFilesThanDescriptors(t *testing.T) {
	const partitions, segments = 2000, 200
	limitDescriptors(t, 256)
	dir, crashed := t.TempDir(), t.TempDir()
	w, stop := startWith(t, dir)
	wide := wanted("wide")
	wide.NumPartitions = partitions
	ask[*kmsg.CreateTopicsResponse](w, &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{wide}, TimeoutMillis: int32(hang.Milliseconds())})
	produceWide := func(w *wire, wantOffset int64) {
		req := produceOf("wide", slices.Repeat([][]byte{plain("x")}, partitions)...)
		for _, p := range ask[*kmsg.ProduceResponse](w, req).Topics[0].Partitions {
			if p.ErrorCode != 0 || p.BaseOffset != wantOffset {
				t.Fatalf("partition %d: error %d, offset %d", p.Partition, p.ErrorCode, p.BaseOffset)
			}
		}
	}
	produceWide(w, 0)
	w.topic("long", "segment.bytes", "1024")
	for range segments {
		w.write("long", strings.Repeat("x", 600))
	}
	noError(t, os.CopyFS(crashed, os.DirFS(dir))) // what kill -9 would leave
	stop()
	if open := openBelow(t, dir); len(open) > 0 {
		t.Errorf("open after shutdown: %v", open)
	}

	w, _ = startWith(t, crashed)
	produceWide(w, 1)
	for offset := range int64(segments) {
		if p := w.fetch(fetchOf("long", offset)); p.ErrorCode != 0 || len(p.RecordBatches) == 0 {
			t.Fatalf("fetch at %d: error %d, %d bytes", offset, p.ErrorCode, len(p.RecordBatches))
		}
	}
}

func TestDeletedSegmentsAreClosed(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // no help from finalizers
	dir := t.TempDir()
	w, _ := startWith(t, dir)
	for _, topic := range []string{"deleted", "trimmed"} {
		w.topic(topic, "segment.bytes", "65536")
		for offset := range int64(5) {
			w.write(topic, strings.Repeat("x", 40<<10))
			w.fetch(fetchOf(topic, offset))
		}
	}
	if len(openBelow(t, dir+"/logs/")) == 0 {
		t.Fatal("no segment is open")
	}
	dropTopic(w, "deleted")
	ask[*kmsg.DeleteRecordsResponse](w, &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: int32(hang.Milliseconds()),
		Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "trimmed", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}}}})
	awaitNoSegments(t, dir)
}
