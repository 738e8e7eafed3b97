// Package listeners publishes and looks up the addresses of named client listeners. A client that is
// connected to one listener of a broker must be told the addresses of the corresponding listeners of the
// other brokers.
//
// A broker with a single plaintext listener publishes nothing, since its registration has the address. Any
// other broker publishes a list such as "*IN://a:9092,OUT://b:9094". The list is stored as a per-broker
// config, which every release can read.
//
// Listeners correspond if they have the same name. In addition, the star marks a broker's first plaintext
// listener, which corresponds to the only listener of any broker without a list, whatever its name. That rule
// lets an operator add listeners one node at a time.
package listeners

import (
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	// ConfigKey is the per-broker config that holds the list.
	ConfigKey = "pawl.registered.listeners"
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

// Encode returns the list that a broker publishes, or "" if its only listener is plaintext.
func Encode(endpoints []Endpoint) string {
	if len(endpoints) == 1 && endpoints[0].Plaintext {
		return ""
	}
	var items []string
	starred := false
	for _, e := range endpoints {
		item := e.Name + "://" + e.Host + ":" + strconv.Itoa(int(e.Port))
		if e.Plaintext && !starred {
			item = "*" + item
			starred = true
		}
		items = append(items, item)
	}
	return strings.Join(items, ",")
}

// findEndpoint returns the endpoint of a list that has the given name, or the starred one for "*". It returns false
// if there is none or its address is malformed. Plaintext is set only for the starred endpoint.
func findEndpoint(list, name string) (Endpoint, bool) {
	for item := range strings.SplitSeq(list, ",") {
		item, starred := strings.CutPrefix(item, "*")
		itemName, addr, _ := strings.Cut(item, "://")
		matches := itemName == name || (starred && name == "*")
		if !matches {
			continue
		}
		colon := strings.LastIndexByte(addr, ':')
		port, err := strconv.ParseUint(addr[colon+1:], 10, 16)
		e := Endpoint{Name: itemName, Host: addr[:max(colon, 0)], Port: int32(port), Plaintext: starred}
		return e, colon > 0 && err == nil
	}
	return Endpoint{}, false
}

// Resolve returns the address at which a client can reach the broker node. The client is connected to the
// broker self, on the listener called name. host and port are the address in node's registration. Resolve
// returns false if node has no corresponding listener.
func Resolve(image metadata.Image, self metadata.NodeID, name string, node metadata.NodeID, host string, port int32) (string, int32, bool) {
	if name == "" {
		return host, port, true
	}
	// The internal and HTTP listeners serve clients that authenticate as a node of the cluster. They get the
	// address of node's peer listener, if it has one.
	if name == wire.InternalListener || name == wire.HTTPListener {
		if b, ok := image.Broker(node); ok && b.PeerPort != 0 {
			return b.PeerHost, b.PeerPort, true
		}
		return host, port, true
	}
	nodeList, _ := image.BrokerConfig(node, ConfigKey)
	if e, ok := findEndpoint(nodeList, name); ok {
		return e.Host, e.Port, true
	}
	// node publishes no listener of that name. It can still have a corresponding one if at least one of the
	// two brokers has no list.
	selfList, _ := image.BrokerConfig(self, ConfigKey)
	if nodeList == "" {
		// node has only its registered address. It applies if self has no list either, or if the client is
		// on self's starred listener.
		e, _ := findEndpoint(selfList, name)
		return host, port, selfList == "" || e.Plaintext
	}
	// node has a list. Its starred listener applies only if self has none.
	e, ok := findEndpoint(nodeList, "*")
	return e.Host, e.Port, ok && selfList == ""
}
