// Package kill9 repeatedly kills real brokers under load with SIGKILL and checks the
// client history: no acknowledged record may be lost, reordered or duplicated, and
// no committed offset may regress.
package kill9

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/pawlbroker/pawl/broker/monitor/recording"
	"github.com/pawlbroker/pawl/internal/sys/process"
	"github.com/pawlbroker/pawl/linearizability"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/workloads"
	"github.com/pawlbroker/pawl/workloads/appendlog"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/kafkaclient"
)

var (
	kills = flag.Int("kills", 5, "how often the broker is killed")
	seed  = flag.Uint64("seed", 1, "what the moments of the kills are drawn from")
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	topic      = "log"
	partitions = 4
)

// TestKill9LosesNothingAcknowledged has franz-go produce, idempotent and not,
// and read, while the broker is killed and started again.
func TestKill9LosesNothingAcknowledged(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute+time.Duration(*kills)*20*time.Second)
	defer cancel()
	b := newBroker(t, testcluster.Build(t, "."))
	b.start(ctx)
	createTopic(ctx, t, 1, b.addr)

	w, done := startLoad(ctx, t, b.addr)

	rng := rand.New(rand.NewPCG(*seed, 9))
	for range *kills {
		w.appends(ctx, t, 20+rng.IntN(200))
		b.kill()
		b.start(ctx)
	}
	w.rest()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	b.kill()
	judge(t, w, *kills)
}

// startLoad has clients produce and read until they are told to rest.
func startLoad(ctx context.Context, t *testing.T, seeds ...string) (*watched, <-chan error) {
	var parts []history.Partition
	for i := range partitions {
		parts = append(parts, history.Partition{Topic: topic, Index: int32(i)})
	}
	load := appendlog.DefaultConfig(parts...)
	load.Producers, load.IdempotentProducers, load.Readers = 2, 3, 3
	inner, err := appendlog.New(load)
	if err != nil {
		t.Fatal(err)
	}
	w := &watched{Workload: inner, acked: make(chan struct{}, 1)}
	cfg := kafkaclient.DefaultConfig(seeds...)
	cfg.Duration, cfg.Seed = 0, *seed // until the clients rest
	done := make(chan error, 1)
	go func() { done <- kafkaclient.Run(ctx, cfg, w) }()
	return w, done
}

// judge says whether what the clients saw is what a log may show.
func judge(t *testing.T, w *watched, faults int) {
	t.Helper()
	h := w.History()
	ok, failed, unknown := h.Count()
	records := 0
	for _, f := range h.Final {
		records += len(f.Records)
	}
	t.Logf("%d faults: %d operations ok, %d failed, %d unknown, %d records in the logs", faults, ok, failed, unknown, records)
	options := linearizability.DefaultOptions()
	// The first append of a new franz-go producer waits until the topic is known,
	// and may then be sent as more than one batch.
	options.Atomic = false
	if v := linearizability.Check(h, options); v.Status != linearizability.OK {
		t.Errorf("seed %d: %v", *seed, v)
	}
}

// watched is a workload that tells of acknowledged appends, and whose load can
// be ended from outside.
type watched struct {
	*appendlog.Workload
	acked chan struct{}

	mu   sync.Mutex
	over bool
}

// Next implements workloads.Workload.
func (w *watched) Next(id history.Client, now history.Time, rng *rand.Rand) (workloads.Op, bool) {
	w.mu.Lock()
	over := w.over
	w.mu.Unlock()
	if over {
		return nil, false
	}
	return w.Workload.Next(id, now, rng)
}

// Done implements workloads.Workload.
func (w *watched) Done(id history.Client, op workloads.Op, call, ret history.Time, res workloads.Result) {
	w.Workload.Done(id, op, call, ret, res)
	if _, ok := op.(workloads.Append); ok && res.Outcome == history.OK {
		select {
		case w.acked <- struct{}{}:
		default:
		}
	}
}

// Finish implements workloads.Workload.
func (w *watched) Finish() {
	w.mu.Lock()
	w.over = false
	w.mu.Unlock()
	w.Workload.Finish()
}

// appends waits until n more appends were acknowledged.
func (w *watched) appends(ctx context.Context, t *testing.T, n int) {
	t.Helper()
	for range n {
		select {
		case <-w.acked:
		case <-ctx.Done():
			t.Fatal("the load stands still")
		}
	}
}

// rest ends the load.
func (w *watched) rest() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.over = true
}

// broker is a `pawl serve` on one address and data directory, which is recorded.
type broker struct {
	t       *testing.T
	binary  string
	dir     string
	records string // where the recordings of its processes are
	addr    string
	args    []string // beside those of every broker
	logDir  string
	runs    []*process.Process // one for each start
}

func newBroker(t *testing.T, binary string, args ...string) *broker {
	if dir := newJournalDir(t); dir != "" {
		args = append(args, "--set", "pawl.journal.dir="+dir)
	}
	b := &broker{t: t, binary: binary, dir: t.TempDir(), records: t.TempDir(), addr: testcluster.FreeAddress(t), args: args, logDir: t.ArtifactDir()}
	t.Cleanup(func() {
		b.kill()
		b.replay()
		if t.Failed() {
			for i, p := range b.runs {
				t.Logf("the log of the broker at %s, start %d:\n%s", b.addr, i+1, p.Tail(1<<20))
			}
		}
	})
	return b
}

// start runs the broker and returns once it serves.
func (b *broker) start(ctx context.Context) {
	b.t.Helper()
	b.launch(ctx)()
}

// launch runs the broker; what it returns waits until it serves. Checkpoints are
// frequent, so that kills meet them.
func (b *broker) launch(ctx context.Context) (ready func()) {
	b.t.Helper()
	args := append([]string{"serve", "--data-dir", b.dir, "--listen", b.addr, "--http", "", "--record", b.records,
		"--set", "pawl.checkpoint.bytes=262144", "--set", "log.segment.bytes=1048576"}, b.args...)
	logPath := filepath.Join(b.logDir, fmt.Sprintf("%s-start%02d.log", strings.ReplaceAll(b.addr, ":", "-"), len(b.runs)+1))
	p, err := process.Start(exec.CommandContext(ctx, b.binary, args...), logPath)
	if err != nil {
		b.t.Fatal(err)
	}
	b.runs = append(b.runs, p)
	return func() {
		b.t.Helper()
		if err := p.AwaitReady(ctx); err != nil {
			b.t.Fatalf("the broker at %s: %v", b.addr, err)
		}
	}
}

// signal sends a signal to the latest process.
func (b *broker) signal(sig os.Signal) {
	b.t.Helper()
	if err := b.runs[len(b.runs)-1].Signal(sig); err != nil {
		b.t.Fatalf("the broker at %s: %v", b.addr, err)
	}
}

// kill ends the broker without warning.
func (b *broker) kill() {
	if len(b.runs) > 0 {
		b.runs[len(b.runs)-1].Kill()
	}
}

// replay has each process of the broker decide again what it has decided.
func (b *broker) replay() {
	names, err := filepath.Glob(filepath.Join(b.records, "*"+recording.Suffix))
	if err != nil || len(names) == 0 {
		b.t.Errorf("no recordings: %v", err)
	}
	for _, name := range names {
		f, err := os.Open(name)
		if err != nil {
			b.t.Fatal(err)
		}
		o, err := recording.Replay(bufio.NewReader(f), nil)
		f.Close()
		if err != nil {
			// The test's own directories are removed, and the divergence cannot be studied without the file.
			kept := filepath.Join(os.TempDir(), filepath.Base(name))
			b.t.Errorf("%s, after %d events: %v", kept, o.Events, errors.Join(err, os.Rename(name, kept)))
		}
		b.t.Logf("node %d: %d events and %d decisions are the same again; %s", o.Config.ID, o.Events, o.Decisions, o.End)
	}
}

func createTopic(ctx context.Context, t *testing.T, replicas int16, seeds ...string) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(seeds...))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	res, err := kadm.NewClient(c).CreateTopic(ctx, partitions, replicas, nil, topic)
	if err != nil || res.Err != nil {
		t.Fatal(err, res.Err)
	}
	inSync(ctx, t, seeds, topic)
}
