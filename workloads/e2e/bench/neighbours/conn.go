//go:build linux

package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance"
)

// conn sends requests at the versions that they name, without the retries and backoffs of a client library.
type conn struct {
	net.Conn
	in        *bufio.Reader
	formatter *kmsg.RequestFormatter
	stop      func() bool
}

// dial returns a connection that closes when ctx ends.
func dial(ctx context.Context, addr, clientID string) (*conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &conn{
		Conn: c, in: bufio.NewReader(c), formatter: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)),
		stop: context.AfterFunc(ctx, func() { c.Close() }),
	}, nil
}

func (c *conn) close() {
	c.stop()
	c.Close()
}

// pipeline sends the requests at once, and returns their responses.
func (c *conn) pipeline(requests ...kmsg.Request) (responses []kmsg.Response, err error) {
	var out []byte
	for _, req := range requests {
		out = append(out, c.formatter.AppendRequest(nil, req, conformance.CorrelationID)...)
	}
	if _, err := c.Write(out); err != nil {
		return nil, err
	}
	for _, req := range requests {
		resp := req.ResponseKind()
		if err := conformance.ReadResponse(c.in, resp); err != nil {
			return nil, fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
		}
		responses = append(responses, resp)
	}
	return responses, nil
}

// call sends one request, whose response has the type R.
func call[R kmsg.Response](c *conn, req kmsg.Request) (resp R, err error) {
	responses, err := c.pipeline(req)
	if err != nil {
		return resp, err
	}
	return responses[0].(R), nil
}

// callOnce is call on a connection of its own.
func callOnce[R kmsg.Response](ctx context.Context, addr string, req kmsg.Request) (resp R, err error) {
	c, err := dial(ctx, addr, neighbourID)
	if err != nil {
		return resp, err
	}
	defer c.close()
	return call[R](c, req)
}

// parallel runs f(0) to f(n-1) concurrently. The first error cancels the others, and is returned.
func parallel(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() {
			if err := f(ctx, i); err != nil {
				cancel(err)
			}
		})
	}
	running.Wait()
	return context.Cause(ctx)
}

// retry repeats try at an interval until it succeeds. If ctx ends first, it returns the last error from before that.
func retry(ctx context.Context, interval time.Duration, try func() error) (last error) {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if franz.Sleep(ctx, interval) != nil {
			return fmt.Errorf("timed out: %w", last)
		}
	}
}
