package peer

import (
	"context"
	"fmt"
	"net"
	"syscall"
	"time"
)

// UnresponsiveTimeout is the time after which a peer connection to an unresponsive machine is closed.
// It bounds both the keepalive probes of an idle connection and the retransmissions of a
// busy one. The system defaults are minutes, which would delay reconnecting after the
// network recovers.
const UnresponsiveTimeout = 5 * time.Second

const keepAliveProbes = 4

var keepAlive = net.KeepAliveConfig{
	Enable:   true,
	Idle:     UnresponsiveTimeout / (keepAliveProbes + 1),
	Interval: UnresponsiveTimeout / (keepAliveProbes + 1),
	Count:    keepAliveProbes,
}

// Listen listens for other nodes.
func Listen(addr string) (*net.TCPListener, error) {
	cfg := net.ListenConfig{KeepAliveConfig: keepAlive, Control: func(network, addr string, c syscall.RawConn) error {
		return setUserTimeout(context.Background(), network, addr, c) // accepted connections inherit the options
	}}
	l, err := cfg.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("listen for peers on %s: %w", addr, err)
	}
	return l.(*net.TCPListener), nil
}
