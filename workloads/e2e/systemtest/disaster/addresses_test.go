package disaster

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// listVoters makes --controllers name the current peer addresses of the nodes.
func listVoters(nodes []*testcluster.Node) {
	var voters []string
	for _, n := range nodes {
		voters = append(voters, fmt.Sprintf("%d@%s", n.ID, n.PeerAddr))
	}
	for _, n := range nodes {
		n.Settings = append(n.Settings, "controller.quorum.voters="+strings.Join(voters, ","))
	}
}

func countInLogs(nodes []*testcluster.Node, text string) (count int) {
	for _, n := range nodes {
		count += strings.Count(n.Log(), text)
	}
	return count
}

func TestNodesReturnAtEachOthersAddresses(t *testing.T) {
	t.Parallel()
	for name, from := range map[string][]int{"all rotate": {1, 2, 0}, "two swap": {0, 2, 1}} {
		t.Run(name, func(t *testing.T) {
			// A long election timeout keeps a busy machine from causing a second election.
			c := newCluster(t, 3, "controller.quorum.election.timeout.ms=2000")
			c.Start()
			c.CreateTopic("orders", 1)
			values := produceValues(t, c, "orders", "before", 100)
			var addrs, peerAddrs []string
			for _, n := range c.Nodes {
				n.Kill()
				addrs, peerAddrs = append(addrs, n.Addr), append(peerAddrs, n.PeerAddr)
			}
			for i, n := range c.Nodes {
				n.Addr, n.PeerAddr = addrs[from[i]], peerAddrs[from[i]]
			}
			listVoters(c.Nodes)

			c.Start()
			c.AwaitInSync()
			expectValues(t, c, "orders", append(values, produceValues(t, c, "orders", "after", 10)...))
			if elections := countInLogs(c.Nodes, "became the active controller"); elections != 1 {
				t.Errorf("%d elections, want 1", elections)
			}
		})
	}
}

// countConnections listens at the addresses until stop is called, which returns how many
// connections arrived.
func countConnections(t *testing.T, addrs []string) (stop func() int64) {
	var count atomic.Int64
	var listeners []net.Listener
	for _, addr := range addrs {
		l, err := net.Listen("tcp", addr)
		must(t, err)
		t.Cleanup(func() { l.Close() })
		listeners = append(listeners, l)
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				count.Add(1)
				conn.Close()
			}
		}()
	}
	return func() int64 {
		for _, l := range listeners {
			l.Close()
		}
		return count.Load()
	}
}

func TestCopyAtOtherAddresses(t *testing.T) {
	t.Parallel()
	original := newCluster(t, 3)
	original.Start()
	original.CreateTopic("orders", 1)
	original.Join(original.Nodes) // an observer, which the copy leaves out
	shared := produceValues(t, original, "orders", "shared", 100)
	addrs := original.Addrs()
	for _, n := range original.Nodes {
		n.Kill()
		addrs = append(addrs, n.PeerAddr)
	}
	duplicate := newCluster(t, 3)
	for i, n := range duplicate.Nodes {
		restoreDir(t, n, original.Nodes[i].Dir)
	}

	stopCounting := countConnections(t, addrs)
	duplicate.Start()
	inCopy := slices.Concat(shared, produceValues(t, duplicate, "orders", "copy", 10))
	for _, n := range duplicate.Nodes { // now they are registered at their own addresses
		n.Kill()
	}
	duplicate.Start()
	duplicate.AwaitInSync()
	if count := stopCounting(); count > 0 {
		t.Errorf("the copy or its clients connected to the original's addresses %d times", count)
	}

	original.Start()
	inOriginal := slices.Concat(shared, produceValues(t, original, "orders", "original", 20))
	duplicate.AwaitOutput("unregistered node 4", "cluster", "unregister", "4")
	awaitHealthy(t, original)
	awaitHealthy(t, duplicate)
	expectValues(t, original, "orders", inOriginal)
	expectValues(t, duplicate, "orders", inCopy)
	for _, n := range duplicate.Nodes {
		if countInLogs(original.Nodes, n.PeerAddr) > 0 {
			t.Errorf("the original has heard of %s", n.PeerAddr)
		}
	}
}
