// Package listeners publishes and looks up the addresses of named client listeners.
//
// A broker with a single plaintext listener publishes nothing: its registration has the
// address. Any other broker publishes a list such as "*IN://a:9092,OUT://b:9094", in
// which the star marks its first plaintext listener. That one corresponds to the listener
// of the brokers without a list, whatever their name for it, so listeners can be added
// node by node. The list is stored as a per-broker config, which every release can read.
package listeners

import (
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	// Config is the per-broker config that holds the list.
	Config = "pawl.registered.listeners"
	// Tag is the field of a registration or heartbeat that carries the list.
	Tag = wire.FirstTag + 30
)

// Endpoint is the advertised address of a listener.
type Endpoint struct {
	Name      string
	Host      string
	Port      int32
	Plaintext bool
}

// Encode returns the list that a broker publishes.
func Encode(endpoints []Endpoint) string {
	if len(endpoints) == 1 && endpoints[0].Plaintext {
		return ""
	}
	var items []string
	star := "*"
	for _, e := range endpoints {
		item := e.Name + "://" + e.Host + ":" + strconv.Itoa(int(e.Port))
		if e.Plaintext {
			item, star = star+item, ""
		}
		items = append(items, item)
	}
	return strings.Join(items, ",")
}

// find returns the endpoint of a list with a name, or the starred one for "*".
func find(list, name string) (Endpoint, bool) {
	for item := range strings.SplitSeq(list, ",") {
		item, starred := strings.CutPrefix(item, "*")
		if own, addr, _ := strings.Cut(item, "://"); own == name || starred && name == "*" {
			colon := strings.LastIndexByte(addr, ':')
			port, err := strconv.ParseUint(addr[colon+1:], 10, 16)
			return Endpoint{own, addr[:max(colon, 0)], int32(port), starred}, colon > 0 && err == nil
		}
	}
	return Endpoint{}, false
}

// Resolve returns the address of a broker for a client of the named listener of broker
// self, or false if it has no such listener. host and port are its registered address.
func Resolve(m metadata.Image, self metadata.NodeID, name string, node metadata.NodeID, host string, port int32) (string, int32, bool) {
	// Without a name, use the registered address. A client of the internal listener gets the peer
	// address.
	if name == "" || name == wire.InternalListener {
		// Below this level a peer listener may not accept internal clients.
		if b, ok := m.Broker(node); ok && name != "" && b.PeerPort != 0 && m.FeatureLevel() >= metadata.LevelOperations {
			return b.PeerHost, b.PeerPort, true
		}
		return host, port, true
	}
	list, _ := m.BrokerConfig(node, Config)
	if e, ok := find(list, name); ok {
		return e.Host, e.Port, true
	}
	// The broker has no listener of that name. If exactly one of the two brokers publishes a list, its
	// starred listener corresponds to the other's only listener. If neither does, their only listeners
	// correspond.
	own, _ := m.BrokerConfig(self, Config)
	if list == "" {
		e, _ := find(own, name)
		return host, port, own == "" || e.Plaintext
	}
	e, ok := find(list, "*")
	return e.Host, e.Port, ok && own == ""
}
