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
	from := l.values["advertised.listeners"].from
	_, given := l.values["listeners"]
	// given means that the key listeners is set. fromImage means that advertised.listeners comes from a
	// variable of Kafka's or Bitnami's container image.
	//
	// Two common configurations have names that do not pair up, and the switch repairs them.
	fromImage := from == fromEnvironment+"KAFKA_ADVERTISED_LISTENERS" || from == fromEnvironment+bitnamiPrefix+"ADVERTISED_LISTENERS"
	switch {
	// There is one listener and one advertised address. They belong together even if their names differ,
	// because --listen and --advertise name every address PLAINTEXT. Their protocols must match, unless that
	// name came from --advertise. If only an image's variable was set, the next case applies instead.
	case len(bound) == 1 && len(advertised) == 1 && (given || !fromImage) &&
		(l.protocol(bound[0].name) == l.protocol(advertised[0].name) || from == "--advertise" && advertised[0].name == "PLAINTEXT"):
		advertised[0].name = bound[0].name
	// Addresses are advertised, but the operator has not chosen any to bind. Bind each advertised port on all
	// interfaces, as Kafka's image does.
	case len(advertised) > 0 && (!given || fromImage && l.text("listeners") == imageListeners):
		bound = nil
		for _, e := range advertised {
			_, port, _ := net.SplitHostPort(e.addr)
			bound = append(bound, endpoint{e.name, ":" + port})
		}
	}
	var all []Listener
	for _, e := range bound {
		all = append(all, Listener{Name: e.name, Listen: e.addr})
	}
	for _, e := range advertised {
		i := slices.IndexFunc(all, func(l Listener) bool { return l.Name == e.name })
		if i < 0 {
			return fmt.Errorf("%s: %w: advertised.listeners: %s is not in listeners", from, ErrValue, e.name)
		}
		// As in Kafka, an empty host stands for the machine's name.
		if strings.HasPrefix(e.addr, ":") {
			e.addr = hostname() + e.addr
		}
		// An address that cannot be dialed, such as 0.0.0.0, is an error unless the node has just one
		// listener, without TLS or SASL. In that case checkAdvertised decides, once the node's peers are
		// known.
		if err := checkDialable(e.addr); err != nil && (len(all) > 1 || isSecure(l.protocol(e.name))) {
			return fmt.Errorf("%s: %w: advertised.listeners: %w", from, ErrValue, err)
		}
		all[i].Advertise = e.addr
	}
	if len(all) > 0 {
		s.Listen, s.Advertise = all[0].Listen, all[0].Advertise
	}
	// Listen and Advertise fully describe a sole listener named PLAINTEXT, so Listeners stays nil for it.
	if len(all) != 1 || all[0].Name != "PLAINTEXT" {
		s.Listeners = all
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
		return fmt.Errorf("%s: %w: advertised.listeners: %w", l.values["advertised.listeners"].from, ErrValue, checkDialable(s.Advertise))
	}
	l.warnings = append(l.warnings, fmt.Sprintf("advertised.listeners: %s is not routable; advertising the address that each client connects to", s.Advertise))
	if s.Advertise = ""; s.Listeners != nil {
		s.Listeners[0].Advertise = ""
	}
	return nil
}

// clientEndpoints validates a listener list and returns all but the controller listeners,
// whose place pawl.peer.listen takes.
func (l *loader) clientEndpoints(key string) (all []endpoint, err error) {
	text, from := l.text(key), cmp.Or(l.values[key].from, "default")
	controllers := splitList(strings.ToUpper(l.text("controller.listener.names")))
	for _, item := range splitList(text) {
		name, addr, ok := strings.Cut(item, "://")
		switch name = strings.ToUpper(name); {
		case !ok || name == "" || strings.Contains(name, "*"):
			return nil, fmt.Errorf("%s: %w: %s=%s: want NAME://host:port", from, ErrValue, key, text)
		case hostPort(addr) != nil:
			return nil, fmt.Errorf("%s: %w: %s=%s: %w", from, ErrValue, key, text, hostPort(addr))
		case slices.ContainsFunc(all, func(e endpoint) bool { return e.name == name }):
			return nil, fmt.Errorf("%s: %w: %s has two listeners named %s", from, ErrValue, key, name)
		case !slices.Contains(controllers, name):
			all = append(all, endpoint{name, addr})
		}
	}
	return all, nil
}
