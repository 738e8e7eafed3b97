package peer

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/wire"
)

func TestPeerRestartEndsAHangingDial(t *testing.T) {
	cfg := quick()
	cfg.DialTimeout = time.Hour
	c := call(t, cfg)
	dials := make(chan struct{}, 2*wire.LinkCount)
	c.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		dials <- struct{}{}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	awaitDials := func() {
		t.Helper()
		for range wire.EagerLinkCount {
			select {
			case <-dials:
			case <-time.After(time.Minute):
				t.Fatal("a link does not dial")
			}
		}
	}
	c.SetPeers([]wire.Peer{{ID: 2, Host: "127.0.0.1", Port: 1}})
	awaitDials()
	restarted := node2
	restarted.Incarnation[0]++
	c.PeerConnected(&restarted)
	awaitDials()
}
