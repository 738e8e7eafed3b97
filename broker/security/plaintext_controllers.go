package security

import (
	"context"
	"net"
	"slices"
)

// MayHavePlaintextControllers reports whether only the inter-broker listener is secure, and
// the controller listener is declared PLAINTEXT. Kafka's dedicated controllers then have no
// credentials.
func (p *Peer) MayHavePlaintextControllers() bool { return p.plaintextControllerListener }

// UsePlaintextWith exempts the controllers at these host:port addresses from the peer
// listener's security: connections to them, and from their hosts, are plaintext. It must be
// called before the peer is used.
func (p *Peer) UsePlaintextWith(controllers []string) {
	p.plaintextAddrs = controllers
	p.Listener.PlaintextFrom = func(ip string) bool {
		ctx, cancel := context.WithTimeout(context.Background(), p.Listener.Timeout)
		defer cancel()
		return slices.ContainsFunc(controllers, func(addr string) bool {
			host, _, _ := net.SplitHostPort(addr)
			ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // a host that is down may have no address
			return slices.ContainsFunc(ips, net.ParseIP(ip).Equal)
		})
	}
}

func (p *Peer) isPlaintextController(conn net.Conn, host string) bool {
	if len(p.plaintextAddrs) == 0 {
		return false
	}
	_, port, _ := net.SplitHostPort(conn.RemoteAddr().String())
	return slices.Contains(p.plaintextAddrs, net.JoinHostPort(host, port))
}
