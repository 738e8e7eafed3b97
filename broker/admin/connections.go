package admin

import (
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
)

// connectionLimit bounds a server's connections. At the limit it closes an old one rather
// than the new one, so that idle or stalled clients cannot fail a liveness probe.
type connectionLimit struct {
	limit int

	mu   sync.Mutex
	open []connection // by the time of their last change of state
}

type connection struct {
	net.Conn
	host string
	idle bool
}

// onStateChange is the server's ConnState hook. It removes the connection from open and, unless the connection
// has ended, appends it again with its new state. Only a new connection can therefore find the list full.
func (l *connectionLimit) onStateChange(conn net.Conn, state http.ConnState) {
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn() // its Close does not write, so it cannot block
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.open, func(c connection) bool { return c.Conn == conn }); i >= 0 {
		l.open = slices.Delete(l.open, i, i+1)
	} else if state != http.StateNew {
		return // closed earlier to make room
	}
	if state == http.StateClosed || state == http.StateHijacked {
		return
	}
	if len(l.open) == l.limit {
		i := l.connectionToEvict()
		l.open[i].Close()
		l.open = slices.Delete(l.open, i, i+1)
	}
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
	l.open = append(l.open, connection{Conn: conn, host: host, idle: state == http.StateIdle})
}

// connectionToEvict selects the oldest idle connection, or else the oldest of the host that has the most.
func (l *connectionLimit) connectionToEvict() int {
	countByHost := map[string]int{}
	maxCount := 0
	for i, c := range l.open {
		if c.idle {
			return i
		}
		countByHost[c.host]++
		maxCount = max(maxCount, countByHost[c.host])
	}
	return slices.IndexFunc(l.open, func(c connection) bool { return countByHost[c.host] == maxCount })
}
