package rudehttp

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// behavior misuses a connection, which is reset when it returns or ctx ends. It ignores errors, since the server may
// close the connection at any time.
type behavior func(ctx context.Context, conn *net.TCPConn, request []byte)

var behaviors = map[string]behavior{
	"hang up at once":         func(context.Context, *net.TCPConn, []byte) {},
	"hang up in the header":   sendHalfHeader,
	"hang up in the body":     sendHalfBody,
	"hang up after sending":   send,
	"hang up in the response": awaitResponse,
	"hang up during the work": hangUpSoon,
	"stall in the header":     thenStall(sendHalfHeader),
	"stall in the body":       thenStall(sendHalfBody),
	"never read":              thenStall(sendMany),
	"close the sending half": func(_ context.Context, conn *net.TCPConn, request []byte) {
		conn.Write(request)
		conn.CloseWrite()
		io.Copy(io.Discard, conn)
	},
}

var headerEnd = []byte("\r\n\r\n")

func send(_ context.Context, conn *net.TCPConn, request []byte) { conn.Write(request) }

func sendHalfHeader(_ context.Context, conn *net.TCPConn, request []byte) {
	conn.Write(request[:bytes.Index(request, headerEnd)/2])
}

// sendHalfBody announces a body if the request has none.
func sendHalfBody(_ context.Context, conn *net.TCPConn, request []byte) {
	header, body, _ := bytes.Cut(request, headerEnd)
	if len(body) == 0 {
		io.WriteString(conn, string(header)+"\r\nContent-Length: 2\r\n\r\n{")
	} else {
		conn.Write(request[:len(request)-len(body)/2])
	}
}

// sendMany pipelines requests, enough for the responses with the large record to exceed the sockets' buffers.
func sendMany(_ context.Context, conn *net.TCPConn, request []byte) {
	conn.SetReadBuffer(1)
	count := 2
	if bytes.Contains(request, []byte("-large/")) {
		count = 8
	}
	conn.Write(bytes.Repeat(request, count))
}

// hangUpSoon waits between 20 µs and 20 ms.
func hangUpSoon(_ context.Context, conn *net.TCPConn, request []byte) {
	conn.Write(request)
	time.Sleep(20 * time.Microsecond << rand.N(11))
}

func awaitResponse(_ context.Context, conn *net.TCPConn, request []byte) {
	conn.Write(request)
	conn.Read(make([]byte, 1))
}

func thenStall(first behavior) behavior {
	return func(ctx context.Context, conn *net.TCPConn, request []byte) {
		first(ctx, conn, request)
		<-ctx.Done()
	}
}

// Sweep goes through the Script. For each step it opens a connection with each behavior, and crowdSize more that wait
// for a response. All hang up at the first one. It then completes the step, so that the next finds what it needs.
func (c *Client) Sweep(ctx context.Context, crowdSize int) {
	for _, step := range Script {
		open := c.newConnections(ctx)
		request := open.misbehave(step)
		finished := make(chan struct{}, crowdSize)
		for range crowdSize {
			open.start(step.Port, awaitResponse, request, func() { finished <- struct{}{} })
		}
		open.dialing.Wait()
		<-finished
		open.hangUp()
		c.do(ctx, step) // fails if a rude request has deleted the object
	}
}

// Flood opens a connection with each behavior for all steps at once, and returns when the node has accepted them. Those
// that stall stay open until hangUp is called. The requests refer to what an earlier Sweep or Behave has created.
func (c *Client) Flood(ctx context.Context) (hangUp func()) {
	open := c.newConnections(ctx)
	for _, i := range rand.Perm(len(Script)) {
		open.misbehave(Script[i])
	}
	open.dialing.Wait()
	for port := range c.addrs {
		c.do(ctx, Step{port, "GET /missing"}) // a listener accepts in order
	}
	return open.hangUp
}

// connections are rude connections that hang up together.
type connections struct {
	client           *Client
	ctx              context.Context
	cancel           context.CancelFunc
	dialing, running sync.WaitGroup
}

func (c *Client) newConnections(ctx context.Context) *connections {
	ctx, cancel := context.WithCancel(ctx)
	return &connections{client: c, ctx: ctx, cancel: cancel}
}

func (c *connections) hangUp() {
	c.cancel()
	c.running.Wait()
}

// misbehave starts each behavior, and returns the encoded request.
func (c *connections) misbehave(step Step) []byte {
	c.client.variables["MILLIS"] = "1"
	var request bytes.Buffer
	c.client.request(step).Write(&request) // a Buffer does not fail
	for _, b := range behaviors {
		c.start(step.Port, b, request.Bytes(), func() {})
	}
	return request.Bytes()
}

// start runs a behavior on a new connection, unless the node is down, and then calls done.
func (c *connections) start(port Port, b behavior, request []byte, done func()) {
	c.dialing.Add(1)
	c.running.Go(func() {
		defer done()
		conn, err := c.client.dialer.DialContext(c.ctx, "tcp", c.client.addrs[port])
		c.dialing.Done()
		if err != nil {
			return
		}
		defer conn.Close()
		socket := conn.(*net.TCPConn)
		socket.SetLinger(0) // leaves no port in TIME_WAIT
		stop := context.AfterFunc(c.ctx, func() { conn.Close() })
		defer stop()
		b(c.ctx, socket, request)
	})
}
