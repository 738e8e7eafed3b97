package config

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// binding is an address on which the node listens, and the setting that gives it.
type binding struct{ key, addr string }

// checkPorts rejects two settings that need the same port.
func (l *loader) checkPorts(s *Serve) error {
	var bound []binding
	for _, listener := range s.clientListeners() {
		bound = append(bound, binding{"listeners", listener.Listen})
	}
	voter := slices.IndexFunc(s.Controllers, func(c Controller) bool { return c.ID == s.NodeID })
	switch {
	case l.value("pawl.peer.listen") != "":
		bound = append(bound, binding{"pawl.peer.listen", s.PeerListen})
	case s.PeerListen != "":
		bound = append(bound, binding{"listeners", s.PeerListen})
	case voter >= 0 && s.hasOtherVoters(): // a sole voter keeps this port closed
		bound = append(bound, binding{votersKey, net.JoinHostPort(s.Controllers[voter].Host, fmt.Sprint(s.Controllers[voter].Port))})
	}
	if movesAway := s.HTTPFallback && slices.ContainsFunc(bound, binding{addr: s.HTTP}.clashes); !movesAway {
		bound = append(bound, binding{"pawl.http.listen", s.HTTP})
	}
	bound = append(bound, binding{"pawl.registry.listen", s.Registry}, binding{"pawl.proxy.listen", s.Proxy})
	for i, b := range bound {
		if j := slices.IndexFunc(bound[:i], b.clashes); j >= 0 {
			source := cmp.Or(l.values[b.key].source, l.values[bound[j].key].source) // one of them may be a default
			return fmt.Errorf("%s: %w: %s: %s clashes with %s (%s); choose another port", source, ErrValue, b.key, b.addr, bound[j].key, bound[j].addr)
		}
	}
	return nil
}

// clashes reports whether two listeners bind the same port of one address. It resolves no name but localhost.
func (b binding) clashes(other binding) bool {
	canonical := func(addr string) (host string, port int) {
		port, _ = strconv.Atoi(portOf(addr))
		host = strings.ToLower(hostOf(addr))
		if ip := net.ParseIP(host); ip != nil {
			host = ip.String()
		} else if host == "localhost" {
			host = "127.0.0.1"
		}
		return host, port
	}
	host, port := canonical(b.addr)
	otherHost, otherPort := canonical(other.addr)
	return port == otherPort && port != 0 && (host == otherHost || isWildcard(b.addr) || isWildcard(other.addr))
}
