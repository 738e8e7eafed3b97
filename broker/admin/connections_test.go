package admin

import (
	"net"
	"net/http"
	"testing"
)

type fakeConn struct {
	net.Conn
	host   byte
	closed bool
}

func (c *fakeConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, c.host)} }

func (c *fakeConn) Close() error {
	c.closed = true
	return nil
}

func TestConnectionLimitAdmitsNewConnections(t *testing.T) {
	l := connectionLimit{limit: 4}
	open := func(host byte, state http.ConnState) *fakeConn {
		c := &fakeConn{host: host}
		l.onStateChange(c, http.StateNew)
		l.onStateChange(c, state)
		return c
	}
	open(1, http.StateClosed)
	scrape, stalled := open(1, http.StateActive), open(2, http.StateActive)
	open(2, http.StateActive)
	idle := open(3, http.StateIdle)
	probe := open(4, http.StateActive)
	if !idle.closed || stalled.closed {
		t.Error("the idle connection was not the first to be closed")
	}
	for range 100 {
		open(2, http.StateActive)
	}
	l.onStateChange(stalled, http.StateIdle)
	if scrape.closed || probe.closed || !stalled.closed || len(l.open) != l.limit {
		t.Errorf("%d open; closed: scrape %t, probe %t, stalled %t", len(l.open), scrape.closed, probe.closed, stalled.closed)
	}
}
