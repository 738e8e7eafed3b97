// Package security turns Kafka's security settings into TLS and SASL, for listeners, connections between
// nodes and clients. It holds a node's keys and passwords, and runs on the goroutines of connections. The
// broker core sees only the resulting principals.
//
// Kafka has a controller listener and an inter-broker listener. A pawl node has one listener for both, the
// peer listener, which takes the settings of the more secure of the two. With PLAIN or SCRAM, a node logs in
// to the peer listeners of the others with the user name and password in its own JAAS entry.
//
// A login has two steps. First its credential is verified: a certificate by TLS, or a password or token by
// the verifier of its SASL mechanism. Then the listener's gate (package gate) decides whether to admit the
// verified principal, whether as a client or only as a node, and for how long.
package security

import (
	"cmp"
	"crypto/tls"
	"log/slog"
	"maps"
	"slices"
	"strings"
)

// Options describe the node that is to be secured.
type Options struct {
	Properties Properties
	Listeners  []string   // the names of the client listeners, in upper case
	Clustered  bool       // the node has a peer listener, to which other nodes connect
	SCRAM      SCRAMStore // the users' credentials from the metadata log
	Log        *slog.Logger
	// DeniesByDefault is set if a principal without ACLs has no permissions. Only then may
	// principals other than those of nodes authenticate on the peer listener, as clients.
	DeniesByDefault bool
	SuperUsers      []string
	// CaughtUp reports whether the SCRAM store has the cluster's current credentials. Nil means always.
	CaughtUp func() bool
	// BrokerOnly and Controller are set if process.roles is only that role.
	BrokerOnly, Controller bool
	// Controllers are the configured host:port addresses of the controllers.
	Controllers []string
}

// Node is the security configuration of one node. It is safe for concurrent use.
type Node struct {
	Listeners []*Listener // in the order of Options.Listeners
	Peer      *Peer

	options Options
	httpTLS *TLS // nil unless pawl.http.tls is set
}

const httpListener = "HTTP"

// New validates the settings and loads the files that they name. It opens no connection.
// An error about a setting is a *KeyError.
func New(o Options) (*Node, error) {
	o.Properties = withoutEmptyValues(o.Properties)
	s := settings{props: o.Properties}
	n := &Node{options: o}

	// These are the names of Kafka's controller listener and inter-broker listener.
	controller := "CONTROLLER"
	if names := s.getList("controller.listener.names"); len(names) > 0 {
		controller = strings.ToUpper(names[0])
	}
	interBroker := strings.ToUpper(cmp.Or(s.get("inter.broker.listener.name"), s.get("security.inter.broker.protocol")))
	inUse, err := protocolsInUse(s, o.Listeners, controller, interBroker)
	if err = cmp.Or(err, checkKeys(o.Properties, inUse)); err != nil {
		return nil, err
	}

	for _, name := range o.Listeners {
		l, err := newClientListener(settings{props: o.Properties, listener: name}, inUse[name], o)
		if err != nil {
			return nil, err
		}
		n.Listeners = append(n.Listeners, l)
	}

	if err := n.configurePeer(controller, interBroker, inUse); err != nil {
		return nil, err
	}

	if inUse[httpListener].TLS() {
		n.httpTLS, err = n.HTTPTLS()
	}
	return n, err
}

// configurePeer sets n.Peer from the settings of Kafka's controller listener or inter-broker listener, whose names it
// takes. The client listeners must be configured first.
func (n *Node) configurePeer(controller, interBroker string, inUse map[string]Protocol) (err error) {
	o := n.options
	s := settings{props: o.Properties}

	// name is whichever of the two listeners gives its settings to the peer listener.
	name, mechanismKey := peerListenerOf(controller, interBroker, inUse)
	if n.Peer, err = newPeer(settings{props: o.Properties, listener: name}, inUse[name], mechanismKey, o); err != nil {
		return err
	}
	// If the peer listener has the inter-broker listener's settings while the controller listener is
	// explicitly PLAINTEXT, dedicated controllers may accept only plaintext.
	declared, _ := o.Properties.Protocol(controller)
	hasMixedListeners := name != controller && declared == Plaintext
	if err := n.Peer.configurePlaintextControllers(s, hasMixedListeners, o); err != nil {
		return err
	}
	// The peer listener bypasses ACLs. If clients authenticate and ACLs are enforced, it may be plaintext
	// only because the configuration says so, and not by default.
	_, hasExplicitProtocol := o.Properties.Protocol(name)
	enforcesACLs := n.Authenticates() && s.get("authorizer.class.name") != ""
	if o.Clustered && enforcesACLs && !hasExplicitProtocol {
		return s.errorf("listener.security.protocol.map",
			"an open peer listener bypasses ACLs; give %s a secure protocol, or PLAINTEXT to accept that", name)
	}
	return nil
}

// withoutEmptyValues returns a copy of props in which an empty value gives way to the key's default. The exception is
// hostCheckKey, where an empty value turns the check off.
func withoutEmptyValues(props Properties) Properties {
	props = maps.Clone(props)
	maps.DeleteFunc(props, func(key, value string) bool {
		_, _, base := splitKey(key)
		k, _ := findKey(base)
		return strings.TrimSpace(value) == "" && k.Default != "" && base != hostCheckKey
	})
	return props
}

// protocolsInUse validates listener.security.protocol.map and returns the protocol of each client listener
// and of the inter-broker, controller and HTTP listeners, by name.
func protocolsInUse(s settings, clients []string, controller, interBroker string) (map[string]Protocol, error) {
	const mapKey, interBrokerKey = "listener.security.protocol.map", "security.inter.broker.protocol"
	mapped := map[string]bool{}
	anySecure := false
	for _, pair := range s.getList(mapKey) {
		name, _, _ := strings.Cut(strings.ToUpper(pair), ":")
		name = strings.TrimSpace(name)
		if _, ok := s.props.Protocol(name); !ok || mapped[name] {
			return nil, s.errorf(mapKey, "%q: want each listener once, as NAME:PROTOCOL with one of %s", pair, strings.Join(protocols, ", "))
		}
		mapped[name] = true
	}

	inUse := map[string]Protocol{httpListener: Plaintext}
	if strings.EqualFold(s.get("pawl.http.tls"), "true") {
		inUse[httpListener] = "SSL"
	}
	for i, name := range slices.Concat(clients, []string{interBroker, controller}) {
		protocol, ok := s.props.Protocol(name)
		if !ok {
			// A client listener must have a protocol. The inter-broker and controller listeners default to
			// PLAINTEXT, but not once an earlier listener in this loop is secure, because a misspelled name would
			// then leave the peer listener open. A controller listener that no setting names cannot be
			// misspelled, so it always gets the default.
			isClientListener := i < len(clients)
			isUnnamedController := name == controller && s.get("controller.listener.names") == ""
			if isClientListener || (anySecure && !isUnnamedController) {
				return nil, s.errorf(mapKey, "listener %s has no protocol", name)
			}
			protocol = Plaintext
		}
		inUse[name] = protocol
		if protocol != Plaintext {
			anySecure = true
		}
	}
	if given := s.props[interBrokerKey]; given != "" && !strings.EqualFold(s.get(interBrokerKey), string(inUse[interBroker])) {
		return nil, s.errorf(interBrokerKey, "the inter-broker listener %s uses %s", interBroker, inUse[interBroker])
	}
	return inUse, nil
}

// HTTPTLS returns the TLS configuration of the HTTP server: the ssl settings with the
// overrides of the listener named HTTP.
func (n *Node) HTTPTLS() (*TLS, error) {
	if n.httpTLS != nil {
		return n.httpTLS, nil
	}
	s := settings{props: n.options.Properties, listener: httpListener}
	return newServerTLS(s, s.get("ssl.client.auth"), n.options.Log)
}

// Authenticates reports whether any client listener authenticates users.
func (n *Node) Authenticates() bool {
	return slices.ContainsFunc(n.Listeners, func(l *Listener) bool {
		return l.Protocol.SASL() || (l.tls != nil && l.tls.base.ClientAuth != tls.NoClientCert)
	})
}

// Certificates reloads the stores that have changed and describes each, once per listener.
func (n *Node) Certificates() (all []Certificate) {
	add := func(name string, t *TLS) {
		if t == nil || slices.ContainsFunc(all, func(c Certificate) bool { return c.Listener == name }) {
			return
		}
		for _, r := range []*reloader{t.keyStore, t.trustStore} {
			if r != nil {
				c := r.get().Certificate
				c.Listener = name
				all = append(all, c)
			}
		}
	}
	for _, l := range n.Listeners {
		add(l.Name, l.tls)
	}
	if n.options.Clustered {
		add(PeerLabel, n.Peer.Listener.tls)
	}
	add(httpListener, n.httpTLS)
	return all
}

// PeerLabel names the peer listener in metrics and logs, since it may have the settings of
// a client listener. Configured names are upper case.
const PeerLabel = "peer"
