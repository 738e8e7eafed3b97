package maelstrom

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/maelstrom/internal/checker"
	"github.com/pawlbroker/pawl/maelstrom/internal/mesh"
)

// fiveNodes is a cluster whose partitions the test chooses.
type fiveNodes struct {
	services [5]*service

	mu        sync.Mutex
	brokers   [5]*instance
	connected func(a, b int) bool
	relayed   int // number of messages sent to a relay
}

func fullyConnected(a, b int) bool { return true }

func startFiveNodes(t *testing.T) *fiveNodes {
	f := &fiveNodes{connected: fullyConnected}
	f.mu.Lock()
	defer f.mu.Unlock()
	names := []string{"n0", "n1", "n2", "n3", "n4"}
	for i, name := range names {
		c, err := newCluster(name, names)
		if err != nil {
			t.Fatal(err)
		}
		send := func(to string, m peerMessage) {
			if m.RelayTo != "" && m.What == mesh.Open && m.Kind != kindClient {
				t.Errorf("%s relays an inter-broker connection: %+v", name, m)
			}
			time.AfterFunc(time.Millisecond, func() { f.deliver(i, int(to[1]-'0'), m) })
		}
		b, err := startInstance(Config{Dir: t.TempDir()}, c, send, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { b.close() })
		f.brokers[i], f.services[i] = b, newService(b.requester, c, acksAll)
	}
	return f
}

func (f *fiveNodes) deliver(from, to int, m peerMessage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if m.RelayTo != "" {
		f.relayed++
	}
	if f.connected(from, to) {
		f.brokers[to].receive(fmt.Sprint("n", from), m)
	}
}

// setNetwork changes the network and lets the cluster adapt to it.
func (f *fiveNodes) setNetwork(connected func(a, b int) bool) {
	f.mu.Lock()
	f.connected = connected
	f.mu.Unlock()
	time.Sleep(10 * time.Second) // virtual
}

func (f *fiveNodes) relayedCount() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.relayed
}

// expectServed requires every kind of operation on a key to succeed on a node within a limit of virtual time.
func (f *fiveNodes) expectServed(t *testing.T, node int, key string, limit time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	s := f.services[node]
	offset, err := s.send(ctx, key, json.RawMessage("1"))
	if err != nil {
		t.Fatalf("n%d: send to %s: %v", node, key, err)
	}
	if msgs, err := s.poll(ctx, map[string]int64{key: 0}); err != nil || int64(len(msgs[key])) != offset+1 {
		t.Fatalf("n%d: poll of %s: %v, %v, want offsets 0 to %d", node, key, msgs, err, offset)
	}
	if err := s.commit(ctx, map[string]int64{key: offset}); err != nil {
		t.Fatalf("n%d: commit of %s: %v", node, key, err)
	}
	if listed, err := s.listCommitted(ctx, []string{key}); err != nil || len(listed) != 1 || listed[key] != offset {
		t.Fatalf("n%d: list of %s: %v, %v, want %d", node, key, listed, err, offset)
	}
}

func TestNodesThatReachMajorityServeEveryKey(t *testing.T) {
	for _, c := range []struct {
		name      string
		connected func(a, b int) bool
		serving   []int
	}{
		{"two nodes split off", func(a, b int) bool { return (a < 2) == (b < 2) }, []int{2, 3, 4}},
		{"ring", func(a, b int) bool { return (a+1)%5 == b || (b+1)%5 == a }, []int{0, 1, 2, 3, 4}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := startFiveNodes(t)
				f.setNetwork(fullyConnected)
				for node := range 5 {
					f.expectServed(t, node, fmt.Sprint("old", node), requestTimeout)
				}
				f.setNetwork(c.connected)
				for _, node := range c.serving {
					for key := range 5 {
						f.expectServed(t, node, fmt.Sprint("old", key), requestTimeout)
						f.expectServed(t, node, fmt.Sprint("new", node, "-", key), brokerTimeout/2) // no ISR has to shrink
					}
				}
				f.setNetwork(fullyConnected)
				before := f.relayedCount()
				for node := range 5 {
					f.expectServed(t, node, "old0", requestTimeout)
				}
				if n := f.relayedCount() - before; n > 0 {
					t.Errorf("%d messages were relayed after the partition had healed", n)
				}
			})
		})
	}
}

// Clients that wait for less time than a cluster takes to form succeed from their first operation.
func TestClusterServesOnceInitialized(t *testing.T) {
	c := faultyRun(5)
	c.TimeLimit, c.RPCTimeout, c.Latency, c.Settle = time.Second, dialDelay, time.Millisecond, 0
	result, _ := c.run(t)
	if !result.Valid() {
		t.Error("not valid")
	}
	for _, op := range result.History.Ops {
		if op.Kind != checker.Crash && op.Outcome != checker.OK {
			t.Errorf("%s at %v: %s", op.Kind, op.Invoked, op.Error)
		}
	}
}
