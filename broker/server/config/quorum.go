package config

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file decides which cluster a node belongs to. A node finds the metadata quorum through a list of
// voters (s.Controllers) or through bootstrap servers (s.BootstrapServers). With neither, it is a single-node
// cluster.
//
// The danger is a node that was meant to join others but silently forms a cluster of its own. Settings that
// suggest this are described in l.unsafeSettings. An entry there stops a new node, and is only a warning on a
// node that already has data.

const (
	votersKey    = "controller.quorum.voters"
	bootstrapKey = "controller.quorum.bootstrap.servers"
)

// readQuorum reads the node's role, and how it finds and is found by the other nodes.
func (l *loader) readQuorum(s *Serve) error {
	// The order matters: each step reads what the earlier ones have stored in s.
	if err := l.readRole(s); err != nil {
		return err
	}
	l.readPeerListener(s)
	l.readBootstrapServers(s)
	l.checkZooKeeper(s)
	l.dropUnusableRole(s)
	return cmp.Or(s.checkCluster(), l.checkAdvertised(s))
}

// readRole reads process.roles. s.Role stays empty, which means both roles, unless exactly one is named.
func (l *loader) readRole(s *Serve) error {
	const key = metadata.RoleConfig
	roles := slices.Compact(slices.Sorted(slices.Values(splitList(l.value(key)))))
	for _, role := range roles {
		if role != "broker" && role != "controller" {
			return fmt.Errorf("%s: %w: %s: unknown role %q; want broker, controller or both", l.values[key].source, ErrValue, key, role)
		}
	}
	if len(roles) == 1 {
		s.Role = metadata.Role(roles[0])
	}
	return nil
}

// dropUnusableRole clears s.Role, with a warning, if the role cannot work with the quorum settings. The node
// then has both roles, as under releases that ignored process.roles. Only a new broker with a voter's id is
// rejected, because it would take that voter's place in a cluster of its own.
func (l *loader) dropUnusableRole(s *Serve) {
	singleNode := len(s.Controllers) == 0 && len(s.BootstrapServers) == 0
	isVoter := slices.ContainsFunc(s.Controllers, func(c Controller) bool { return c.ID == s.NodeID })
	switch {
	case s.Role == metadata.BrokerRole && isVoter:
		l.unsafeSettings = append(l.unsafeSettings, fmt.Sprintf("%s: process.roles=broker, but node.id %d is in %s, which makes this node a controller too; "+
			"give a broker a node.id that no voter has, or a voter process.roles=broker,controller", l.values[metadata.RoleConfig].source, s.NodeID, votersKey))
	case s.Role == metadata.BrokerRole && singleNode:
		l.warnings = append(l.warnings, "process.roles=broker does not apply to a voter, so this node is also a controller; list only other nodes in controller.quorum.voters")
	case s.Role == metadata.ControllerRole && len(s.Controllers) < 2 && s.PeerListen == "":
		l.warnings = append(l.warnings, "process.roles=controller does not apply to a node that no broker can join, so it is also a broker; set --peer-listen")
	default:
		return
	}
	s.Role = ""
}

func (s *Serve) hasOtherVoters() bool {
	return slices.ContainsFunc(s.Controllers, func(c Controller) bool { return c.ID != s.NodeID })
}

// otherBootstrapServers returns the bootstrap servers without this node's own address.
func (l *loader) otherBootstrapServers(s *Serve) []string {
	return slices.DeleteFunc(splitList(l.value(bootstrapKey)), func(server string) bool { return l.isOwnAddress(s, server) })
}

// readBootstrapServers sets s.BootstrapServers from Kafka's quorum discovery setting (KIP-853). It does
// nothing if the voter list names other nodes, because that list takes precedence, or if this node is the
// only bootstrap server and so the only voter. If another setting keeps the node from joining through the
// servers, it adds the remedy to l.unsafeSettings.
func (l *loader) readBootstrapServers(s *Serve) {
	others := l.otherBootstrapServers(s)
	if len(others) == 0 || s.hasOtherVoters() {
		return
	}
	var remedy string
	switch {
	case slices.ContainsFunc(others, func(server string) bool { return checkDialable(server) != nil }):
		remedy = "write each server as host:port"
	case len(s.Controllers) > 0:
		remedy = "remove controller.quorum.voters"
	case s.PeerListen == "":
		remedy = "set --peer-listen"
	default:
		s.BootstrapServers = others
		return
	}
	l.unsafeSettings = append(l.unsafeSettings, fmt.Sprintf("%s: %s names %s, but this node is a separate cluster; to join, %s",
		l.values[bootstrapKey].source, bootstrapKey, strings.Join(others, ","), remedy))
}

// checkZooKeeper handles a configuration that has zookeeper.connect and no quorum settings. pawl ignores
// ZooKeeper, so each broker of such a cluster would become a cluster of its own. That is acceptable only if
// the configuration seems to be for a single broker.
func (l *loader) checkZooKeeper(s *Serve) {
	connect := l.values["zookeeper.connect"]
	if connect.value == "" || l.value(votersKey) != "" || l.value(bootstrapKey) != "" {
		return
	}
	problem := connect.source + ": pawl does not use zookeeper.connect, so this node is a cluster of its own; set controller.quorum.voters for several nodes, or remove zookeeper.connect"
	// A single broker has id 0 or 1, no replication and one ZooKeeper server. It gets a warning. Any other
	// configuration stops a new node.
	unreplicated := l.intValue("offsets.topic.replication.factor") == 1 && l.intValue("default.replication.factor") == 1
	if s.NodeID <= 1 && unreplicated && !strings.Contains(connect.value, ",") {
		l.warnings = append(l.warnings, problem)
	} else {
		l.unsafeSettings = append(l.unsafeSettings, problem)
	}
}

// isOwnAddress reports whether the configuration shows addr to be this node's.
// It does not resolve names.
func (l *loader) isOwnAddress(s *Serve, addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	// own collects every address that the configuration gives this node, including overridden listeners.
	own := []string{s.PeerListen, s.PeerAdvertise}
	for _, c := range s.Controllers {
		if c.ID == s.NodeID {
			own = append(own, net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))))
		}
	}
	for _, listeners := range l.listenerSettings {
		for _, e := range parseEndpoints(listeners.value) {
			own = append(own, e.addr)
		}
	}
	// addr matches a listener with the same port and host. A listener on all interfaces matches any known
	// name of this machine.
	thisMachine := sameHost(host, "localhost") || sameHost(host, hostname()) || sameHost(host, hostOf(s.Advertise))
	return slices.ContainsFunc(own, func(listener string) bool {
		if listener == "" || portOf(listener) != port {
			return false
		}
		return sameHost(hostOf(listener), host) || isWildcard(listener) && thisMachine
	})
}

func sameHost(a, b string) bool {
	localhost := []string{"localhost", "127.0.0.1", "::1"}
	return strings.EqualFold(a, b) || slices.Contains(localhost, a) && slices.Contains(localhost, b)
}

// checkReplication notes a default replication factor that is too low for the minimum ISR. New topics would commit on fewer
// replicas than the user has asked for.
func (l *loader) checkReplication() {
	factor, isSet := l.values[metadata.DefaultFactorConfig]
	if minISR := l.intValue(metadata.MinISRConfig); isSet && minISR > l.intValue(metadata.DefaultFactorConfig) {
		l.unsafeSettings = append(l.unsafeSettings, fmt.Sprintf(
			"%s: default.replication.factor=%s contradicts min.insync.replicas=%d, since new topics would have too few replicas; change or remove one of them",
			factor.source, factor.value, minISR))
	}
}
