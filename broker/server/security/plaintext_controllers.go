package security

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// This file supports a Kafka configuration with mixed listeners: a secure inter-broker listener and a
// PLAINTEXT controller listener. In pawl, the peer listener of a broker is then secure, and that of a
// dedicated controller is plaintext. A broker must therefore exempt dedicated controllers from TLS and SASL,
// but not controllers that are brokers too.
//
// The broker's configuration does not say which kind of controller it has. It cannot ask them, because an
// unauthenticated response could be forged. The operator states it with pawl.peer.plaintext.controllers.

const (
	plaintextControllersKey = "pawl.peer.plaintext.controllers"
	plaintextSourcesKey     = "pawl.peer.plaintext.sources"

	plaintextRisk = "any process at a controller's address, and anyone who can reach a controller or change its traffic, has full access to the cluster"
)

// configurePlaintextControllers validates and applies pawl.peer.plaintext.controllers. mixed is whether the
// configuration has mixed listeners.
func (p *Peer) configurePlaintextControllers(s settings, mixed bool, o Options) error {
	choice := strings.ToLower(strings.TrimSpace(s.props[plaintextControllersKey]))
	// The setting applies only to a node that is just a broker and has mixed listeners. There it is required,
	// unless pawl.peer.security.mode is set.
	mayHavePlaintextControllers := mixed && o.BrokerOnly && len(o.Controllers) > 0
	switch {
	case choice == "true" && !mayHavePlaintextControllers:
		if p.Listener.Protocol == Plaintext && !o.BrokerOnly {
			return nil // a dedicated controller that shares its brokers' settings
		}
		return s.errorf(plaintextControllersKey,
			"needs process.roles=broker, a secure inter-broker listener, and a controller listener that is mapped to PLAINTEXT")
	case choice == "" && mayHavePlaintextControllers && s.props["pawl.peer.security.mode"] == "":
		return s.errorf(plaintextControllersKey, "required, because the inter-broker listener is secure and the controller listener is PLAINTEXT. "+
			"Set it to false if the controllers are brokers too. Set it to true for dedicated plaintext controllers, at this risk: %s", plaintextRisk)
	case choice == "true" && strings.EqualFold(strings.TrimSpace(s.props["pawl.peer.security.mode"]), "require"):
		return s.errorf(plaintextControllersKey, "contradicts pawl.peer.security.mode=require, which rejects plaintext")
	case choice != "true" && s.get(plaintextSourcesKey) != "":
		return s.errorf(plaintextSourcesKey, "needs %s=true", plaintextControllersKey)
	case choice != "true":
		return nil
	}
	sources, err := s.getRanges(plaintextSourcesKey)
	if err != nil {
		return err
	}
	p.plaintextSources = sources
	p.UsePlaintextWith(o.Controllers)
	o.Log.Warn("the controllers connect in plaintext, without authentication",
		slog.String("controllers", strings.Join(o.Controllers, ",")), slog.String("risk", plaintextRisk))
	return nil
}

// UsePlaintextWith exempts the controllers at these host:port addresses from the peer
// listener's security: connections to them, and from their hosts, are plaintext. It must be
// called before the peer is used.
func (p *Peer) UsePlaintextWith(controllers []string) {
	p.plaintextAddrs = controllers
	p.Listener.PlaintextFrom = func(ip string) bool {
		from, _ := netip.ParseAddr(ip) // no prefix contains the zero Addr
		if slices.ContainsFunc(p.plaintextSources, func(source netip.Prefix) bool { return source.Contains(from) }) {
			return true
		}
		ctx, cancel := context.WithTimeout(context.Background(), p.Listener.Timeout)
		defer cancel()
		return slices.ContainsFunc(controllers, func(addr string) bool {
			host, _, _ := net.SplitHostPort(addr)
			ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // a host that is down may have no address
			return slices.ContainsFunc(ips, net.ParseIP(ip).Equal)
		})
	}
}

// isPlaintextController reports whether an outbound connection goes to one of the exempt controllers. host is
// the name that was dialed, which the connection itself no longer has.
func (p *Peer) isPlaintextController(conn net.Conn, host string) bool {
	if len(p.plaintextAddrs) == 0 {
		return false
	}
	_, port, _ := net.SplitHostPort(conn.RemoteAddr().String())
	return slices.Contains(p.plaintextAddrs, net.JoinHostPort(host, port))
}
