package config

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
)

// Listener is a named client listener.
type Listener struct {
	Name              string
	Listen, Advertise string // host:port to bind, and to publish to clients
}

// imageListeners is the value of listeners that pawl's container image sets by default.
const imageListeners = "PLAINTEXT://0.0.0.0:9092"

// readListeners stores the client listeners in s. It takes the addresses to bind from the key listeners and
// those to publish from advertised.listeners, and pairs them by listener name. Errors name the file, flag or
// variable that the faulty setting came from.
func (l *loader) readListeners(s *Serve) error {
	bound, err := l.clientEndpoints("listeners")
	advertised, advertisedErr := l.clientEndpoints("advertised.listeners")
	if err = cmp.Or(err, advertisedErr); err != nil {
		return err
	}
	source := l.values["advertised.listeners"].source
	_, hasListeners := l.values["listeners"]
	// fromImage means that advertised.listeners comes from a variable of Kafka's or Bitnami's container image.
	fromImage := source == environmentSource+"KAFKA_ADVERTISED_LISTENERS" || source == environmentSource+bitnamiPrefix+"ADVERTISED_LISTENERS"

	// solePair means that a sole listener and a sole advertised address belong together even if their names
	// differ, as they may because --listen and --advertise name every address PLAINTEXT. The two must have
	// the same protocol, unless the advertised address got the name PLAINTEXT from --advertise.
	solePair := false
	if len(bound) == 1 && len(advertised) == 1 {
		sameProtocol := l.protocol(bound[0].name) == l.protocol(advertised[0].name)
		namedByFlag := source == "--advertise" && advertised[0].name == "PLAINTEXT"
		solePair = sameProtocol || namedByFlag
	}
	// Repair the two common configurations whose names do not pair up.
	switch {
	// Give a sole pair the same name. If listeners is unset and the advertised address comes from an image's
	// variable, the next case applies instead.
	case solePair && (hasListeners || !fromImage):
		advertised[0].name = bound[0].name
	// Addresses are advertised, but the operator has not chosen any to bind. Bind each advertised port on all
	// interfaces, as Kafka's image does.
	case len(advertised) > 0 && (!hasListeners || fromImage && l.value("listeners") == imageListeners):
		bound = nil
		for _, e := range advertised {
			_, port, _ := net.SplitHostPort(e.addr)
			bound = append(bound, endpoint{e.name, ":" + port})
		}
	}

	var listeners []Listener
	for _, e := range bound {
		listeners = append(listeners, Listener{Name: e.name, Listen: e.addr})
	}
	for _, e := range advertised {
		i := slices.IndexFunc(listeners, func(l Listener) bool { return l.Name == e.name })
		if i < 0 {
			return fmt.Errorf("%s: %w: advertised.listeners: %s is not in listeners", source, ErrValue, e.name)
		}
		// As in Kafka, an empty host stands for the machine's name.
		if strings.HasPrefix(e.addr, ":") {
			e.addr = hostname() + e.addr
		}
		// An address that cannot be dialed, such as 0.0.0.0, is an error unless the node has just one
		// listener, without TLS or SASL. In that case checkAdvertised decides, once the node's peers are
		// known.
		if err := checkDialable(e.addr); err != nil && (len(listeners) > 1 || isSecure(l.protocol(e.name))) {
			return fmt.Errorf("%s: %w: advertised.listeners: %w", source, ErrValue, err)
		}
		listeners[i].Advertise = e.addr
	}
	if len(listeners) > 0 {
		s.Listen, s.Advertise = listeners[0].Listen, listeners[0].Advertise
	}
	// Listen and Advertise fully describe a sole listener named PLAINTEXT, so Listeners stays nil for it.
	if len(listeners) != 1 || listeners[0].Name != "PLAINTEXT" {
		s.Listeners = listeners
	}
	return nil
}

// checkAdvertised rejects a wildcard as the advertised address of a node that has or may have peers. For a
// single node it clears the address, so that each client is told the address that it connected to.
func (l *loader) checkAdvertised(s *Serve) error {
	if s.Advertise == "" || !isWildcard(s.Advertise) {
		return nil
	}
	if s.PeerListen != "" || s.hasOtherVoters() {
		return fmt.Errorf("%s: %w: advertised.listeners: %w", l.values["advertised.listeners"].source, ErrValue, checkDialable(s.Advertise))
	}
	l.warnings = append(l.warnings, fmt.Sprintf("advertised.listeners: %s is not routable; advertising the address that each client connects to", s.Advertise))
	s.Advertise = ""
	if s.Listeners != nil {
		s.Listeners[0].Advertise = ""
	}
	return nil
}

// clientEndpoints validates a listener list and returns all but the controller listeners,
// whose place pawl.peer.listen takes.
func (l *loader) clientEndpoints(key string) (clients []endpoint, err error) {
	text := l.value(key)
	source := cmp.Or(l.values[key].source, "default")
	controllers := splitList(strings.ToUpper(l.value("controller.listener.names")))
	for _, item := range splitList(text) {
		name, addr, ok := strings.Cut(item, "://")
		name = strings.ToUpper(name)
		switch {
		case !ok || name == "" || strings.Contains(name, "*"):
			return nil, fmt.Errorf("%s: %w: %s=%s: want NAME://host:port", source, ErrValue, key, text)
		case checkHostPort(addr) != nil:
			return nil, fmt.Errorf("%s: %w: %s=%s: %w", source, ErrValue, key, text, checkHostPort(addr))
		case slices.ContainsFunc(clients, func(e endpoint) bool { return e.name == name }):
			return nil, fmt.Errorf("%s: %w: %s has two listeners named %s", source, ErrValue, key, name)
		case !slices.Contains(controllers, name):
			clients = append(clients, endpoint{name, addr})
		}
	}
	return clients, nil
}
