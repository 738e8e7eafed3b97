//go:build outages && linux

package outages

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

var neighbourNames = flag.String("neighbours", "*", "loads beside a quiet partition on a narrow link: half, bulk, catch-up, retention, tcp-flow")

// A neighbour is the load of the partition that shares a link with the quiet one.
type neighbour struct {
	name                    string
	connections, batchBytes int
	interval                time.Duration // see timeProduces
	backlogBatches          int           // written while the follower is down
	hasTCPFlow              bool          // another program starts to send to the follower's host after the warm-up
	settings                []string
}

func (n neighbour) String() string { return n.name }

var neighbours = []neighbour{
	{name: "half", connections: 16, batchBytes: 100_000, interval: 16 * time.Millisecond},
	{name: "bulk", connections: 16, batchBytes: 1_000_000},
	{name: "catch-up", connections: 16, batchBytes: 1_000_000, interval: 140 * time.Millisecond, backlogBatches: 80},
	{name: "retention", connections: 16, batchBytes: 1_000_000, settings: []string{
		"log.segment.bytes=1048576", "log.retention.bytes=4194304", "log.retention.check.interval.ms=1000",
	}},
	{name: "tcp-flow", connections: 64, batchBytes: 100_000, interval: 16 * time.Millisecond, hasTCPFlow: true},
}

const quietPartition, busyPartition = 0, 1

// TestSharedLink prints the speed of two partitions of one leader, whose link to a follower carries 100 Mbit/s,
// or twice that if it has another TCP flow.
func TestSharedLink(t *testing.T) {
	tb := newTable(t, "neighbour", "system", "quiet median, ms", "quiet maximum, ms", "committed, MB/s", "link, MB/s")
	tb.exclusive()
	for _, n := range choose(t, *neighbourNames, neighbours...) {
		for _, s := range measuredSystems(t) {
			tb.comparedRow(n.name, s, func(t *testing.T) { measureSharedLink(t, n, s) })
		}
	}
}

func measureSharedLink(t *testing.T, n neighbour, s system) {
	startNetwork(t)
	rate, queueBytes := "100mbit", "4m"
	if n.hasTCPFlow {
		rate, queueBytes = "200mbit", "2500k"                        // 100 ms
		for _, h := range append([]host{clientHost}, nodeHosts...) { // Linux's default, which fills the queue
			run(t, h.command("ip", "route", "change", host(0).ip()+"/24", "dev", "eth0", "congctl", "cubic").Args...)
		}
	}
	b := startNodes(t, s, "", n.settings...)
	leader, follower := b.controller, b.victim
	b.createTopic(inputTopic, leader)
	b.restoreLeaders()
	run(t, "tc", "qdisc", "add", "dev", follower.String(), "root", "tbf", "rate", rate, "burst", "128k", "limit", queueBytes)
	if n.backlogBatches > 0 {
		b.restartWithBacklog(leader, follower, n)
	}

	var quiet, busy []time.Duration
	var loads sync.WaitGroup
	loads.Go(func() { quiet = b.timeProduces(leader, quietPartition, 32, 1000, 37*time.Millisecond) })
	loads.Go(func() { busy = b.timeProduces(leader, busyPartition, n.connections, n.batchBytes, n.interval) })
	time.Sleep(*loadDuration) // their warm-up
	if n.hasTCPFlow {
		loads.Go(func() { tcpBytesPerSecond(t, clientHost, follower) })
	}
	start, before := time.Now(), bytesSentTo(t, follower)
	time.Sleep(*loadDuration)
	link := float64(bytesSentTo(t, follower)-before) / time.Since(start).Seconds()
	if loads.Wait(); t.Failed() {
		return
	}
	committed := float64(len(busy)*n.batchBytes) / loadDuration.Seconds()
	c := costs{}
	c.add("quiet median, ms", quiet[len(quiet)/2].Seconds()*1000, 100) // one large batch, or the queue of the TCP flow
	c.add("ms per committed MB", 1e9/committed, 0)
	c.report(t)
	report(n.name, string(s), medianMillis(quiet), fmt.Sprint(slices.Max(quiet).Milliseconds()),
		fmt.Sprintf("%.1f", committed/1e6), fmt.Sprintf("%.1f", link/1e6))
}

// restartWithBacklog returns once commits of the quiet partition wait for the follower again.
func (b *testbed) restartWithBacklog(leader, follower host, n neighbour) {
	b.node(follower).Kill()
	node, batch := b.client.SeedBrokers()[leader-1], encodeBatch("", n.batchBytes)
	topicID := awaitLeadership(b.t.Context(), node, leader, busyPartition)
	for range n.backlogBatches {
		must(b.t, produceAt(b.t.Context(), node, topicID, busyPartition, batch))
	}
	must(b.t, b.node(follower).Start())
	b.await(func(ctx context.Context) error {
		topics, err := kadm.NewClient(b.client).ListTopics(ctx, inputTopic)
		if isr := topics[inputTopic].Partitions[quietPartition].ISR; !slices.Contains(isr, int32(follower)) {
			return fmt.Errorf("the ISR is %v: %v", isr, err)
		}
		return nil
	})
}

func bytesSentTo(t *testing.T, h host) int64 {
	var queues []struct{ Bytes int64 }
	must(t, json.Unmarshal([]byte(run(t, "tc", "-json", "-statistics", "qdisc", "show", "dev", h.String())), &queues))
	return queues[0].Bytes
}
