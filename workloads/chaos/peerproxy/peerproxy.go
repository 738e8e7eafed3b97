// Package peerproxy partitions a local cluster. Each node advertises a proxy in place of
// its peer listener. The proxy learns the source of a connection from its handshake, so
// peers must use PLAINTEXT.
package peerproxy

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	// maxHelloBytes bounds the handshake, the PeerHello request with which a node opens a connection.
	maxHelloBytes = 64 << 10
	acceptBackoff = 50 * time.Millisecond
)

// Network is the proxies of one cluster. It is safe for concurrent use.
type Network struct {
	ctx     context.Context
	cancel  context.CancelFunc
	workers sync.WaitGroup

	mu           sync.Mutex
	side         []int              // the nodes on one side of the partition
	partitionCtx context.Context    // ends when side changes
	endPartition context.CancelFunc // cancels partitionCtx
}

// New returns a network without proxies.
func New() *Network {
	n := &Network{}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.partitionCtx, n.endPartition = context.WithCancel(n.ctx)
	return n
}

// Close closes all proxies and their connections.
func (n *Network) Close() {
	n.cancel()
	n.workers.Wait()
}

// Partition separates the given nodes from the others, replacing any earlier partition.
// As with dropped packets, established connections stall and new ones time out.
func (n *Network) Partition(side ...int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.endPartition()
	n.side = slices.Clone(side)
	n.partitionCtx, n.endPartition = context.WithCancel(n.ctx)
}

// Heal ends the partition.
func (n *Network) Heal() { n.Partition() }

// link is the direction of a connection. A negative source is not a node.
type link struct{ from, to int }

// blocked reports whether l crosses the partition. The result holds until the context ends.
func (n *Network) blocked(l link) (context.Context, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	crosses := slices.Contains(n.side, l.from) != slices.Contains(n.side, l.to)
	return n.partitionCtx, l.from >= 0 && crosses
}

// Proxy forwards connections from listen to target, the peer listener of node.
func (n *Network) Proxy(node int, listen, target string) error {
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	context.AfterFunc(n.ctx, func() { listener.Close() })
	n.workers.Go(func() {
		for {
			conn, err := listener.Accept()
			switch {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil:
				time.Sleep(acceptBackoff)
			default:
				n.workers.Go(func() { n.serve(conn, node, target) })
			}
		}
	})
	return nil
}

// serve proxies one accepted connection to target, the peer listener of node.
func (n *Network) serve(source net.Conn, node int, target string) {
	defer source.Close()
	stopSource := context.AfterFunc(n.ctx, func() { source.Close() })
	defer stopSource()
	// Keep the bytes that readSource consumes, so that they can be forwarded too.
	var hello bytes.Buffer
	l := link{from: readSource(io.TeeReader(source, &hello)), to: node}
	// A connection that is opened across the partition never reaches the target. Its data is discarded until
	// the source gives up or the partition changes.
	if partition, blocked := n.blocked(l); blocked {
		stop := context.AfterFunc(partition, func() { source.Close() })
		defer stop()
		io.Copy(io.Discard, source)
		return
	}
	destination, err := new(net.Dialer).DialContext(n.ctx, "tcp", target)
	if err != nil {
		return
	}
	stopDestination := context.AfterFunc(n.ctx, func() { destination.Close() })
	defer stopDestination()
	n.workers.Go(func() { n.forward(source, destination, l) })
	n.forward(destination, io.MultiReader(&hello, source), l)
}

// forward copies src to dst and then closes dst. A partition delays both.
func (n *Network) forward(dst net.Conn, src io.Reader, l link) {
	defer dst.Close()
	buffer := make([]byte, 32<<10)
	for {
		size, readErr := src.Read(buffer)
		n.awaitUnblocked(l)
		if _, err := dst.Write(buffer[:size]); err != nil || readErr != nil {
			return
		}
	}
}

// awaitUnblocked waits until no partition blocks l, or the network is closed.
func (n *Network) awaitUnblocked(l link) {
	for {
		partition, blocked := n.blocked(l)
		if !blocked || n.ctx.Err() != nil {
			return
		}
		<-partition.Done()
	}
}

// readSource returns the node id in a connection's handshake, or -1 if there is none.
func readSource(conn io.Reader) int {
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil || size > maxHelloBytes {
		return -1
	}
	frame := kbin.Reader{Src: make([]byte, size)}
	if _, err := io.ReadFull(conn, frame.Src); err != nil {
		return -1
	}
	key := frame.Int16()
	frame.Int16()          // version
	frame.Int32()          // correlation id
	frame.NullableString() // client id
	var hello wire.PeerHello
	if key != hello.Key() || hello.ReadFrom(frame.Src) != nil {
		return -1
	}
	return int(hello.Node)
}
