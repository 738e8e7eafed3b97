// Package security turns Kafka's security settings into TLS and SASL, for listeners, connections between
// nodes and clients. It holds a node's keys and passwords, and runs on the goroutines of connections. The
// broker core sees only the resulting principals.
//
// Kafka has a controller listener and an inter-broker listener. A pawl node has one listener for both, the
// peer listener, which takes the settings of the more secure of the two. With PLAIN or SCRAM, a node logs in
// to the peer listeners of the others with the user name and password in its own JAAS entry.
//
// A login has two steps. First its credential is verified: a certificate by TLS, or a password, token or ticket by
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

	"github.com/pawlbroker/pawl/broker/server/security/internal/kerberos"
)

// Options describe the node that is to be secured.
type Options struct {
	Properties Properties
	Listeners  []string   // the names of the client listeners, in upper case
	Clustered  bool       // the node has a peer listener, to which other nodes connect
	SCRAM      SCRAMStore // the users' credentials from the metadata log
	Tokens     TokenStore // nil if delegation tokens are disabled
	Log        *slog.Logger
	// DeniesByDefault is set if an authorizer is configured and allow.everyone.if.no.acl.found is false. A secure peer
	// listener then also admits principals that are not nodes, as ordinary clients, because ACLs limit what they can
	// do. Otherwise it admits only nodes.
	DeniesByDefault bool
	SuperUsers      []string
	// CaughtUp reports whether the SCRAM store has the cluster's current credentials. Nil means always.
	CaughtUp func() bool
	// BrokerOnly is set for process.roles=broker, and Controller for process.roles=controller. Neither is set on a node
	// that has both roles.
	BrokerOnly, Controller bool
	// Controllers are the configured host:port addresses of the controllers.
	Controllers []string
	// Dynamic, unless it is nil, returns the listener.name settings of stores and connection limits that override
	// Properties at present. It is called for each connection.
	Dynamic func() Properties

	replays *kerberos.ReplayCache // shared, since a ticket may be valid on several listeners
}

// Node is the security configuration of one node. It is safe for concurrent use.
type Node struct {
	Listeners []*Listener // in the order of Options.Listeners
	Peer      *Peer
	// OpenPeerPort is set if clients authenticate, but the peer listener admits anyone without a setting that says so.
	// It names the setting to add.
	OpenPeerPort error

	options Options
	httpTLS *TLS // nil unless pawl.http.tls is set
}

const httpListener = "HTTP"

// New validates the settings and loads the files that they name. It opens no connection.
// An error about a setting is a *KeyError.
func New(o Options) (*Node, error) {
	o.Properties = withoutEmptyValues(o.Properties)
	o.replays = new(kerberos.ReplayCache)
	s := settings{props: o.Properties}
	n := &Node{options: o}

	// These are the names of Kafka's controller listener and inter-broker listener.
	controllerListener := "CONTROLLER"
	if names := s.getList("controller.listener.names"); len(names) > 0 {
		controllerListener = strings.ToUpper(names[0])
	}
	interBrokerListener := strings.ToUpper(cmp.Or(s.get("inter.broker.listener.name"), s.get("security.inter.broker.protocol")))
	protocolOf, err := resolveListenerProtocols(s, o.Listeners, controllerListener, interBrokerListener)
	if err = cmp.Or(err, checkKeys(o.Properties, protocolOf)); err != nil {
		return nil, err
	}

	if key := (settings{listener: controllerListener}).scopedKey(proxySourcesKey); o.Properties[key] != "" {
		return nil, s.errorf(key, "only a client listener accepts the PROXY protocol")
	}
	for _, name := range o.Listeners {
		l, err := newClientListener(settings{props: o.Properties, listener: name, dynamic: o.Dynamic}, protocolOf[name], o)
		if err != nil {
			return nil, err
		}
		n.Listeners = append(n.Listeners, l)
	}

	if err := n.configurePeer(controllerListener, interBrokerListener, protocolOf); err != nil {
		return nil, err
	}

	if protocolOf[httpListener].TLS() {
		n.httpTLS, err = n.HTTPTLS()
	}
	if p := n.Peer; o.Clustered && p.Listener.Protocol == "SSL" {
		p.clientTLS = n.certificateListeners()
		p.Listener.tls.checkPrincipal = p.checkWorkload
	}
	return n, err
}

// configurePeer sets n.Peer. Its arguments are the names of Kafka's controller and inter-broker listeners, and each
// listener's protocol. The client listeners must be configured first.
func (n *Node) configurePeer(controllerListener, interBrokerListener string, protocolOf map[string]Protocol) (err error) {
	options := n.options
	nodeSettings := settings{props: options.Properties}

	// The peer listener takes the settings of the more secure of the two. mechanismKey is the key of the setting that
	// names its SASL mechanism.
	chosenListener, mechanismKey := peerListenerOf(controllerListener, interBrokerListener, protocolOf)
	if n.Peer, err = newPeer(settings{props: options.Properties, listener: chosenListener},
		protocolOf[chosenListener], mechanismKey, options); err != nil {
		return err
	}
	// The listeners are mixed if the inter-broker listener is secure and the controller listener is explicitly
	// PLAINTEXT. This node's peer listener is then secure, but that of a dedicated controller is plaintext. The
	// operator must say whether the cluster has such controllers; see plaintext_controllers.go.
	controllerProtocol, _ := options.Properties.Protocol(controllerListener)
	hasMixedListeners := chosenListener != controllerListener && controllerProtocol == Plaintext
	if err := n.Peer.configurePlaintextControllers(nodeSettings, hasMixedListeners, options); err != nil {
		return err
	}
	// The peer listener bypasses logins and ACLs. If clients authenticate, it may be plaintext only because the
	// configuration says so, and not by default.
	_, hasExplicitProtocol := options.Properties.Protocol(chosenListener)
	if options.Clustered && n.Authenticates() && !hasExplicitProtocol {
		n.OpenPeerPort = nodeSettings.errorf("listener.security.protocol.map",
			"an open peer listener bypasses logins and ACLs; add %s:SSL or another secure protocol, or %[1]s:PLAINTEXT to accept that", chosenListener)
	}
	// No release has started with ACLs and such a listener, so this error locks no node out after an upgrade.
	if nodeSettings.get("authorizer.class.name") != "" {
		return n.OpenPeerPort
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

// resolveListenerProtocols returns the security protocol of each client listener and of the inter-broker, controller
// and HTTP listeners, by listener name. It also validates listener.security.protocol.map.
func resolveListenerProtocols(s settings, clientListeners []string,
	controllerListener, interBrokerListener string) (map[string]Protocol, error) {
	const mapKey, interBrokerKey = "listener.security.protocol.map", "security.inter.broker.protocol"
	seen := map[string]bool{}
	anySecure := false
	// Every entry of the map must be valid, even if this node does not have its listener.
	for _, pair := range s.getList(mapKey) {
		name, _, _ := strings.Cut(strings.ToUpper(pair), ":")
		name = strings.TrimSpace(name)
		if _, ok := s.props.Protocol(name); !ok || seen[name] {
			return nil, s.errorf(mapKey, "%q: want each listener once, as NAME:PROTOCOL with one of %s", pair, strings.Join(protocols, ", "))
		}
		seen[name] = true
	}

	protocolOf := map[string]Protocol{httpListener: Plaintext}
	if strings.EqualFold(s.get("pawl.http.tls"), "true") {
		protocolOf[httpListener] = "SSL"
	}
	for i, name := range slices.Concat(clientListeners, []string{interBrokerListener, controllerListener}) {
		// The protocol comes from the map, or else from the listener's name if that is a protocol, such as SSL.
		protocol, ok := s.props.Protocol(name)
		if !ok {
			// The listener has no protocol. For a client listener that is an error. The other two default to PLAINTEXT,
			// unless an earlier listener in this loop is secure: a misspelled name must not leave the peer listener of
			// a secured node open. Without controller.listener.names there is no name to misspell, so the controller
			// listener then always gets the default.
			isClientListener := i < len(clientListeners)
			isUnnamedController := name == controllerListener && s.get("controller.listener.names") == ""
			if isClientListener || (anySecure && !isUnnamedController) {
				return nil, s.errorf(mapKey, "listener %s has no protocol", name)
			}
			protocol = Plaintext
		}
		protocolOf[name] = protocol
		if protocol != Plaintext {
			anySecure = true
		}
	}
	// If security.inter.broker.protocol is set, it must agree with the inter-broker listener's protocol.
	if given := s.props[interBrokerKey]; given != "" && !strings.EqualFold(s.get(interBrokerKey), string(protocolOf[interBrokerListener])) {
		return nil, s.errorf(interBrokerKey, "the inter-broker listener %s uses %s", interBrokerListener, protocolOf[interBrokerListener])
	}
	return protocolOf, nil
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
