//go:build soak

package soak

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/internal/sys/procstat"
	"github.com/pawlbroker/pawl/internal/testutil/rudehttp"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

var duration = flag.Duration("duration", 10*time.Minute, "how long the clients of TestRudeClients run")

// The last byte of each kind of client's address. Without login, the nodes tell clients apart by it.
const (
	politeHost = 1 + iota
	sweepHost
	floodHost
	firstHungryHost
)

func TestRudeClients(t *testing.T) {
	limitMiB := documentedMemoryMiB(t)
	c := testcluster.New(t, testcluster.Build(t, "."), 3, "pawl.http.console.write=true")
	var nodes []map[rudehttp.Port]string
	for _, n := range c.Nodes {
		registry, proxy := testcluster.FreeAddress(t), testcluster.FreeAddress(t)
		n.HTTP = testcluster.FreeAddress(t)
		n.Settings = append(n.Settings, "pawl.registry.listen="+registry, "pawl.proxy.listen="+proxy)
		nodes = append(nodes, map[rudehttp.Port]string{rudehttp.Admin: n.HTTP, rudehttp.Registry: registry, rudehttp.Proxy: proxy})
	}
	c.Start()
	var clients []client
	for i, addrs := range nodes {
		clients = append(clients, scriptClients(t, i+1, addrs)...)
	}
	for i, f := range formats {
		clients = append(clients, hungryClients(t, c, nodes, f, byte(firstHungryHost+i))...)
	}

	topic := traffic.Topic{Name: "checked", Partitions: 6, ValueBytes: 500}
	topic.Create(c)
	producer, groups := traffic.NewProducer(t, c, topic), traffic.StartGroups(t, c, topic)
	producer.Start(100 << 10)
	stop := startClients(t, clients)
	defer stop()
	var longestWait time.Duration
	for end := time.Now().Add(*duration); time.Now().Before(end); {
		start := time.Now()
		producer.AwaitAcked(producer.AckedBytes() + 1)
		longestWait = max(longestWait, time.Since(start))
	}
	stop()

	for _, n := range c.Nodes {
		peak, err := procstat.MemoryBytes(n.PID(), "VmHWM")
		if err != nil {
			t.Fatalf("node %d has exited: %v", n.ID, err)
		}
		t.Logf("node %d: peak resident memory %d MiB, of %d MiB in docs/operations/sizing.md", n.ID, peak/mib, limitMiB)
		if peak > limitMiB*mib {
			t.Errorf("node %d has exceeded the documented memory", n.ID)
		}
		if _, after, found := strings.Cut(n.Log(), "panic"); found {
			t.Errorf("node %d has logged a panic%.2000s", n.ID, after)
		}
	}
	producer.Stop()
	producer.Verify(topic.Cleanup)
	for _, g := range groups {
		g.AwaitConsumed(topic.Name)
	}
	t.Logf("both groups have consumed all %d KiB; the longest wait for an acknowledgement was %.1f s", producer.AckedBytes()>>10, longestWait.Seconds())
	c.AwaitInSync()
	c.StopAndCheck()
}

func documentedMemoryMiB(t *testing.T) int64 {
	page, err := os.ReadFile("../../../../docs/operations/sizing.md")
	match := regexp.MustCompile(`Give a node \*\*([\d,]+) MiB`).FindSubmatch(page)
	if match == nil {
		t.Fatalf("docs/operations/sizing.md does not give a node's memory (read error: %v)", err)
	}
	n, _ := strconv.ParseInt(strings.ReplaceAll(string(match[1]), ",", ""), 10, 64)
	return n
}

// client is a loop of rounds. A round returns its outcome, or an error that fails the test.
type client struct {
	name  string
	round func(context.Context) (outcome string, err error)
}

// The outcomes of a round.
const (
	completed = "completed"
	rejected  = "over a limit"
	retriable = "retriable"
)

// startClients runs clients until stop is called, which logs their outcomes. Each client goes on until it has
// completed a round, so none can be starved or have only invalid requests.
func startClients(t *testing.T, clients []client) (stop func()) {
	wanted, endRun := context.WithCancel(t.Context())
	ctx, abort := context.WithCancel(t.Context())
	var running sync.WaitGroup
	var mu sync.Mutex
	counts := map[string]int{}
	for _, c := range clients {
		running.Go(func() {
			for served := false; !served || wanted.Err() == nil; time.Sleep(time.Second) {
				outcome, err := c.round(ctx)
				if err = errors.Join(err, ctx.Err()); err != nil {
					t.Errorf("%s: %v", c.name, err)
					return
				}
				served = served || outcome == completed
				mu.Lock()
				counts[c.name+": "+outcome]++
				mu.Unlock()
			}
		})
	}
	return sync.OnceFunc(func() {
		defer abort()
		defer time.AfterFunc(testcluster.Timeout, abort).Stop()
		endRun()
		running.Wait()
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("%6d  %s", counts[name], name)
		}
	})
}

// scriptClients returns a well-behaved client and two rude ones for all routes of a node.
func scriptClients(t *testing.T, node int, addrs map[rudehttp.Port]string) []client {
	prepare := func(name string, host byte) *rudehttp.Client {
		c := rudehttp.New(addrs, rudehttp.Dialer(host), fmt.Sprint(name, node), "")
		testcluster.Await(t, func() error { return c.SetUp(t.Context()) })
		return c
	}
	polite, sweeping, flooding := prepare("polite", politeHost), prepare("sweep", sweepHost), prepare("flood", floodHost)
	testcluster.Await(t, func() error { return flooding.Behave(t.Context()) })
	end := sync.OnceValue(func() time.Time { return time.Now().Add(*duration) })
	return []client{
		{"all routes, well-behaved", func(ctx context.Context) (string, error) {
			err := polite.Behave(ctx)
			if errors.Is(err, rudehttp.ErrRetriable) {
				t.Log(err)
				return retriable, nil
			}
			return completed, err
		}},
		{"all routes, in crowds", func(ctx context.Context) (string, error) {
			ctx, cancel := context.WithDeadline(ctx, end())
			defer cancel()
			sweeping.Sweep(ctx, 200)
			return completed, nil
		}},
		{"all routes, stalling", func(ctx context.Context) (string, error) {
			hangUp := flooding.Flood(ctx)
			time.Sleep(15 * time.Second) // longer than the nodes tolerate
			hangUp()
			return completed, nil
		}},
	}
}
