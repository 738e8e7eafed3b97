package config

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/host"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// readRole reads process.roles.
func (l *loader) readRole(s *Serve) error {
	const key = metadata.RoleConfig
	roles := slices.Compact(slices.Sorted(slices.Values(splitList(l.text(key)))))
	for _, role := range roles {
		if role != "broker" && role != "controller" {
			return fmt.Errorf("%s: %w: %s: unknown role %q; want broker, controller or both", l.values[key].from, ErrValue, key, role)
		}
	}
	if len(roles) == 1 {
		s.Role = metadata.Role(roles[0])
	}
	if listeners := endpoints(l.text("listeners")); s.Role == metadata.ControllerRole && s.Listen == "" && len(listeners) > 0 {
		// Kafka's dedicated controllers have only a controller listener.
		s.Listen, s.PeerListen = "127.0.0.1:0", cmp.Or(s.PeerListen, listeners[0].addr)
		if advertised := endpoints(l.text("advertised.listeners")); s.Advertise == "" && len(advertised) > 0 {
			s.PeerAdvertise = cmp.Or(s.PeerAdvertise, advertised[0].addr)
		}
	}
	return nil
}

// dropUnusableRole lets a node whose role contradicts its quorum settings run with both
// roles, as it does in releases that ignore process.roles.
func (l *loader) dropUnusableRole(s *Serve) {
	voter := len(s.Controllers)+len(s.BootstrapServers) == 0 || slices.ContainsFunc(s.Controllers, func(c Controller) bool { return c.ID == s.NodeID })
	switch {
	case s.Role == metadata.BrokerRole && voter:
		l.warnings = append(l.warnings, "process.roles=broker does not apply to a voter, so this node is also a controller; list only other nodes in controller.quorum.voters")
	case s.Role == metadata.ControllerRole && len(s.Controllers) < 2 && s.PeerListen == "":
		l.warnings = append(l.warnings, "process.roles=controller does not apply to a node that no broker can join, so it is also a broker; set --peer-listen")
	default:
		return
	}
	s.Role = ""
}

// readBootstrapServers reads Kafka's quorum discovery setting (KIP-853). Voters on other
// nodes take precedence, and a list of only this node describes a single voter. A new
// node that could not join is rejected, because it would form a separate cluster.
func (l *loader) readBootstrapServers(s *Serve) error {
	const key = "controller.quorum.bootstrap.servers"
	others := slices.DeleteFunc(splitList(l.text(key)), func(server string) bool { return l.isOwnAddress(s, server) })
	if len(others) == 0 || slices.ContainsFunc(s.Controllers, func(c Controller) bool { return c.ID != s.NodeID }) {
		return nil
	}
	var remedy string
	switch {
	case slices.ContainsFunc(others, func(server string) bool { return place(server) != nil }):
		remedy = "write each server as host:port"
	case len(s.Controllers) > 0:
		remedy = "remove controller.quorum.voters"
	case s.PeerListen == "":
		remedy = "set --peer-listen"
	default:
		s.BootstrapServers = others
		return nil
	}
	if host.Formatted(s.DataDir) {
		l.warnings = append(l.warnings, key+" is ignored and the node stays in the cluster of its data directory; to use it, "+remedy)
		return nil
	}
	return fmt.Errorf("%s: %w: %s names %s, but this node would start a separate cluster; to join, %s",
		l.values[key].from, ErrUnsupported, key, strings.Join(others, ","), remedy)
}

// checkCordon rejects a static cordon, which the controller would not know of.
func (l *loader) checkCordon() error {
	if s, ok := l.values[metadata.CordonConfig]; ok {
		return fmt.Errorf("%s: %w: %s can only be set dynamically; use pawl cluster cordon", s.from, ErrUnsupported, s.key)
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
