package pawltest_test

// The tests that need concurrent clients in fake time are in the module ./examples, which has franz-go's build
// tag for that.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

func connectInMemory(t *testing.T, c *pawltest.Cluster, opts ...kgo.Opt) (context.Context, *kgo.Client) {
	t.Helper()
	return connect(t, c.Leader("t", 0), append(opts, kgo.Dialer(c.Dialer().DialContext))...)
}

func produceInMemory(t *testing.T, c *pawltest.Cluster, value string, opts ...kgo.Opt) {
	t.Helper()
	ctx, client := connectInMemory(t, c, append(opts, kgo.DisableIdempotentWrite())...)
	defer client.Close()
	if err := client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func wantRecords(t *testing.T, c *pawltest.Cluster, values ...string) {
	t.Helper()
	if got := c.Records("t"); !slices.EqualFunc(got, values, func(r pawltest.Record, value string) bool { return r.Value == value }) {
		t.Fatalf("got records %q, want %q", got, values)
	}
}

func TestManualFaultsInMemory(t *testing.T) {
	type faultFunc func(*pawltest.Cluster, *pawltest.Node) (undo func())
	for name, inject := range map[string]faultFunc{
		"kill":      func(_ *pawltest.Cluster, n *pawltest.Node) func() { n.Kill(); return n.Restart },
		"power off": func(_ *pawltest.Cluster, n *pawltest.Node) func() { n.PowerOff(); return n.Restart },
		"stop":      func(_ *pawltest.Cluster, n *pawltest.Node) func() { n.Stop(); return n.Restart },
		"pause":     func(_ *pawltest.Cluster, n *pawltest.Node) func() { n.Pause(); return n.Resume },
		"partition": func(c *pawltest.Cluster, n *pawltest.Node) func() { c.Partition(n); return c.Heal },
	} {
		t.Run(name, func(t *testing.T) {
			pawltest.Simulate(t, func(t *testing.T, c *pawltest.Cluster) {
				// The broker's zstd decoders are pooled, and must not pass from one bubble to the next.
				zstd, value := kgo.ProducerBatchCompression(kgo.ZstdCompression()), strings.Repeat("a", 100)
				c.CreateTopic("t", 1)
				produceInMemory(t, c, value, zstd)
				old := c.Leader("t", 0)
				undo := inject(c, old)
				if c.Leader("t", 0) == old {
					t.Fatalf("node %d is still the leader", old.ID())
				}
				produceInMemory(t, c, "during")
				undo()
				c.AwaitHealthy()
				c.Restart()
				wantRecords(t, c, value, "during")
			})
		})
	}
}

func TestPowerFailureLosesOnlyUnsyncedRecords(t *testing.T) {
	for _, c := range []struct {
		flush    string
		stop     func(*pawltest.Node)
		wantLoss bool
	}{
		{"fsync", (*pawltest.Node).PowerOff, false},
		{"os", (*pawltest.Node).Kill, false},
		{"os", (*pawltest.Node).PowerOff, true},
	} {
		pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
			const rounds = 8 // a power failure may also keep everything
			cluster.CreateTopic("t", 1, "pawl.flush="+c.flush)
			for range rounds {
				produceInMemory(t, cluster, strings.Repeat("a", 5000), kgo.ProducerBatchCompression(kgo.NoCompression()))
				c.stop(cluster.Nodes()[0])
				cluster.Restart()
			}
			if kept := len(cluster.Records("t")); (kept < rounds) != c.wantLoss {
				t.Errorf("pawl.flush=%s: kept %d of %d records; want a loss: %v", c.flush, kept, rounds, c.wantLoss)
			}
		}, pawltest.Nodes(1), pawltest.Seed(1))
	}
}

func TestRecordsAreCommittedOnes(t *testing.T) {
	c := pawltest.Start(t, pawltest.InMemory())
	c.CreateTopic("t", 1)
	wantRecords(t, c)
	ctx, client := connectInMemory(t, c, kgo.TransactionalID("id"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort} {
		record := kgo.StringRecord(fmt.Sprint("committed: ", end))
		if err := errors.Join(client.BeginTransaction(), client.ProduceSync(ctx, record).FirstErr(), client.EndTransaction(ctx, end)); err != nil {
			t.Fatal(err)
		}
	}
	wantRecords(t, c, "committed: true")
}

func TestInstanceIsRestartedAfterErrorsAndCrashes(t *testing.T) {
	pawltest.Simulate(t, func(t *testing.T, c *pawltest.Cluster) {
		var finishing, starts, connected atomic.Int32
		c.Run("finishing", func(context.Context, *pawltest.Dialer) error { finishing.Add(1); return nil })
		instance := c.Run("serving", func(ctx context.Context, dialer *pawltest.Dialer) error {
			if starts.Add(1) == 1 {
				return errors.New("first start")
			}
			<-ctx.Done()
			conn, err := dialer.Dial("tcp", dialer.Addrs()[0])
			if err != nil {
				return err
			}
			connected.Add(1)
			return conn.Close()
		})
		c.InjectFaults(4*time.Second, "crash")
		time.Sleep(time.Second) // of fake time
		instance.Stop()
		if finishing.Load() != 1 || starts.Load() != 3 || connected.Load() != 1 {
			t.Errorf("got %d and %d starts, and %d connections after a context ended; want 1, 3, and 1 for Stop", finishing.Load(), starts.Load(), connected.Load())
		}
	}, pawltest.Nodes(1), pawltest.Seed(2))
}

const failVariable = "PAWLTEST_TEST_FAILS"

// TestFailureSaysHowToRepeatIt runs itself in a process in which it fails, and then follows the printed command.
func TestFailureSaysHowToRepeatIt(t *testing.T) {
	if os.Getenv(failVariable) != "" {
		t.Run("a (b)", func(t *testing.T) {
			pawltest.Simulate(t, func(t *testing.T, c *pawltest.Cluster) {
				c.InjectFaults(20 * time.Second)
				t.Fail()
			}, pawltest.Nodes(1))
		})
		return
	}
	run := func(command string) (faults []string, advice string) {
		cmd := exec.Command("sh", "-c", command, os.Args[0])
		cmd.Env = append(os.Environ(), failVariable+"=1")
		output, _ := cmd.CombinedOutput() // it fails
		faults = regexp.MustCompile(`(?m)  [a-z-]+$`).FindAllString(string(output), -1)
		_, advice, _ = strings.Cut(string(output), "run in this package: ")
		if len(faults) < 2 || advice == "" {
			t.Fatalf("no faults or no command in:\n%s", output)
		}
		advice, _, _ = strings.Cut(advice, "\n")
		return faults, advice
	}
	first, advice := run(`"$0" -test.run ` + t.Name())
	// The test binary stands in for go test, and already has the tags.
	again, _ := run(regexp.MustCompile(`go test -count 1( -tags \S+)? -run`).ReplaceAllLiteralString(advice, `"$0" -test.run`))
	if !slices.Equal(first, again) {
		t.Errorf("%s injected %q, want %q", advice, again, first)
	}
}

func TestMistakesInMemoryFailTheTest(t *testing.T) {
	start := func(t pawltest.TB, opts ...pawltest.Option) *pawltest.Cluster {
		return pawltest.Start(t, append(opts, pawltest.InMemory())...)
	}
	for want, mistake := range map[string]func(pawltest.TB){
		`"kill", want one of crash, crash-after-commit, dependency-outage, duplicate-delivery, failover, fencing, graceful-restart, held-produce, leader-loss, lost-ack, outage, partition`: func(t pawltest.TB) {
			start(t).InjectFaults(time.Minute, "kill")
		},
		"crash needs an instance":          func(t pawltest.TB) { start(t).InjectFaults(time.Minute, "crash") },
		"partition needs several nodes":    func(t pawltest.TB) { start(t).InjectFaults(time.Minute, "partition") },
		"rebalance had no effect":          func(t pawltest.TB) { start(t).InjectFaults(time.Minute, "rebalance") },
		"want at least 4s":                 func(t pawltest.TB) { start(t).InjectFaults(time.Second) },
		"topic t does not exist":           func(t pawltest.TB) { start(t).Records("t") },
		"no flight recorder":               func(t pawltest.TB) { start(t, pawltest.Set("pawl.record.dir", t.TempDir())) },
		"a seed needs a cluster in memory": func(t pawltest.TB) { pawltest.Start(t, pawltest.Seed(1)) },
	} {
		t.Run(want, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { wantFailure(t, want, mistake) }) })
	}
	wantFailure(t, "PowerOff needs a cluster in memory", func(t pawltest.TB) { pawltest.Start(t).Nodes()[0].PowerOff() })
	t.Setenv("PAWLTEST_SEED", "-1")
	wantFailure(t, "want a non-negative integer", func(t pawltest.TB) { start(t) })
}

func TestAwaitCommittedReportsTheOffsetOfAGroupThatNeverStarted(t *testing.T) {
	pawltest.Simulate(t, func(t *testing.T, _ *pawltest.Cluster) {
		fake := &fakeT{} // a second cluster, whose failure does not fail this test
		defer fake.finish()
		c := pawltest.Start(fake, pawltest.InMemory(), pawltest.Nodes(1))
		c.CreateTopic("t", 1)
		produceInMemory(t, c, "a")
		defer func() {
			if failure := fmt.Sprint(recover()); !strings.Contains(failure, "group g has committed offset 0 of 1") {
				t.Errorf("failed with %q", failure)
			}
		}()
		c.AwaitCommitted("g", "t")
	}, pawltest.Nodes(1))
}
