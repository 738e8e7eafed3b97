package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/httpconfig"
)

// httpServer returns the pawl.http settings, except for the address.
func (l *loader) httpServer() httpconfig.Config {
	enabled := func(key string) bool { return strings.EqualFold(l.value(key), "true") }
	return httpconfig.Config{
		TLS:            enabled("pawl.http.tls"),
		RequireLogin:   l.value("pawl.http.auth") == "required",
		PublicMetrics:  enabled("pawl.http.metrics.public"),
		DisableConsole: !enabled("pawl.http.console"),
		ConsoleWrite:   enabled("pawl.http.console.write"),
		DisablePprof:   !enabled("pawl.http.pprof"),
		AllowedHosts:   slices.Collect(strings.FieldsSeq(strings.ReplaceAll(l.value("pawl.http.allowed.hosts"), ",", " "))),
	}
}

// checkHTTPServices rejects settings of the console, the registry and the proxy that cannot work together
// with the others.
func (l *loader) checkHTTPServices(s *Serve) error {
	invalid := func(key, format string, args ...any) error {
		return fmt.Errorf("%s: %w: %s: %s", l.values[key].source, ErrValue, key, fmt.Sprintf(format, args...))
	}
	if s.HTTPServer.ConsoleWrite && (s.HTTPServer.DisableConsole || s.HTTP == "") {
		return invalid("pawl.http.console.write", "the console is off; it needs pawl.http.listen and pawl.http.console=true")
	}

	type binding struct{ key, addr string }
	bound := []binding{{"listeners", s.Listen}, {"pawl.http.listen", s.HTTP}, {"the peer listener", s.PeerListen}}
	for _, listener := range s.Listeners {
		bound = append(bound, binding{"listeners", listener.Listen})
	}
	for _, c := range s.Controllers {
		if c.ID == s.NodeID && s.PeerListen == "" {
			bound = append(bound, binding{"the peer listener", net.JoinHostPort(c.Host, fmt.Sprint(c.Port))})
		}
	}
	for _, service := range []binding{{"pawl.registry.listen", s.Registry}, {"pawl.proxy.listen", s.Proxy}} {
		if service.addr == "" {
			continue
		}
		if s.Role == metadata.ControllerRole {
			return invalid(service.key, "a node with process.roles=controller serves no clients; set it on the brokers")
		}
		for _, other := range bound {
			if addressesClash(service.addr, other.addr) {
				return invalid(service.key, "%s clashes with %s (%s); choose another port", service.addr, other.key, other.addr)
			}
		}
		bound = append(bound, service)
	}
	return nil
}

// addressesClash reports whether two listeners are certain to bind the same port of one address.
func addressesClash(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	isWildcard := func(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
	return portA == portB && portA != "0" && (hostA == hostB || isWildcard(hostA) || isWildcard(hostB))
}

// checkHTTPAuthMode validates pawl.http.auth.
func checkHTTPAuthMode(value string) error {
	if value != "auto" && value != "required" {
		return errors.New("want auto or required")
	}
	return nil
}

// checkHostNames validates pawl.http.allowed.hosts.
func checkHostNames(value string) error {
	for name := range strings.SplitSeq(value, ",") {
		if name = strings.TrimSpace(name); name != "*" && strings.ContainsAny(name, ":/* ") {
			return fmt.Errorf("%q: want a DNS name without scheme or port, or *", name)
		}
	}
	return nil
}
