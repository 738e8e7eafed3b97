package config

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
)

// checkRoles rejects a process.roles that differs from what the node would do:
// every node is a broker, and the voters are controllers too.
func (l *loader) checkRoles(s *Serve) error {
	const key = "process.roles"
	roles, from := splitList(l.text(key)), l.values[key].from
	for _, role := range roles {
		if role != "broker" && role != "controller" {
			return fmt.Errorf("%s: %w: %s: unknown role %q; want broker or broker,controller", from, ErrValue, key, role)
		}
	}
	voter := len(s.Controllers) == 0 || slices.ContainsFunc(s.Controllers, func(c Controller) bool { return c.ID == s.NodeID })
	switch {
	case len(roles) == 0:
	case !slices.Contains(roles, "broker"):
		return fmt.Errorf("%s: %w: %s=controller: every pawl node is also a broker and is assigned replicas; set broker,controller", from, ErrUnsupported, key)
	case voter && !slices.Contains(roles, "controller"):
		return fmt.Errorf("%s: %w: %s=broker: node %d would also be a controller; list only other nodes in controller.quorum.voters, or set broker,controller",
			from, ErrUnsupported, key, s.NodeID)
	}
	return nil
}

// checkBootstrapServers rejects a configuration that relies on Kafka's quorum
// discovery (KIP-853). Ignoring it would make each node a separate cluster.
func (l *loader) checkBootstrapServers(s *Serve) error {
	const key = "controller.quorum.bootstrap.servers"
	if slices.ContainsFunc(s.Controllers, func(c Controller) bool { return c.ID != s.NodeID }) {
		return nil
	}
	for _, server := range splitList(l.text(key)) {
		if !l.isOwnAddress(s, server) {
			return fmt.Errorf("%s: %w: %s names %s, which is not a listener of this node: pawl does not discover a quorum and would start a separate cluster; set controller.quorum.voters=id@host:port,... on every node",
				l.values[key].from, ErrUnsupported, key, server)
		}
	}
	return nil
}

// isOwnAddress reports whether the configuration shows addr to be this node's.
// It does not resolve names. s.Controllers must name no other node.
func (l *loader) isOwnAddress(s *Serve, addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	own := []string{s.PeerListen, s.PeerAdvertise}
	for _, c := range s.Controllers {
		own = append(own, net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))))
	}
	for _, listeners := range l.listenerSettings {
		for _, e := range endpoints(listeners.value) {
			own = append(own, e.addr)
		}
	}
	// Either name is empty if it is unknown.
	hostname, _ := os.Hostname()
	advertised, _, _ := net.SplitHostPort(s.Advertise)
	thisMachine := sameHost(host, "localhost") || sameHost(host, hostname) || sameHost(host, advertised)
	return slices.ContainsFunc(own, func(listener string) bool {
		ownHost, ownPort, err := net.SplitHostPort(listener)
		wildcard := ownHost == "" || net.ParseIP(ownHost).IsUnspecified()
		return err == nil && ownPort == port && (sameHost(ownHost, host) || wildcard && thisMachine)
	})
}

func sameHost(a, b string) bool {
	localhost := []string{"localhost", "127.0.0.1", "::1"}
	return strings.EqualFold(a, b) || slices.Contains(localhost, a) && slices.Contains(localhost, b)
}
