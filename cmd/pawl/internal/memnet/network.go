// Package memnet is a network in memory, for use inside and outside testing/synctest. It has no latency, and
// writes never block. Every wait is on a sync.Cond, which synctest counts as durably blocked.
package memnet

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
)

// Network connects hosts. They share one loopback IP address, and differ in their ports.
type Network struct {
	// mu guards the network and all its hosts, listeners and connections.
	mu        sync.Mutex
	listeners map[netip.AddrPort]*listener
	conns     map[*conn]struct{} // the ends that are open
	lastPort  uint16             // the ephemeral port that the latest dial was given
}

// New returns a network without hosts.
func New() *Network {
	return &Network{listeners: map[netip.AddrPort]*listener{}, conns: map[*conn]struct{}{}}
}

// Host owns listeners and connections, and is the unit that faults apply to.
type Host struct {
	network *Network
	side    int // 1 or -1 for the two sides of a partition; 0 reaches both
	closed  bool
}

// NewHost adds a host to the network.
func (n *Network) NewHost() *Host { return &Host{network: n} }

// Partition holds back the traffic between the hosts of a and those of b. Every call must divide the same set of hosts,
// because an omitted host stays on its earlier side. If a or b is empty, all traffic continues, which ends an earlier
// partition.
func (n *Network) Partition(a, b []*Host) {
	n.change(func() {
		for _, h := range a {
			h.side = 1
		}
		for _, h := range b {
			h.side = -1
		}
	})
}

// Close closes the host's connections and makes its later dials fail.
func (h *Host) Close() {
	h.network.change(func() {
		h.closed = true
		for c := range h.network.conns {
			if c.host == h {
				c.closeLocked()
			}
		}
	})
}

// change calls apply under the lock, and wakes the readers that it may have unblocked.
func (n *Network) change(apply func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	apply()
	for c := range n.conns {
		c.readable.Broadcast()
	}
}

func (h *Host) reaches(other *Host) bool {
	return h.side*other.side >= 0
}

// Refused returns the error of a dial to an address at which nothing listens.
func Refused(addr string) error {
	err := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	if parsed, parseErr := netip.ParseAddrPort(addr); parseErr == nil {
		err.Addr = net.TCPAddrFromAddrPort(parsed)
	}
	return err
}

// Dial connects to a listener. It never waits: across a partition it succeeds, and the data is held back.
func (h *Host) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	remote, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[remote]
	if l == nil || h.closed {
		return nil, Refused(addr)
	}
	const firstEphemeralPort = 32768
	n.lastPort = max(n.lastPort+1, firstEphemeralPort)
	local := net.TCPAddrFromAddrPort(netip.AddrPortFrom(remote.Addr(), n.lastPort))
	client, server := n.connect(h, local, l.host, l.Addr())
	l.backlog = append(l.backlog, server)
	l.acceptable.Signal()
	return client, nil
}

// Pipe returns the two ends of a connection within the host. The first has the given addresses.
func (h *Host) Pipe(local, remote net.Addr) (net.Conn, net.Conn) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	return h.network.connect(h, local, h, remote)
}

// Listen listens at an IP address and port.
func (h *Host) Listen(addr string) (net.Listener, error) {
	parsed, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[parsed] != nil {
		return nil, syscall.EADDRINUSE
	}
	l := &listener{host: h, addr: parsed}
	l.acceptable.L = &n.mu
	n.listeners[parsed] = l
	return l, nil
}

type listener struct {
	host       *Host
	addr       netip.AddrPort
	backlog    []*conn
	acceptable sync.Cond
	closed     bool
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *listener) Accept() (net.Conn, error) {
	l.host.network.mu.Lock()
	defer l.host.network.mu.Unlock()
	for len(l.backlog) == 0 && !l.closed {
		l.acceptable.Wait()
	}
	if l.closed {
		return nil, net.ErrClosed
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.host.network.mu.Lock()
	defer l.host.network.mu.Unlock()
	if l.closed {
		return net.ErrClosed
	}
	l.closed = true
	delete(l.host.network.listeners, l.addr)
	for _, c := range l.backlog {
		c.closeLocked()
	}
	l.acceptable.Broadcast()
	return nil
}
