//go:build scale && linux

package connections

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance"
)

const ioTimeout = 2 * time.Minute

// conn is a bare Kafka connection. One goroutine drives all of them, which leaves the
// processors to the broker. Its methods fail the test on errors.
type conn struct {
	t       *testing.T
	socket  net.Conn
	pending kmsg.Request // the request in flight
}

func dial(t *testing.T, addr string) *conn {
	socket, err := net.DialTimeout("tcp", addr, ioTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	return &conn{t: t, socket: socket}
}

func (c *conn) send(req kmsg.Request) {
	c.pending = req
	c.socket.SetDeadline(time.Now().Add(ioTimeout))
	if _, err := c.socket.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, conformance.CorrelationID)); err != nil {
		c.t.Fatal(err)
	}
}

func (c *conn) receive() kmsg.Response {
	resp := c.pending.ResponseKind()
	if err := conformance.ReadResponse(c.socket, resp); err != nil {
		c.t.Fatalf("%s: %v", kmsg.NameForKey(resp.Key()), err)
	}
	return resp
}

func (c *conn) call(req kmsg.Request) kmsg.Response {
	c.send(req)
	return c.receive()
}
