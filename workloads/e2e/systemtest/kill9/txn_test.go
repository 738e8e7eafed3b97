package kill9

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var txnKills = flag.Int("txn-kills", 1, "number of kills in the transaction and streams group tests")

// txnProtocols select the transaction protocol, and with it the group protocol.
var txnProtocols = map[string][]kgo.Opt{
	"classic": {kgo.MaxVersions(kversion.V3_6_0()), kgo.Balancers(kgo.RangeBalancer())},
	"v2":      {kgo.ServerSideBalancer(), kgo.Balancers(kgo.RangeBalancer())},
}

// TestTransactionsSurviveKills kills one broker or all of them.
func TestTransactionsSurviveKills(t *testing.T) {
	c := newTxnCluster(t)
	runTransactions(t, c, func(commits []*atomic.Int64) {
		rng := rand.New(rand.NewPCG(*seed, 11))
		for round := range *txnKills {
			c.AwaitInSync()
			if round%5 == 4 {
				for _, n := range c.Nodes {
					n.Kill()
				}
				c.Start()
			} else {
				n := c.Nodes[rng.IntN(len(c.Nodes))]
				n.Kill()
				if round%5 == 0 {
					awaitProgress(t, commits) // forces a failover
				}
				n.Start()
			}
			awaitProgress(t, commits)
		}
	})
	c.StopAndCheck()
}

func newTxnCluster(t *testing.T, settings ...string) *testcluster.Cluster {
	c := testcluster.New(t, testcluster.Build(t, "."), 3, append(settings, commitSetting(), "transaction.state.log.num.partitions=3",
		"group.consumer.min.session.timeout.ms=6000", "group.consumer.session.timeout.ms=6000")...)
	for _, n := range c.Nodes {
		n.JournalDir = newJournalDir(t)
	}
	c.Start()
	switchCommit(t, c.Addrs())
	return c
}

// runTransactions runs multi-partition transactions, and groups that copy their records
// exactly once, until faults returns, and then checks them. commits counts each client's progress.
func runTransactions(t *testing.T, c *testcluster.Cluster, faults func(commits []*atomic.Int64)) {
	c.CreateTopic(topic, partitions)
	writing, reading := newWorkers(t), newWorkers(t)
	var writers []*txnWriter
	var copiers []*txnCopier
	var commits []*atomic.Int64
	for name, opts := range txnProtocols {
		c.CreateTopic(name, partitions)
		copier := &txnCopier{t: t, cluster: c, name: name, opts: opts}
		copiers, commits = append(copiers, copier), append(commits, &copier.commits)
		for i := range 2 {
			w := &txnWriter{t: t, cluster: c, id: fmt.Sprint("writer-", name, "-", i), opts: opts, rng: rand.New(rand.NewPCG(*seed, uint64(i)))}
			writers, commits = append(writers, w), append(commits, &w.commits)
			writing.start(w.run)
			reading.start(func(ctx context.Context) { copier.run(ctx, fmt.Sprint("copier-", name, "-", i)) })
		}
	}
	var live liveReader
	reading.start(func(ctx context.Context) { live.run(ctx, t, c) })

	awaitProgress(t, commits)
	faults(commits)
	for _, copier := range copiers {
		copier.awaitZombies()
	}
	writing.stop()

	logs := c.AwaitStable(topic)
	checkAtomicity(t, writers, logs)
	live.check(t, logs)
	for _, copier := range copiers {
		copier.awaitCopied(logs)
	}
	reading.stop()
	for _, copier := range copiers {
		copier.check(logs)
	}
	c.AwaitOutput("no hanging transactions", "txn", "find-hanging")
}

// workers are goroutines that are stopped together, at the latest when the test ends.
type workers struct {
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

func newWorkers(t *testing.T) *workers {
	w := new(workers)
	w.ctx, w.cancel = context.WithCancel(t.Context())
	t.Cleanup(func() {
		if !t.Failed() { // a transactional produce to a cluster that is down cannot be cancelled
			w.stop()
		}
	})
	return w
}

func (w *workers) start(run func(context.Context)) { w.wg.Go(func() { run(w.ctx) }) }

func (w *workers) stop() {
	w.cancel()
	w.wg.Wait()
}

// awaitProgress waits until each counter has counted a transaction that began after the call.
func awaitProgress(t *testing.T, commits []*atomic.Int64) {
	t.Helper()
	var before []int64
	for _, n := range commits {
		before = append(before, n.Load())
	}
	testcluster.Await(t, func() error {
		for i, n := range commits {
			if n.Load() < before[i]+3 {
				return fmt.Errorf("workload %d is stuck after %d commits", i, n.Load())
			}
		}
		return nil
	})
}

// txnOptions configures a transactional client that retries quickly.
func txnOptions(c *testcluster.Cluster, id string, protocol []kgo.Opt, extra ...kgo.Opt) []kgo.Opt {
	return slices.Concat([]kgo.Opt{
		kgo.SeedBrokers(c.Addrs()...), kgo.TransactionalID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}, protocol, extra)
}

// initProducer returns a client that has fenced all earlier ones with its
// transactional id. It returns nil only if the test is ending.
func initProducer(t *testing.T, opts []kgo.Opt) *kgo.Client {
	for t.Context().Err() == nil {
		client, err := kgo.NewClient(append(opts, kgo.WithContext(t.Context()))...)
		if err != nil {
			t.Error(err)
			break
		}
		franz.CloseOnCancel(t.Context(), client)
		if _, _, err := client.ProducerID(t.Context()); err == nil {
			return client
		}
		client.Close()
	}
	return nil
}

// liveReader records what a read_committed consumer sees during the faults.
type liveReader struct {
	mu     sync.Mutex
	values [partitions][]string
}

func (l *liveReader) run(ctx context.Context, t *testing.T, c *testcluster.Cluster) {
	client := c.Client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond))
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil && ctx.Err() == nil {
			t.Logf("live reader: %v", err)
		}
		l.mu.Lock()
		for r := range fetches.RecordsAll() {
			l.values[r.Partition] = append(l.values[r.Partition], string(r.Value))
		}
		l.mu.Unlock()
	}
}

// check requires that the reader saw exactly the records that ended up committed.
func (l *liveReader) check(t *testing.T, logs []testcluster.Log) {
	t.Helper()
	testcluster.Await(t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for p, log := range logs {
			if err := checkPrefix(t, fmt.Sprint("live reader, partition ", p), l.values[p], testcluster.Values(log)); err != nil {
				return err
			}
		}
		return nil
	})
}

// checkPrefix fails the test unless got is a prefix of want, and returns an error
// if it is shorter.
func checkPrefix(t *testing.T, what string, got, want []string) error {
	t.Helper()
	for i, value := range got {
		if i == len(want) || value != want[i] {
			t.Fatalf("%s: from record %d got %q, want %q", what, i, got[i:min(i+3, len(got))], want[i:min(i+3, len(want))])
		}
	}
	if len(got) < len(want) {
		return fmt.Errorf("%s: got %d of %d records", what, len(got), len(want))
	}
	return nil
}
