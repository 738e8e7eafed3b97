package authorizer

import (
	"net/netip" //pawl:allow os it only parses and compares addresses
	"strings"
)

// host is a client's address.
type host struct {
	text string
	addr netip.Addr // invalid if text is not an IP address
}

func parseHost(text string) host {
	addr, _ := netip.ParseAddr(text)
	return host{text, addr.Unmap().WithZone("")}
}

// matches reports whether the host of an ACL, which is "*", an address or a CIDR range,
// covers h. Addresses are compared by value, because Java and Go print IPv6 differently.
func (h host) matches(pattern string) bool {
	if pattern == wildcard || pattern == h.text {
		return true
	}
	if strings.Contains(pattern, "/") {
		prefix, err := netip.ParsePrefix(pattern)
		return err == nil && prefix.Contains(h.addr)
	}
	return h.addr.IsValid() && parseHost(pattern).addr == h.addr
}

// validHost reports whether pattern is valid as the host of an ACL. An IPv4-mapped IPv6 range is not:
// client addresses are unmapped before they are compared, so it would match none.
func validHost(pattern string) bool {
	if !strings.Contains(pattern, "/") {
		return pattern != ""
	}
	prefix, err := netip.ParsePrefix(pattern)
	return err == nil && !prefix.Addr().Is4In6()
}
