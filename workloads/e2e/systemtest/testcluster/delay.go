package testcluster

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// PeerDelay is the latency of all links between nodes.
type PeerDelay struct{ oneWay atomic.Int64 }

// SetRoundTrip changes the latency of the bytes sent from now on.
func (d *PeerDelay) SetRoundTrip(rtt time.Duration) { d.oneWay.Store(int64(rtt / 2)) }

// DelayPeers puts a proxy in front of each node's peer listener. It must be called
// before Start.
func (c *Cluster) DelayPeers() *PeerDelay {
	var (
		delay   PeerDelay
		voters  []string
		running sync.WaitGroup
	)
	c.t.Cleanup(running.Wait)
	for _, n := range c.Nodes {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			c.t.Fatal(err)
		}
		c.t.Cleanup(func() { l.Close() })
		// The node listens on target, and the voter list gives the other nodes the proxy's address.
		target := FreeAddress(c.t)
		voters = append(voters, fmt.Sprintf("%d@%s", n.ID, l.Addr()))
		n.Settings = append(n.Settings, "pawl.peer.listen="+target)
		running.Go(func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				running.Go(func() { delay.proxy(c.t.Context(), conn, target) })
			}
		})
	}
	for _, n := range c.Nodes {
		// This overrides the voter list that New set.
		n.Settings = append(n.Settings, "controller.quorum.voters="+strings.Join(voters, ","))
	}
	return &delay
}

// proxy connects to target and forwards in both directions, until both have ended or ctx is done.
func (d *PeerDelay) proxy(ctx context.Context, in net.Conn, target string) {
	out, err := net.Dial("tcp", target)
	if err != nil {
		in.Close()
		return
	}
	stop := context.AfterFunc(ctx, func() {
		in.Close()
		out.Close()
	})
	defer stop()
	var reverse sync.WaitGroup
	reverse.Go(func() { d.copyDelayed(in, out) })
	d.copyDelayed(out, in)
	reverse.Wait()
}

// copyDelayed forwards src to dst until src ends, and closes dst. It reads ahead and writes each chunk when its
// delay has passed, so that the delays of successive chunks overlap.
func (d *PeerDelay) copyDelayed(dst, src net.Conn) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan chunk, 1024)
	go func() {
		defer close(inFlight)
		buf := make([]byte, 32<<10)
		for {
			n, err := src.Read(buf)
			if err != nil {
				return
			}
			delay := time.Duration(d.oneWay.Load())
			inFlight <- chunk{data: bytes.Clone(buf[:n]), due: time.Now().Add(delay)}
		}
	}()
	for c := range inFlight {
		time.Sleep(time.Until(c.due))
		if _, err := dst.Write(c.data); err != nil {
			// This stops the reader. The loop goes on, so that the reader cannot block on inFlight.
			src.Close()
		}
	}
	dst.Close()
}
