package standalone_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/monitor/recording"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

// TestARecordedBrokerDecidesTheSameAgain records two processes of a broker, one after the
// other, while clients produce, and consume in a group.
func TestARecordedBrokerDecidesTheSameAgain(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cfg := standalone.DefaultConfig(1)
	cfg.DataDir, cfg.Listen = t.TempDir(), "127.0.0.1:0"
	cfg.Record = standalone.Record{Dir: t.TempDir(), MaxBytes: 1 << 30}
	for range 2 {
		b, err := standalone.Start(cfg, slog.New(slog.NewTextHandler(io.Discard, nil)))
		if err != nil {
			t.Fatal(err)
		}
		const producers, records = 4, 100
		var clients sync.WaitGroup
		for i := range producers {
			c := client(t, b, kgo.ProducerLinger(0))
			clients.Go(func() {
				defer c.Close()
				for n := range records {
					if err := c.ProduceSync(ctx, &kgo.Record{Topic: fmt.Sprint("t", i%2), Value: make([]byte, n)}).FirstErr(); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		group := client(t, b, kgo.ConsumeTopics("t0", "t1"), kgo.ConsumerGroup("g"))
		for n := 0; n < producers*records && ctx.Err() == nil; {
			n += group.PollFetches(ctx).NumRecords()
		}
		if err := group.CommitUncommittedOffsets(ctx); err != nil {
			t.Error(err)
		}
		group.Close()
		clients.Wait()
		if err := b.Shutdown(); err != nil {
			t.Fatal(err)
		}
	}
	names, err := filepath.Glob(filepath.Join(cfg.Record.Dir, "*"+recording.Suffix))
	if err != nil || len(names) != 2 {
		t.Fatalf("recordings %v, %v", names, err)
	}
	for _, name := range names {
		f, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		o, err := recording.Replay(bufio.NewReader(f), nil)
		if err != nil || o.Events < 2*4*100 || o.States == 0 || o.End != "the node shut down cleanly" {
			t.Errorf("%s: %d events, %d states, %s: %v", name, o.Events, o.States, o.End, err)
		}
	}
}
