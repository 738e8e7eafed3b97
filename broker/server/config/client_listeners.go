package config

import (
	"cmp"
	"fmt"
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
	bound = l.alignListeners(bound, advertised)

	source := l.values["advertised.listeners"].source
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

// alignListeners repairs the two common configurations in which the names of the bound and the advertised endpoints do
// not pair up. It returns the endpoints to bind, and may rename an advertised one in place.
func (l *loader) alignListeners(bound, advertised []endpoint) []endpoint {
	source := l.values["advertised.listeners"].source
	_, hasListeners := l.values["listeners"]
	// fromImage means that advertised.listeners comes from a variable of Kafka's or Bitnami's container image.
	fromImage := source == environmentSource+"KAFKA_ADVERTISED_LISTENERS" ||
		source == environmentSource+bitnamiPrefix+"ADVERTISED_LISTENERS"

	// Give a sole pair the same name, unless it consists of an image's variable and the default of listeners.
	if l.isSolePair(bound, advertised) && (hasListeners || !fromImage) {
		advertised[0].name = bound[0].name
		return bound
	}
	bindsDefault := !hasListeners || (fromImage && l.value("listeners") == imageListeners)
	if len(advertised) == 0 || !bindsDefault {
		return bound
	}
	// The operator has chosen only addresses to advertise. Bind their ports on all interfaces, as Kafka's image does.
	var derived []endpoint
	for _, e := range advertised {
		derived = append(derived, endpoint{e.name, ":" + portOf(e.addr)})
	}
	return derived
}

// isSolePair reports whether there is one listener and one advertised address, and they belong together. Their names
// may differ, because --listen and --advertise name every address PLAINTEXT.
func (l *loader) isSolePair(bound, advertised []endpoint) bool {
	if len(bound) != 1 || len(advertised) != 1 {
		return false
	}
	sameProtocol := l.protocol(bound[0].name) == l.protocol(advertised[0].name)
	namedByFlag := l.values["advertised.listeners"].source == "--advertise" && advertised[0].name == "PLAINTEXT"
	return sameProtocol || namedByFlag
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
