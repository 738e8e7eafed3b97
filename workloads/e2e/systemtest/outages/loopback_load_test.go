//go:build outages

package outages

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/workloads"
	"github.com/pawlbroker/pawl/workloads/appendlog"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/kafkaclient"
)

// nodes is the size of each cluster. Topics have as many partitions, so every node leads one.
const nodes = 3

// startUnfenced starts the cluster and waits until every node can lead.
func startUnfenced(t *testing.T, c *testcluster.Cluster) {
	c.Start()
	broker := connect(c, c.Nodes[0])
	testcluster.Await(t, func() error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), broker)
		if err == nil && len(resp.Brokers) < len(c.Nodes) {
			err = fmt.Errorf("%d brokers are unfenced", len(resp.Brokers))
		}
		return err
	})
}

// checkedLoad appends and reads in the background and records the history.
type checkedLoad struct {
	*appendlog.Workload
	t              *testing.T
	appends, reads atomic.Int64 // successful ones
	stopping       atomic.Bool
	result         chan error
}

func startLoad(t *testing.T, c *testcluster.Cluster) *checkedLoad {
	const topic = "checked"
	c.CreateTopic(topic, nodes)
	var partitions []history.Partition
	for i := range int32(nodes) {
		partitions = append(partitions, history.Partition{Topic: topic, Index: i})
	}
	w, err := appendlog.New(appendlog.DefaultConfig(partitions...))
	if err != nil {
		t.Fatal(err)
	}
	l := &checkedLoad{Workload: w, t: t, result: make(chan error, 1)}
	cfg := kafkaclient.DefaultConfig(c.Addrs()...)
	cfg.Duration, cfg.FinalWithin = 0, testcluster.Timeout
	go func() { l.result <- kafkaclient.Run(t.Context(), cfg, l) }()
	return l
}

func (l *checkedLoad) Next(id history.Client, now history.Time, rng *rand.Rand) (workloads.Op, bool) {
	if l.stopping.Load() {
		return nil, false
	}
	return l.Workload.Next(id, now, rng)
}

func (l *checkedLoad) Done(id history.Client, op workloads.Op, call, ret history.Time, res workloads.Result) {
	if l.Workload.Done(id, op, call, ret, res); res.Outcome != history.OK {
		return
	}
	if _, ok := op.(workloads.Append); ok {
		l.appends.Add(1)
	} else {
		l.reads.Add(1)
	}
}

func (l *checkedLoad) Finish() {
	l.stopping.Store(false) // for the final reads
	l.Workload.Finish()
}

// awaitProgress waits for n more appends and n more reads.
func (l *checkedLoad) awaitProgress(n int64) {
	l.t.Helper()
	appends, reads := l.appends.Load(), l.reads.Load()
	testcluster.Await(l.t, func() error {
		if a, r := l.appends.Load()-appends, l.reads.Load()-reads; min(a, r) < n {
			return fmt.Errorf("%d appends and %d reads succeeded, want %d of each", a, r, n)
		}
		return nil
	})
}

// check stops the load and verifies that its history is linearizable.
func (l *checkedLoad) check() {
	l.t.Helper()
	l.stopping.Store(true)
	if err := <-l.result; err != nil {
		l.t.Fatal(err)
	}
	options := linearizability.DefaultOptions()
	options.Atomic = false // franz-go may split a producer's first append
	v := linearizability.Check(l.History(), options)
	if v.Status != linearizability.OK || v.Searched == 0 {
		l.t.Errorf("%v", v)
	}
	ok, failed, unknown := l.History().Count()
	l.t.Logf("%d operations ok, %d failed, %d unknown; Porcupine searched %d", ok, failed, unknown, v.Searched)
}

func elapsed(since time.Time) time.Duration { return time.Since(since).Round(time.Millisecond) }
