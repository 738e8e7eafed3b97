package tcp

// This file reads the header of the PROXY protocol, with which a load balancer passes on its client's address.
//
// Source: HAProxy's proxy-protocol.txt, versions 1 and 2.

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/pires/go-proxyproto"
)

func (l *listener) isProxy(remote net.Addr) bool {
	addr, ok := remote.(*net.TCPAddr)
	return ok && slices.ContainsFunc(l.Security.Proxies, func(p netip.Prefix) bool {
		return p.Contains(addr.AddrPort().Addr().Unmap().WithZone(""))
	})
}

// acceptProxied is accept for a proxy's connection. It runs beside the accept loop, and ctx ends with that.
func (s *Server) acceptProxied(ctx context.Context, c *conn) error {
	arrived := make(chan struct{})
	late := make(chan bool)
	go func() { late <- c.closeIfHeaderIsLate(ctx, arrived) }()
	_, peekErr := c.in.Peek(1)
	client, err := readProxyHeader(c.in, c.remote.(*net.TCPAddr))
	close(arrived)
	switch {
	case <-late:
		return errors.New("the PROXY protocol header did not arrive in time")
	case peekErr != nil: // a TCP health check, or a shutdown
		c.socket.Close()
		return nil
	case err != nil:
		return fmt.Errorf("an address in pawl.proxy.protocol.sources must send a valid PROXY protocol header: %w", err)
	}
	c.remote = client
	c.listener.accepting.Lock()
	defer c.listener.accepting.Unlock()
	return s.accept(c)
}

// closeIfHeaderIsLate applies the rules of a pending authentication: the listener's timeout, or evictAfter while new
// connections wait.
func (c *conn) closeIfHeaderIsLate(ctx context.Context, arrived <-chan struct{}) (late bool) {
	l := c.listener
	for timeout := time.After(l.Security.Timeout); !late && ctx.Err() == nil; {
		select {
		case <-arrived:
			return false
		case <-ctx.Done():
		case <-timeout:
			late = true
		case <-time.After(evictAfter):
			late = len(l.proxied) == cap(l.proxied)
		}
	}
	c.socket.Close()
	return late
}

// readProxyHeader returns the client's address, or the proxy's if the header names no client. It replaces a loopback
// address by 0.0.0.0, so that no rule for this host's own clients applies.
func readProxyHeader(in *bufio.Reader, proxy *net.TCPAddr) (*net.TCPAddr, error) {
	header, err := proxyproto.Read(in)
	if err != nil {
		return nil, err
	}
	client := proxy
	if source, _, isTCP := header.TCPAddrs(); isTCP && header.Command.IsProxy() {
		client = source
	}
	if client.IP.IsLoopback() {
		client = &net.TCPAddr{IP: net.IPv4zero, Port: client.Port}
	}
	return client, nil
}
