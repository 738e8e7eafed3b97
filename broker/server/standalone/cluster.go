package standalone

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/broker/server/internal/peer"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Cluster configures a broker's membership in a cluster. The zero value means a single-node
// cluster.
type Cluster struct {
	// Controllers are the voters of the metadata quorum. They must be the same on every node.
	// Kafka: controller.quorum.voters.
	Controllers []wire.Peer
	// BootstrapServers, set in place of Controllers, are peer listeners of an existing
	// cluster to join. They need Listen, and Config.Discover before the first start.
	// Kafka: controller.quorum.bootstrap.servers.
	BootstrapServers []string
	// Listen is the address of the peer listener. It defaults to this node's entry in
	// Controllers.
	Listen string
	// Host and Port are the address advertised to other nodes. If Port is 0, the node
	// advertises its entry in Controllers. Without an entry it advertises the bound port, with
	// Host or else the host of Listen.
	Host string
	Port int32
}

// isSingleNode reports whether the node is the only controller and has no peer listener.
func (c *Cluster) isSingleNode(self metadata.NodeID) bool {
	switch len(c.Controllers) {
	case 0:
		return c.Listen == "" && len(c.BootstrapServers) == 0
	case 1:
		return c.Controllers[0].ID == self && c.Listen == ""
	}
	return false
}

// controllerEntry returns a node's entry in Controllers.
func (c *Cluster) controllerEntry(self metadata.NodeID) (wire.Peer, bool) {
	i := slices.IndexFunc(c.Controllers, func(p wire.Peer) bool { return p.ID == self })
	if i < 0 {
		return wire.Peer{}, false
	}
	return c.Controllers[i], true
}

// defaultClusterID returns the default cluster id, on which all nodes with these controllers agree.
// It returns "" if there are fewer than two controllers.
func (c *Cluster) defaultClusterID() string {
	if len(c.Controllers) < 2 {
		return ""
	}
	entries := make([]string, 0, len(c.Controllers))
	for _, p := range slices.SortedFunc(slices.Values(c.Controllers), func(a, b wire.Peer) int { return cmp.Compare(a.ID, b.ID) }) {
		entries = append(entries, p.String())
	}
	return host.DeriveClusterID(strings.Join(entries, ","))
}

// listen opens the peer listener, and sets Host and Port to the address to advertise.
func (c *Cluster) listen(self metadata.NodeID, machine *Machine) (net.Listener, error) {
	entry, isController := c.controllerEntry(self)
	addr := c.Listen
	if addr == "" {
		if !isController {
			return nil, fmt.Errorf("node %d is not in --controllers and has no peer listener: set --peer-listen", self)
		}
		addr = net.JoinHostPort(entry.Host, strconv.Itoa(int(entry.Port)))
	}
	l, err := machine.listen(addr, peer.Listen)
	if err != nil {
		return nil, fmt.Errorf("%w; set --peer-listen to an address of this machine", err)
	}
	// The advertised address is the first that is available of: Host and Port, the entry in Controllers, Host
	// with the bound port, and the listener's own address.
	if c.Port != 0 {
		return l, nil
	}
	if isController {
		c.Host, c.Port = entry.Host, entry.Port
		return l, nil
	}
	if c.Host != "" {
		c.Port = int32(l.Addr().(*net.TCPAddr).Port)
		return l, nil
	}
	c.Host, c.Port, err = routableAddress(addr, l.Addr())
	if err != nil {
		l.Close()
		return nil, fmt.Errorf("cannot advertise %s to peers: %w; set --peer-advertise", addr, err)
	}
	return l, nil
}

// routableAddress returns the address to advertise for a listener: its configured host and its
// bound port. A wildcard host is an error.
func routableAddress(configured string, bound net.Addr) (host string, port int32, err error) {
	host, _, err = net.SplitHostPort(configured)
	if err != nil {
		return "", 0, err
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return "", 0, fmt.Errorf("a wildcard address is not routable")
	}
	return host, int32(bound.(*net.TCPAddr).Port), nil
}

// logAttr describes the peer configuration for the log.
func (c *Cluster) logAttr(l net.Listener) slog.Attr {
	controllers := make([]string, len(c.Controllers))
	for i, p := range c.Controllers {
		controllers[i] = p.String()
	}
	return slog.Group("peers", slog.String("listener", l.Addr().String()),
		slog.String("advertised", net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port)))), slog.String("controllers", strings.Join(controllers, ",")))
}

// controllerAddrs returns the configured addresses of the controllers.
func (c *Cluster) controllerAddrs() []string {
	addrs := slices.Clone(c.BootstrapServers)
	for _, p := range c.Controllers {
		addrs = append(addrs, joinAddress(p.Host, p.Port))
	}
	return addrs
}
