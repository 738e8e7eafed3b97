package standalone_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestDiskBudget(t *testing.T) {
	const budget, recordBytes = 16 << 20, 64 << 10
	dir := t.TempDir()
	start := func(bytes int) (*wire, func()) {
		return startWith(t, dir, metadata.Config{Name: "pawl.disk.max.bytes", Value: strconv.Itoa(bytes)})
	}
	w, stop := start(budget)
	produce := func(topic string) int16 {
		return ask[*kmsg.ProduceResponse](w, produceOf(topic, plain(strings.Repeat("x", recordBytes)))).Topics[0].Partitions[0].ErrorCode
	}
	w.topic("large")
	w.topic("small")
	for written := 0; ; written += recordBytes {
		code := produce("large")
		if code == kerr.KafkaStorageError.Code && written > budget/4 {
			t.Logf("full after %d bytes", written)
			break
		}
		if code != 0 || written > budget {
			t.Fatalf("error %d after %d bytes", code, written)
		}
	}
	if p := w.fetch(fetchOf("large", 0)); p.ErrorCode != 0 || len(p.RecordBatches) == 0 {
		t.Fatalf("fetch from a full disk: error %d", p.ErrorCode)
	}
	stop()
	used := int64(0)
	noError(t, filepath.Walk(dir, func(name string, info os.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			t.Log(name, info.Size())
			used += info.Size()
		}
		return err
	}))
	if used > budget {
		t.Errorf("%d bytes used of %d", used, budget)
	}

	w, _ = start(budget / 4) // less than is stored
	dropTopic(w, "large")
	for poll, timeout := time.Tick(10*time.Millisecond), time.After(hang); produce("small") != 0; {
		select {
		case <-poll:
		case <-timeout:
			t.Fatal("writes did not resume")
		}
	}
}
