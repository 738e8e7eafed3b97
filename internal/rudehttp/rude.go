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

// crowdSize is the number of connections that send the same request at once.
const crowdSize = 200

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

// sendMany pipelines requests, so that large responses exceed the sockets' buffers.
func sendMany(_ context.Context, conn *net.TCPConn, request []byte) {
	conn.SetReadBuffer(1)
	conn.Write(bytes.Repeat(request, 8))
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

// Sweep goes through the Script. For each step it opens a connection with each behavior and a crowd of 200, all of which
// hang up when the crowd gets its first response. It then completes the step, so that the next finds what it needs.
func (c *Client) Sweep(ctx context.Context) {
	for _, step := range Script {
		stepCtx, hangUp := context.WithCancel(ctx)
		var running, sent sync.WaitGroup
		request := c.misbehave(stepCtx, &running, step)
		sent.Add(crowdSize)
		for range crowdSize {
			running.Go(func() {
				markSent := sync.OnceFunc(sent.Done)
				c.connect(stepCtx, step.Port, func(conn *net.TCPConn) {
					conn.Write(request)
					markSent()
					conn.Read(make([]byte, 1))
				})
				markSent()
				sent.Wait()
				hangUp()
			})
		}
		running.Wait()
		hangUp()
		c.do(ctx, step) // fails if a rude request has deleted the object
	}
}

// Flood opens a connection with each behavior for all steps at once, and returns when ctx has ended. The requests
// refer to what an earlier call of Behave has created.
func (c *Client) Flood(ctx context.Context) {
	var running sync.WaitGroup
	for _, i := range rand.Perm(len(Script)) {
		c.misbehave(ctx, &running, Script[i])
	}
	running.Wait()
	<-ctx.Done()
}

// misbehave starts each behavior, and returns the encoded request.
func (c *Client) misbehave(ctx context.Context, running *sync.WaitGroup, step Step) []byte {
	c.variables["MILLIS"] = "1"
	var request bytes.Buffer
	c.request(step).Write(&request) // a Buffer does not fail
	for _, b := range behaviors {
		running.Go(func() { c.connect(ctx, step.Port, func(conn *net.TCPConn) { b(ctx, conn, request.Bytes()) }) })
	}
	return request.Bytes()
}

// connect calls use with a new connection, unless the node is down.
func (c *Client) connect(ctx context.Context, port Port, use func(*net.TCPConn)) {
	conn, err := c.dialer.DialContext(ctx, "tcp", c.addrs[port])
	if err != nil {
		return
	}
	defer conn.Close()
	socket := conn.(*net.TCPConn)
	socket.SetLinger(0) // leaves no port in TIME_WAIT
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	use(socket)
}
