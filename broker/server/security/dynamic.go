package security

// This file applies the listeners' dynamic settings (KIP-226). They come from a client, so their values are taken
// literally, and they reach only the files that the node's own configuration offers.

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"
)

const storesDirKey = "pawl.ssl.stores.dir"

// dynamicValues returns the present result of Options.Dynamic.
func (s settings) dynamicValues() Properties {
	if s.dynamic == nil {
		return nil
	}
	return s.dynamic()
}

// Limits returns MaxConnections and ConnectionsPerSecond, or the dynamic settings that override them.
func (l *Listener) Limits() (connections, perSecond int) {
	s := settings{props: l.settings.dynamicValues(), listener: l.Name}
	connections = cmp.Or(int(s.getInt("max.connections")), l.MaxConnections)
	return connections, cmp.Or(int(s.getInt("max.connection.creation.rate")), l.ConnectionsPerSecond)
}

// CheckDynamic returns an error unless the node could apply dynamic, the next result of Options.Dynamic. changed are the
// keys that a request sets or deletes. It changes nothing, and its error contains no secret.
func (n *Node) CheckDynamic(dynamic Properties, changed []string) error {
	var affected []*reloader
	hasNewValue := map[*reloader]bool{}
	for _, key := range changed {
		r, err := n.storeOf(key)
		value, isSet := dynamic[key]
		if isSet && r != nil {
			hasNewValue[r] = true
			err = n.checkDynamicStore(r.settings, key, value)
		}
		if isSet && err != nil { // a key without effect may be deleted
			return &KeyError{key, err}
		}
		if r != nil && !slices.Contains(affected, r) {
			affected = append(affected, r)
		}
	}
	for _, r := range affected {
		old := r.get()
		next, err := r.replacement(old, dynamic)
		if err == nil && next.pair != nil && hasNewValue[r] { // a deletion may restore any host
			err = n.checkAdvertisedHost(old, next)
		}
		if err != nil {
			return fmt.Errorf("the %s of listener %s: %w", r.kind, r.settings.listener, err)
		}
	}
	return nil
}

// checkAdvertisedHost rejects a key store that, unlike the old one, would fail the clients' check of the host name.
func (n *Node) checkAdvertisedHost(old, next *loadedStore) error {
	for _, l := range n.Listeners {
		match := func(s *loadedStore) error { return matchHost([]*x509.Certificate{s.pair.Leaf}, l.AdvertisedHost) }
		if l.Name != old.Listener || l.AdvertisedHost == "" || match(old) != nil {
			continue
		}
		if err := match(next); err != nil {
			return fmt.Errorf("it does not cover the advertised host: %w", err)
		}
	}
	return nil
}

// storeOf returns the store that a dynamic setting changes, or nil for a limit. It fails if the setting would have no effect.
func (n *Node) storeOf(key string) (*reloader, error) {
	name, _, base := splitKey(key)
	i := slices.IndexFunc(n.Listeners, func(l *Listener) bool { return strings.EqualFold(l.Name, name) })
	if i < 0 {
		return nil, errors.New("this node has no listener of that name for clients")
	}
	switch t := n.Listeners[i].tls; {
	case slices.Contains(limitKeys, base):
		return nil, nil
	case t == nil:
		return nil, errors.New("the listener does not use TLS")
	case strings.HasPrefix(base, "ssl.key"):
		return t.keyStore, nil
	case t.trustStore == nil:
		return nil, errors.New("the listener was started without a trust store")
	default:
		return t.trustStore, nil
	}
}

// checkDynamicStore has the rules for one value that need no file.
func (n *Node) checkDynamicStore(s settings, key, value string) error {
	_, _, base := splitKey(key)
	isInline := slices.Contains(storeForms["keystore"][inlineForm], base) || slices.Contains(storeForms["truststore"][inlineForm], base)
	isPEM := utf8.ValidString(value) && strings.Contains(value, "-----BEGIN ") && strings.HasSuffix(strings.TrimSpace(value), "-----")
	switch {
	case isPath(base) && value == s.get(base): // how Kafka's operators have a file reloaded
	case n.options.Clustered && n.Peer.Listener.Name == s.listener:
		return errors.New("the peer port has this listener's stores, and needs them before it can read dynamic settings; replace the file instead")
	case s.get(storesDirKey) == "": // the listener would serve its former stores at each start; see NeedsMetadata
		return fmt.Errorf("dynamic stores need %s in the node's configuration", storesDirKey)
	case isInline && value != "" && (!isPEM || strings.Contains(value, "ENCRYPTED PRIVATE KEY")): // the sender would choose the cost of decoding
		return errors.New("want unencrypted PEM text; ${...} is not resolved in a dynamic setting")
	}
	return nil
}

var errForeignLocation = errors.New("a dynamic location must be the one in the node's configuration, or within its " + storesDirKey)

// readDynamicStore reads a file that only a dynamic setting names. It rejects a path outside pawl.ssl.stores.dir by its
// text, so the error does not tell whether that file exists.
func (s settings) readDynamicStore(path string) ([]byte, error) {
	dir := s.get(storesDirKey)
	name, err := filepath.Rel(dir, path)
	if dir == "" || err != nil || !filepath.IsLocal(name) {
		return nil, errForeignLocation
	}
	return readWithin(dir, name, storesDirKey)
}
