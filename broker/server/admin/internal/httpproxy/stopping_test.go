package httpproxy_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// stoppingConn ends instead of responding to a Metadata request, until the connections have used up closesLeft.
type stoppingConn struct {
	net.Conn
	closesLeft *atomic.Int32
	ended      atomic.Bool
}

func (c *stoppingConn) Write(p []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(p[4:])) == kmsg.Metadata && c.closesLeft.Add(-1) >= 0 {
		c.ended.Store(true)
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c *stoppingConn) Read(p []byte) (int, error) {
	if c.ended.Load() {
		return 0, io.EOF
	}
	return c.Conn.Read(p)
}

func TestCallersClientRetriesWhenANodeClosesANewConnection(t *testing.T) {
	c := newCluster(t, 1, nil)
	options := c.nodes[0].ClientOptionsFor("User:ANONYMOUS", "127.0.0.1")
	plain, err := kgo.NewClient(options...)
	check(t, err)
	defer plain.Close()
	dial := plain.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	var closesLeft atomic.Int32
	closesLeft.Store(2)
	client, err := kgo.NewClient(append(options, kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		return &stoppingConn{Conn: conn, closesLeft: &closesLeft}, err
	}))...)
	check(t, err)
	defer client.Close()
	_, err = kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client) // the failure of a refresh also fails the waiting records
	check(t, err)
	if closesLeft.Load() > 0 {
		t.Error("the connections were not closed")
	}
}
