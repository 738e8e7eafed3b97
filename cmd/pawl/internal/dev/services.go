package dev

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/sys/ports"
)

// The conventional ports of the first node. Each further node's are servicePortStep higher, which leaves
// 8083 to Kafka Connect.
const (
	registryPort    = 8081
	proxyPort       = 8082
	servicePortStep = 10
)

// enableServices turns on each node's schema registry, HTTP proxy and writing console, except where set, the
// values of --set, says otherwise. Only a cluster on the default client port takes the conventional ports,
// so that a second cluster leaves them to the first.
func enableServices(nodes []node, set []string, reservations *ports.Reservations) error {
	values := map[string]string{}
	for _, pair := range set {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = strings.TrimSpace(value)
	}
	conventional := strings.HasSuffix(nodes[0].Listen, ":9092")
	reserveNodePorts(reservations, nodes)
	for i := range nodes {
		n := &nodes[i]
		services := []struct {
			key  string
			port int
			addr *string
		}{
			{"pawl.registry.listen", registryPort, &n.Registry},
			{"pawl.proxy.listen", proxyPort, &n.Proxy},
		}
		for _, service := range services {
			if addr, isSet := values[service.key]; isSet {
				if addr != "" && len(nodes) > 1 {
					return cli.Usage("--set %s: %d nodes cannot share an address; add --nodes 1, or leave the value empty to turn it off", service.key, len(nodes))
				}
				*service.addr = addr
				continue
			}
			preferred := 0
			if conventional {
				preferred = service.port + i*servicePortStep
			}
			addr, err := reserveServicePort(reservations, preferred)
			if err != nil {
				return fmt.Errorf("find a port for %s: %w", service.key, err)
			}
			*service.addr = addr
			n.settings = append(n.settings, service.key+"="+addr)
		}
		if !strings.EqualFold(values["pawl.http.console"], "false") {
			n.settings = append(n.settings, "pawl.http.console.write=true")
		}
	}
	return nil
}

// reserveServicePort returns the address of the preferred port, or of a free one if that is 0 or in use.
func reserveServicePort(reservations *ports.Reservations, preferred int) (string, error) {
	if preferred != 0 && reservations.Reserve(preferred) == nil {
		return ports.Address(preferred), nil
	}
	port, err := reservations.ReserveAny()
	return ports.Address(port), err
}

// reserveNodePorts keeps the services off the ports on which the nodes will listen.
func reserveNodePorts(reservations *ports.Reservations, nodes []node) {
	for _, n := range nodes {
		_, portText, _ := net.SplitHostPort(n.Listen) // planNodes has checked it
		port, _ := strconv.Atoi(portText)
		for _, offset := range []int{0, peerPortOffset, proxiedPortOffset, httpPortOffset} {
			reservations.Reserve(port + offset) // if this fails, no service can reserve the port either
		}
	}
}
