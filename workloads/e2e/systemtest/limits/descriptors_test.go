package limits

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

// TestConnectionsAndSegmentsShareDescriptors fills the descriptor cache and all
// connection slots at the same time.
func TestConnectionsAndSegmentsShareDescriptors(t *testing.T) {
	t.Parallel()
	binary := testcluster.Build(t, ".")
	for _, limit := range []int{80, 256} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			c := testcluster.New(t, binary, 1)
			node := c.Nodes[0]
			node.MaxOpenFiles = limit
			c.Start()
			topic := traffic.Topic{Name: "wide", Partitions: limit, ValueBytes: 100}
			topic.Create(c)
			passBytes := int64(limit) * 1000 // enough to reach every partition
			p := traffic.NewProducer(t, c, topic)
			p.Start(5 * passBytes)
			p.AwaitAcked(passBytes)

			conns := occupyConnections(t, node.Addr, limit)
			p.AwaitAcked(p.AckedBytes() + passBytes)
			p.Stop()
			for _, conn := range conns {
				conn.Close()
			}
			p.Verify(topic.Cleanup)
			if strings.Contains(node.Log(), "too many open files") {
				t.Error("the node ran out of descriptors")
			}
		})
	}
}

// occupyConnections opens n idle connections and expects the node to close the last.
func occupyConnections(t *testing.T, addr string, n int) (conns []net.Conn) {
	for range n {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conns = append(conns, conn)
	}
	last := conns[n-1]
	last.SetReadDeadline(time.Now().Add(testcluster.Timeout))
	if _, err := last.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Fatalf("connection %d was not rejected: %v", n, err)
	}
	return conns
}
