//go:build outages && linux

package outages

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	roundTrips   = flag.String("round-trips", "*", "round-trip times between nodes: 2ms, 20ms, 70ms")
	loadDuration = flag.Duration("load", 2*time.Second, "length of each load at a distance, and of its warm-up")
)

// TestDistance prints the speed of one partition whose followers are far away. Its producers are near the leader.
func TestDistance(t *testing.T) {
	tb := newTable(t, "round trip", "system", "one at a time, ms", "50/s, ms", "1,000/s, ms", "MB/s", "TCP, MB/s")
	tb.exclusive()
	for _, roundTrip := range choose(t, *roundTrips, 2*time.Millisecond, 20*time.Millisecond, 70*time.Millisecond) {
		for _, s := range measuredSystems(t) {
			tb.comparedRow(roundTrip.String(), s, func(t *testing.T) { measureDistance(t, roundTrip, s) })
		}
	}
}

func measureDistance(t *testing.T, roundTrip time.Duration, s system) {
	cells := []string{roundTrip.String(), string(s)}
	startNetwork(t)
	delayNodes(t, roundTrip)
	tcp := tcpBytesPerSecond(t, 1, 2)
	b := startNodes(t, s, "")
	b.createTopic(inputTopic, b.victim)
	b.restoreLeaders()

	const smallBytes, largeBytes = 1000, 1_000_000
	bulk := float64(len(b.timeProduces(b.victim, 0, 16, largeBytes, 0))) * largeBytes / loadDuration.Seconds()
	frequent := b.timeProduces(b.victim, 0, 200, smallBytes, time.Millisecond)
	rare := b.timeProduces(b.victim, 0, 16, smallBytes, 20*time.Millisecond)
	for _, sorted := range [][]time.Duration{b.timeProduces(b.victim, 0, 1, smallBytes, 0), rare, frequent} {
		cells = append(cells, medianMillis(sorted))
	}
	report(append(cells, fmt.Sprintf("%.0f", bulk/1e6), fmt.Sprintf("%.0f", tcp/1e6))...)
}

func medianMillis(sorted []time.Duration) string {
	return fmt.Sprintf("%.1f", sorted[len(sorted)/2].Seconds()*1000)
}

// timeProduces returns the sorted latencies of the records that a partition on h acknowledges within one load. Each connection
// has one request in flight, since Kafka handles no more. A record is due after each interval or, if that is 0, whenever
// a connection is free.
func (b *testbed) timeProduces(h host, partition, connections, sizeBytes int, interval time.Duration) (latencies []time.Duration) {
	ctx, batch := b.t.Context(), encodeBatch("", sizeBytes)
	var leaders []*kgo.Broker
	var topicID [16]byte
	for range connections {
		client := b.newClient()
		defer client.Close()
		leader := client.SeedBrokers()[h-1]
		topicID, leaders = awaitLeadership(ctx, leader, h, partition), append(leaders, leader)
	}
	start := time.Now()
	from, until := start.Add(*loadDuration), start.Add(2**loadDuration)
	var mu sync.Mutex
	var producers sync.WaitGroup
	for i, leader := range leaders {
		producers.Go(func() {
			for n := i; time.Now().Before(until); n += connections {
				due := time.Now()
				if interval > 0 {
					due = start.Add(time.Duration(n) * interval)
					time.Sleep(time.Until(due))
				}
				if err := produceAt(ctx, leader, topicID, partition, batch); err != nil {
					b.t.Error(err)
					return
				}
				if now := time.Now(); now.After(from) && now.Before(until) {
					mu.Lock()
					latencies = append(latencies, now.Sub(due))
					mu.Unlock()
				}
			}
		})
	}
	producers.Wait()
	if len(latencies) == 0 {
		b.t.Fatal("no record was acknowledged")
	}
	slices.Sort(latencies)
	return latencies
}
