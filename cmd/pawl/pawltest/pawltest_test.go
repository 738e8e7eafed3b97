package pawltest_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeT is a pawltest.TB that panics on failure.
type fakeT struct{ cleanups []func() }

func (t *fakeT) Cleanup(f func())                  { t.cleanups = append(t.cleanups, f) }
func (t *fakeT) Errorf(format string, args ...any) { t.Fatalf(format, args...) }
func (*fakeT) Failed() bool                        { return false }
func (*fakeT) Fatalf(format string, args ...any)   { panic(fmt.Sprintf(format, args...)) }
func (*fakeT) Helper()                             {}
func (*fakeT) Logf(string, ...any)                 {}

func (t *fakeT) TempDir() string {
	dir, err := os.MkdirTemp("", "pawltest")
	if err != nil {
		panic(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func (t *fakeT) finish() {
	for _, f := range slices.Backward(t.cleanups) {
		f()
	}
}

func connect(t *testing.T, n *pawltest.Node, opts ...kgo.Opt) (context.Context, *kgo.Client) {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.Addr()), kgo.DefaultProduceTopic("t"), kgo.MetadataMinAge(50*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx, client
}

func produce(t *testing.T, c *pawltest.Cluster, value string) {
	t.Helper()
	ctx, client := connect(t, c.Leader("t", 0))
	if err := client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func wantValues(t *testing.T, n *pawltest.Node, want ...string) {
	t.Helper()
	ctx, client := connect(t, n, kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		t.Fatalf("consumed %q, want %q", got, want)
	}
}

func TestFaultsMoveLeadershipAndKeepRecords(t *testing.T) {
	type faultFunc func(*pawltest.Cluster, *pawltest.Node) (undo func())
	for name, inject := range map[string]faultFunc{
		"kill":      func(_ *pawltest.Cluster, n *pawltest.Node) func() { n.Kill(); return n.Restart },
		"stop":      func(_ *pawltest.Cluster, n *pawltest.Node) func() { n.Stop(); return n.Restart },
		"pause":     func(_ *pawltest.Cluster, n *pawltest.Node) func() { n.Pause(); return n.Resume },
		"partition": func(c *pawltest.Cluster, n *pawltest.Node) func() { c.Partition(n); return c.Heal },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := pawltest.Start(t, pawltest.Nodes(3))
			c.CreateTopic("t", 1)
			produce(t, c, "before")
			old := c.Leader("t", 0)
			undo := inject(c, old)
			if c.Leader("t", 0) == old {
				t.Fatalf("node %d is still the leader", old.ID())
			}
			produce(t, c, "during")
			undo()
			c.AwaitHealthy()
			wantValues(t, old, "before", "during")
		})
	}
}

func TestTransactionSurvivesLossOfAllNodes(t *testing.T) {
	for nodes := 1; nodes <= 3; nodes++ {
		t.Run(fmt.Sprint("nodes,", nodes), func(t *testing.T) { // the comma becomes part of the data directory
			t.Parallel()
			c := pawltest.Start(t, pawltest.Nodes(nodes))
			c.CreateTopic("t", 1)
			ctx, client := connect(t, c.Nodes()[0], kgo.TransactionalID("id"))
			for _, err := range []error{client.BeginTransaction(), client.ProduceSync(ctx, kgo.StringRecord("a")).FirstErr(), client.EndTransaction(ctx, kgo.TryCommit)} {
				if err != nil {
					t.Fatal(err)
				}
			}
			for _, n := range c.Nodes() {
				n.Kill()
			}
			for _, n := range c.Nodes() {
				n.Restart()
			}
			c.Restart()
			wantValues(t, c.Nodes()[0], "a")
		})
	}
}

func TestPausedNodeDoesNotRespond(t *testing.T) {
	c := pawltest.Start(t, pawltest.Nodes(3))
	n := c.Nodes()[0]
	n.Pause()
	c.Partition(c.Nodes()[1]) // cleanup must cope with both faults
	ctx, client := connect(t, n)
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	context.AfterFunc(ctx, client.Close)
	if err := client.Ping(ctx); err == nil || ctx.Err() == nil {
		t.Errorf("got %v, want a timeout", err)
	}
}

func TestMistakesFailTheTest(t *testing.T) {
	for want, mistake := range map[string]func(pawltest.TB){
		"want 1 to 9":                 func(t pawltest.TB) { pawltest.Start(t, pawltest.Nodes(0)) },
		"did you mean num.partitions": func(t pawltest.TB) { pawltest.Start(t, pawltest.Set("num.partition", "1")) },
		"log.dirs cannot be set":      func(t pawltest.TB) { pawltest.Start(t, pawltest.Set("log.dirs", t.TempDir())) },
		"unknown topic config":        func(t pawltest.TB) { pawltest.Start(t).CreateTopic("t", 1, "a=b") },
		"replication factor": func(t pawltest.TB) {
			pawltest.Start(t, pawltest.Set("default.replication.factor", "2")).CreateTopic("t", 1)
		},
		"nodes on both sides":   func(t pawltest.TB) { pawltest.Start(t).Partition() },
		"cannot become healthy": func(t pawltest.TB) { c := pawltest.Start(t); c.Nodes()[0].Kill(); c.AwaitHealthy() },
	} {
		t.Run(want, func(t *testing.T) { wantFailure(t, want, mistake) })
	}
}

func wantFailure(t *testing.T, want string, mistake func(pawltest.TB)) {
	fake := new(fakeT)
	defer fake.finish()
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
			t.Errorf("got failure %q, want %q", got, want)
		}
	}()
	mistake(fake)
}

// BenchmarkStart measures Start, which ends with a Metadata response from every node.
func BenchmarkStart(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			var times []time.Duration
			for b.Loop() {
				t, start := new(fakeT), time.Now()
				pawltest.Start(t, pawltest.Nodes(nodes))
				times = append(times, time.Since(start))
				b.StopTimer()
				t.finish()
				b.StartTimer()
			}
			slices.Sort(times)
			b.ReportMetric(times[len(times)/2].Seconds()*1000, "median-ms")
			b.ReportMetric(times[len(times)-1].Seconds()*1000, "max-ms")
		})
	}
}
