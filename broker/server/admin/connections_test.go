package admin

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/broker/server/internal/handshakes"
)

func TestConnectionLimitEvictsTheBusiestClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &connectionLimit{limit: 7}
		// open returns the context of a connection's requests, which ends when it is closed.
		open := func(host, principal string, state http.ConnState) context.Context {
			socket, _ := net.Pipe()
			c := &connection{Conn: handshakes.NewQueue().Wrap(socket), listener: l, client: clientID{host: host}}
			ctx := connectionContext(t.Context(), c)
			l.onStateChange(c, http.StateNew)
			setConnectionPrincipal(new(http.Request).WithContext(ctx), principal)
			l.onStateChange(c, state)
			return ctx
		}
		open("scraper", "", http.StateClosed)
		stalled, unused := open("busy", "", http.StateActive), open("browser", "", http.StateIdle)
		evicted := l.open[0]
		time.Sleep(unusedAfter)
		kept := []context.Context{open("scraper", "", http.StateActive), open("producer", "", http.StateIdle), open("busy", "alice", http.StateIdle)}
		idle := open("busy", "", http.StateIdle)
		open("busy", "", http.StateActive)
		for i, next := range []context.Context{unused, idle, stalled} {
			early := next.Err() != nil
			if open("busy", "", http.StateActive); early || next.Err() == nil {
				t.Errorf("connection %d was not closed in its turn", i)
			}
		}
		kept = append(kept, open("probe", "", http.StateActive))
		for range 100 {
			open("busy", "", http.StateActive)
		}
		l.onStateChange(evicted, http.StateIdle)
		for i, ctx := range kept {
			if ctx.Err() != nil {
				t.Errorf("connection %d of another client was closed", i)
			}
		}
		if len(l.open) != l.limit || l.busy() != l.limit-2 {
			t.Errorf("%d connections are open, and %d busy", len(l.open), l.busy())
		}
	})
}

func TestOnlyStalledReadersAreDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client := net.Pipe()
		c := &connection{Conn: handshakes.NewQueue().Wrap(server)}
		ctx := connectionContext(t.Context(), c)
		go func() {
			for range 3 {
				time.Sleep(stallTimeout - time.Second)
				io.CopyN(io.Discard, client, writeChunkBytes)
			}
		}()
		if n, err := c.Write(make([]byte, 4*writeChunkBytes)); n != 3*writeChunkBytes || err == nil {
			t.Errorf("wrote %d bytes, with error %v", n, err)
		}
		<-ctx.Done()
	})
}
