package standalone

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/internal/descriptors"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/tcp"
	"github.com/pawlbroker/pawl/broker/wire/listeners"
)

// Listener is a named client listener. Config.Security has its protocol.
type Listener struct {
	Name string
	// Listen is the address to bind, as host:port. Port 0 takes a free one.
	Listen string
	// Advertise is the address for clients, as host:port. Empty derives it from Listen.
	Advertise string
}

// clientListeners returns Listeners, or else one PLAINTEXT listener on Listen. A dedicated controller may
// have none.
func (c *Config) clientListeners() []Listener {
	if len(c.Listeners) > 0 || (c.Listen == "" && c.Node.Role == metadata.ControllerRole) {
		return c.Listeners
	}
	l := Listener{Name: string(security.Plaintext), Listen: c.Listen}
	if c.Node.Port != 0 {
		l.Advertise = joinAddress(c.Node.Host, c.Node.Port)
	}
	return []Listener{l}
}

func joinAddress(host string, port int32) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// listen opens the client listeners, and sets in cfg.Node the addresses that the node registers. After an
// error the caller closes the sockets in b.listeners.
func (b *Broker) listen(cfg *Config, log *slog.Logger) error {
	singleNode := cfg.Cluster.isSingleNode(cfg.Node.ID)
	limits := &connectionLimits{
		node:    b.node,
		static:  cfg.Node.Broker,
		log:     log,
		initial: cfg.TCP.MaxConnections,
		ceiling: cfg.maxClients(descriptors.Limit()),
	}
	b.limits = limits
	// Fail at startup if a host in the per-IP limits does not resolve.
	_, err := parseOverrides(cfg.Node.Broker.Text(overridesKey))
	if err = cmp.Or(err, cfg.Node.Broker.CheckConnectionLimits()); err != nil {
		return err
	}

	var endpoints []listeners.Endpoint
	for i, l := range cfg.clientListeners() {
		addr, err := net.ResolveTCPAddr("tcp", l.Listen)
		if err != nil {
			return fmt.Errorf("listen on %s: %w", l.Listen, err)
		}
		listenTCP := func(string) (*net.TCPListener, error) { return net.ListenTCP("tcp", addr) }
		bound := tcp.Listener{Security: b.security.Listeners[i], Limits: limits.forAddress, MaxConnections: limits.maxConnections}
		bound.AddressRate = limits.addressRate
		bound.Image = limits.image
		if bound.Acceptor, err = cfg.Machine.listen(l.Listen, listenTCP); err != nil {
			return fmt.Errorf("listen on %s: %w; is another broker running there?", l.Listen, err)
		}
		bound.Host, bound.Port, err = l.advertisedAddress(bound.Acceptor.Addr(), singleNode, len(cfg.Listeners) > 0)
		if host := bound.Security.KerberosHost(); host != "" && l.Advertise == "" { // a client gets no ticket for an IP address
			bound.Host, bound.Port, err = host, int32(bound.Acceptor.Addr().(*net.TCPAddr).Port), nil
		}
		bound.Security.AdvertisedHost = bound.Host
		*b.listeners = append(*b.listeners, bound) // also after an error, so that the caller closes it
		if err != nil {
			return fmt.Errorf("cannot advertise %s to clients: %w; set --advertise", l.Listen, err)
		}
		endpoints = append(endpoints, listeners.Endpoint{
			Name:      bound.Security.Name,
			Host:      bound.Host,
			Port:      bound.Port,
			Plaintext: bound.Security.Protocol == security.Plaintext,
		})
	}

	cfg.setRegisteredAddresses(endpoints, singleNode)
	return nil
}

// setRegisteredAddresses sets in c.Node the addresses that the node registers for its client listeners.
func (c *Config) setRegisteredAddresses(endpoints []listeners.Endpoint, singleNode bool) {
	// A single node with several listeners registers no address. Its Metadata responses have the
	// address of the listener that the client connected to.
	if len(endpoints) == 0 || (singleNode && len(endpoints) > 1) {
		c.Node.Host, c.Node.Port = "", 0
		return
	}
	// The registration has one main address, and in a cluster also the list of all listeners. Nodes of older
	// releases give the main one to their plaintext clients, so prefer a plaintext listener to the first.
	registered := endpoints[0]
	if i := slices.IndexFunc(endpoints, func(e listeners.Endpoint) bool { return e.Plaintext }); i >= 0 {
		registered = endpoints[i]
	}
	c.Node.Host, c.Node.Port = registered.Host, registered.Port
	if !singleNode {
		c.Node.Membership.Listeners = listeners.Encode(endpoints)
	}
}

// advertisedAddress returns the address to advertise to the listener's clients. For a single node without
// Advertise it is empty, which means the address that each client connected to. named means that the
// listener comes from Config.Listeners.
func (l Listener) advertisedAddress(bound net.Addr, singleNode, named bool) (host string, port int32, err error) {
	switch {
	case l.Advertise != "":
		host, text, err := net.SplitHostPort(l.Advertise)
		port, portErr := strconv.ParseUint(text, 10, 16)
		return host, int32(port), cmp.Or(err, portErr)
	case singleNode:
		return "", 0, nil
	case named && strings.HasPrefix(l.Listen, ":"): // as in Kafka, an empty host means the machine's name
		host, err = os.Hostname()
		return host, int32(bound.(*net.TCPAddr).Port), err
	}
	return routableAddress(l.Listen, bound)
}

// allListeners returns the client listeners and the peer listener.
func (b *Broker) allListeners() []tcp.Listener {
	if b.peers.listener == nil {
		return *b.listeners
	}
	peerListener := tcp.Listener{
		Acceptor:      b.peers.listener,
		Security:      b.security.Peer.Listener,
		Self:          &b.peers.self,
		PeerConnected: b.peers.client.PeerConnected,
		Limits:        b.limits.forAddress,
	}
	return append(slices.Clip(*b.listeners), peerListener)
}

// logListeners describes named and secure listeners, and warns once about unauthenticated ones.
func logListeners(all []tcp.Listener, log *slog.Logger) {
	var bound []boundListener
	for _, l := range all {
		name := l.Security.Name
		addr := l.Acceptor.Addr().(*net.TCPAddr)
		isPeer := l.Self != nil
		if isPeer {
			name = security.PeerLabel
		}
		isNamed := !isPeer && name != string(security.Plaintext)
		if isNamed || l.Security.Protocol != security.Plaintext {
			// Security.Name is the Kafka listener whose settings apply. It differs from name on the peer
			// listener.
			log.Info("listening", slog.String("name", name), slog.String("address", addr.String()), slog.String("protocol", string(l.Security.Protocol)),
				slog.String("settings", l.Security.Name), slog.String("mechanisms", strings.Join(l.Security.Mechanisms, ",")))
		}
		bound = append(bound, boundListener{name, addr, l.Security})
	}
	warnIfUnauthenticated(bound, log)
}

type boundListener struct {
	name     string
	addr     *net.TCPAddr
	security *security.Listener
}

// warnIfUnauthenticated logs one warning that lists the listeners that other hosts can use without authentication.
func warnIfUnauthenticated(all []boundListener, log *slog.Logger) {
	var unauthenticated []string
	var attrs []any
	for _, l := range all {
		admitsAnyone := l.security.Open()
		if admitsAnyone && !l.addr.IP.IsLoopback() {
			unauthenticated = append(unauthenticated, l.name+"://"+l.addr.String())
			if l.name == security.PeerLabel {
				attrs = append(attrs, slog.String("risk", "the peer listener gives full access and bypasses ACLs"))
			}
		}
	}
	if len(unauthenticated) > 0 {
		attrs = append(attrs, slog.String("open", strings.Join(unauthenticated, ",")))
		log.Warn("listeners beyond loopback accept unauthenticated connections; see docs/operations/security.md", attrs...)
	}
}

// Addr is the address of the first client listener, or empty if there is none.
func (b *Broker) Addr() string {
	if len(*b.listeners) == 0 {
		return ""
	}
	return (*b.listeners)[0].Acceptor.Addr().String()
}

// ListenerAddr is the address of the client listener with a name, or empty.
func (b *Broker) ListenerAddr(name string) string {
	for _, l := range *b.listeners {
		if strings.EqualFold(l.Security.Name, name) {
			return l.Acceptor.Addr().String()
		}
	}
	return ""
}

// ListenerStats returns the connection and authentication counters of each listener.
func (b *Broker) ListenerStats() []tcp.ListenerStats { return b.server.ListenerStats() }
