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
	// bound and advertised are the addresses of the controller listener, or empty if there is none.
	bound := l.controllerAddress("listeners")
	advertised := l.controllerAddress("advertised.listeners")
	// A dedicated controller has no other role and no other listener.
	dedicated := s.Role == metadata.ControllerRole && s.Listen == "" && bound != ""
	if dedicated {
		s.Listen = "127.0.0.1:0" // Kafka's dedicated controllers have no client listener
	}

	voterIndex := slices.IndexFunc(s.Controllers, func(c Controller) bool { return c.ID == s.NodeID })
	isVoter := voterIndex >= 0
	singleNode := len(l.otherBootstrapServers(s)) == 0 && !s.hasOtherVoters()
	switch {
	case s.PeerListen != "": // set explicitly
	// Without a controller listener, only a broker that joins other nodes needs a port chosen for it.
	case bound == "":
		if s.Role == metadata.BrokerRole && !isVoter && !singleNode {
			l.useFreePeerPort(s)
		}
	case dedicated:
		s.PeerListen = bound
	// The node is a voter, and its entry in the voter list has another port than its controller listener. The
	// other nodes dial that entry, so PeerListen stays empty and the node listens there.
	case isVoter && portOf(bound) != strconv.Itoa(int(s.Controllers[voterIndex].Port)):
	// Otherwise a node with peers opens its controller listener; a sole voter does only if that is safe.
	case !singleNode || l.soleVoterListens(s):
		s.PeerListen = bound
	}

	// A node that is not in the voter list has no address there, so it advertises its controller listener.
	if !isVoter && bound != "" && s.PeerListen == bound && s.PeerAdvertise == "" {
		s.PeerAdvertise = l.routableAddress(s, cmp.Or(advertised, bound))
	}
	if !singleNode {
		l.advertiseHostname(s)
	}
}

// advertiseHostname advertises a client listener without a host under the machine's name, as Kafka does. This applies
// to a sole PLAINTEXT listener (s.Listeners is nil) with a fixed port and no advertised address, unless it was given
// with --listen.
func (l *loader) advertiseHostname(s *Serve) {
	onlyFixedPort := strings.HasPrefix(s.Listen, ":") && portOf(s.Listen) != "0"
	fromFlag := l.values["listeners"].source == "--listen"
	if s.Listeners == nil && s.Advertise == "" && onlyFixedPort && !fromFlag {
		s.Advertise = hostname() + s.Listen
	}
}

// controllerAddress returns the address of the first controller listener in a list, or "".
func (l *loader) controllerAddress(key string) string {
	for _, name := range splitList(l.value("controller.listener.names")) {
		for _, e := range parseEndpoints(l.value(key)) {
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
	names := splitList(strings.ToUpper(l.value(key)))
	// bound lists the controller listener names that appear in listeners. The peer port takes its address
	// from bound[0], but its security settings from names[0].
	var bound []string
	for _, name := range names {
		if hasEndpoint(parseEndpoints(l.value("listeners")), name) {
			bound = append(bound, name)
		}
	}
	mismatched := len(bound) > 0 && bound[0] != names[0]
	if mismatched && (isSecure(l.protocol(bound[0])) || isSecure(l.protocol(names[0]))) {
		return fmt.Errorf("%s: %w: %s: listeners has %s but not %s, whose settings would apply to it; name %[4]s first",
			l.values[key].source, ErrValue, key, bound[0], names[0])
	}
	if len(bound) > 1 {
		l.warnings = append(l.warnings, fmt.Sprintf("pawl has one peer port: it serves the controller listener %s, and not %s",
			bound[0], strings.Join(bound[1:], ", ")))
	}
	return nil
}

// soleVoterListens reports whether the only voter of a cluster should open its controller listener, so that
// brokers can join. It does not if the peer listener would bypass the node's authorizer, TLS or SASL, or if a
// client listener has no specific address to advertise.
func (l *loader) soleVoterListens(s *Serve) bool {
	namesQuorum := l.value(votersKey) != "" || l.value(bootstrapKey) != ""
	hasAuthorizer := l.value("authorizer.class.name") != ""
	hasSecureListener := slices.ContainsFunc(parseEndpoints(l.value("listeners")), func(e endpoint) bool { return isSecure(l.protocol(e.name)) })
	hasWildcard := slices.ContainsFunc(s.clientListeners(), func(c Listener) bool { return isWildcard(cmp.Or(c.Advertise, c.Listen)) })
	return namesQuorum && !hasAuthorizer && !hasSecureListener && !hasWildcard
}

// useFreePeerPort gives a broker-only node, which in Kafka has no controller listener, a peer listener on
// a free port of the inter-broker listener's host.
func (l *loader) useFreePeerPort(s *Serve) {
	clients := s.clientListeners()
	name := cmp.Or(l.value("inter.broker.listener.name"), l.values["security.inter.broker.protocol"].value, "PLAINTEXT")
	interBroker := clients[0] // unless a listener has that name
	if i := slices.IndexFunc(clients, func(c Listener) bool { return strings.EqualFold(c.Name, name) }); i >= 0 {
		interBroker = clients[i]
	}
	host := hostname()
	if addr := cmp.Or(interBroker.Advertise, interBroker.Listen); !isWildcard(addr) {
		host = hostOf(addr)
	}
	s.PeerListen = net.JoinHostPort(hostOf(interBroker.Listen), "0")
	s.PeerAdvertise = cmp.Or(s.PeerAdvertise, net.JoinHostPort(host, "0"))
}

// routableAddress returns an address at which other nodes can reach a listener on addr. That is addr itself unless
// its host is a wildcard. For a wildcard it is this node's entry among the bootstrap servers, or else the
// machine's name with the port of addr.
func (l *loader) routableAddress(s *Serve, addr string) string {
	if !isWildcard(addr) {
		return addr
	}
	for _, server := range splitList(l.value(bootstrapKey)) {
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
