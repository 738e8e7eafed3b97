package config

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// pawl's nodes exchange both quorum and replication traffic on one listener, the peer listener. Kafka's
// configurations have no key for it, so this file derives it, usually from Kafka's controller listener.
//
// s.PeerListen is the address to bind, and s.PeerAdvertise the one that other nodes dial. A voter may leave
// both empty: it then uses its own entry in the voter list, s.Controllers. A single node needs no peer
// listener at all.

// readPeerListener derives s.PeerListen and s.PeerAdvertise from Kafka's listeners, unless they are set. It
// also supplies defaults for the client listener that depend on the node's place in the cluster. The role,
// voters and client listeners in s must have been read.
func (l *loader) readPeerListener(s *Serve) {
	// bound and advertised are the addresses of the controller listener, or empty if there is none. dedicated
	// means that the node is only a controller, and has no other listener.
	bound, advertised := l.controllerAddress("listeners"), l.controllerAddress("advertised.listeners")
	dedicated := s.Role == metadata.ControllerRole && s.Listen == "" && bound != ""
	if dedicated {
		s.Listen = "127.0.0.1:0" // Kafka's dedicated controllers have no client listener
	}
	// own is this node's index among the voters, or -1. alone means that no other voter is configured.
	own := slices.IndexFunc(s.Controllers, func(c Controller) bool { return c.ID == s.NodeID })
	alone := len(l.otherBootstrapServers(s)) == 0 && !s.hasOtherVoters()
	switch {
	case s.PeerListen != "": // set explicitly
	// Without a controller listener, only a broker that joins other nodes needs a port chosen for it.
	case bound == "":
		if s.Role == metadata.BrokerRole && own < 0 && !alone {
			l.useFreePeerPort(s)
		}
	case dedicated:
		s.PeerListen = bound
	// The node is a voter, and its entry in the voter list has another port than its controller listener. The
	// other nodes dial that entry, so PeerListen stays empty and the node listens there.
	case own >= 0 && portOf(bound) != strconv.Itoa(int(s.Controllers[own].Port)):
	// Otherwise a node with peers opens its controller listener; a sole voter does only if that is safe.
	case !alone || l.soleVoterListens(s):
		s.PeerListen = bound
	}
	// A node that is not in the voter list has no address there, so it advertises its controller listener.
	if own < 0 && bound != "" && s.PeerListen == bound && s.PeerAdvertise == "" {
		s.PeerAdvertise = l.routable(s, cmp.Or(advertised, bound))
	}
	// As in Kafka, a node of a cluster advertises a client listener without a host under the machine's name.
	// This applies to a sole PLAINTEXT listener (s.Listeners is nil) with a fixed port and no advertised
	// address, unless it was given with --listen.
	if !alone && s.Listeners == nil && s.Advertise == "" && strings.HasPrefix(s.Listen, ":") && portOf(s.Listen) != "0" && l.values["listeners"].from != "--listen" {
		s.Advertise = hostname() + s.Listen
	}
}

// controllerAddress returns the address of the first controller listener in a list, or "".
func (l *loader) controllerAddress(key string) string {
	for _, name := range splitList(l.text("controller.listener.names")) {
		for _, e := range endpoints(l.text(key)) {
			if strings.EqualFold(e.name, name) {
				return e.addr
			}
		}
	}
	return ""
}

// checkControllerListeners rejects a controller listener that would be served with another one's
// protocol. pawl has one peer port, and the first of controller.listener.names secures it.
func (l *loader) checkControllerListeners() error {
	const key = "controller.listener.names"
	names := splitList(strings.ToUpper(l.text(key)))
	// bound are the controller listener names that appear in listeners. The first supplies the address.
	bound := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !slices.ContainsFunc(endpoints(l.text("listeners")), func(e endpoint) bool { return strings.EqualFold(e.name, name) })
	})
	if len(bound) > 0 && bound[0] != names[0] && (isSecure(l.protocol(bound[0])) || isSecure(l.protocol(names[0]))) {
		return fmt.Errorf("%s: %w: %s: listeners has %s but not %s, whose settings would apply to it; name %[4]s first", l.values[key].from, ErrValue, key, bound[0], names[0])
	}
	if len(bound) > 1 {
		l.warnings = append(l.warnings, fmt.Sprintf("pawl has one peer port: it serves the controller listener %s, and not %s", bound[0], strings.Join(bound[1:], ", ")))
	}
	return nil
}

// soleVoterListens reports whether the only voter of a cluster should open its controller listener, so that
// brokers can join. It does so if all of these hold:
//
//   - The configuration names voters or bootstrap servers.
//   - The node has no authorizer and no listener with TLS or SASL, which the peer listener would bypass.
//   - Each client listener has a specific address to advertise, and not a wildcard.
func (l *loader) soleVoterListens(s *Serve) bool {
	return l.text(votersKey)+l.text(bootstrapKey) != "" && l.text("authorizer.class.name") == "" &&
		!slices.ContainsFunc(endpoints(l.text("listeners")), func(e endpoint) bool { return isSecure(l.protocol(e.name)) }) &&
		!slices.ContainsFunc(s.clientListeners(), func(c Listener) bool { return isWildcard(cmp.Or(c.Advertise, c.Listen)) })
}

// useFreePeerPort gives a broker-only node, which in Kafka has no controller listener, a peer listener on
// a free port of the inter-broker listener's host.
func (l *loader) useFreePeerPort(s *Serve) {
	clients := s.clientListeners()
	name := cmp.Or(l.text("inter.broker.listener.name"), l.values["security.inter.broker.protocol"].value, "PLAINTEXT")
	// If no listener has that name, use the first.
	inter := clients[max(slices.IndexFunc(clients, func(c Listener) bool { return strings.EqualFold(c.Name, name) }), 0)]
	host := hostname()
	if addr := cmp.Or(inter.Advertise, inter.Listen); !isWildcard(addr) {
		host = hostOf(addr)
	}
	s.PeerListen, s.PeerAdvertise = net.JoinHostPort(hostOf(inter.Listen), "0"), cmp.Or(s.PeerAdvertise, net.JoinHostPort(host, "0"))
}

// routable returns an address at which other nodes can reach a listener on addr. That is addr itself unless
// its host is a wildcard. For a wildcard it is this node's entry among the bootstrap servers, or else the
// machine's name with the port of addr.
func (l *loader) routable(s *Serve, addr string) string {
	if !isWildcard(addr) {
		return addr
	}
	for _, server := range splitList(l.text(bootstrapKey)) {
		if l.isOwnAddress(s, server) {
			return server
		}
	}
	return net.JoinHostPort(hostname(), portOf(addr))
}

// clientListeners returns the client listeners, including a sole PLAINTEXT one, which s.Listeners omits.
func (s *Serve) clientListeners() []Listener {
	if len(s.Listeners) > 0 {
		return s.Listeners
	}
	return []Listener{{"PLAINTEXT", s.Listen, s.Advertise}}
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

func isWildcard(addr string) bool {
	host := hostOf(addr)
	return host == "" || net.ParseIP(host).IsUnspecified()
}

// hostname returns the machine's name. If that is unknown it returns "", and an address built from it fails
// validation.
func hostname() string {
	name, _ := os.Hostname()
	return name
}
