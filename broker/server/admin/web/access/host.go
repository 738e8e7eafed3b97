package access

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// CheckHost rejects a request whose Host header is a DNS name that is not allowed. This prevents DNS
// rebinding, in which a web page points its own domain at this server to read it through a visitor's
// browser. Any IP address passes, since it cannot be rebound. So does any name if login is required, since
// the page has no credentials.
func (g *Guard) CheckHost(r *http.Request) error {
	host := hostOf(r)
	_, err := netip.ParseAddr(host)
	isIP := err == nil
	matches := func(allowed string) bool { return allowed == "*" || strings.EqualFold(allowed, host) }
	if g.cfg.LoginRequired || isIP || host == "localhost" || slices.ContainsFunc(g.cfg.AllowedHosts, matches) {
		return nil
	}
	return Errorf(http.StatusForbidden, "host %.255q is not allowed: use an IP address, or add it to pawl.http.allowed.hosts", host)
}

// isLocal reports whether a request comes from this machine, and neither through a
// proxy that identifies itself nor on behalf of another site's page.
func isLocal(r *http.Request) bool {
	for _, header := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip", "Via"} {
		if r.Header.Get(header) != "" {
			return false
		}
	}
	host := hostOf(r)
	ip, _ := netip.ParseAddr(host) // the zero Addr is not loopback
	hostIsLocal := host == "localhost" || ip.IsLoopback()
	isCrossSite := r.Header.Get("Sec-Fetch-Site") == "cross-site"
	return remoteAddr(r).IsLoopback() && hostIsLocal && !isCrossSite
}

func hostOf(r *http.Request) string { return strings.ToLower((&url.URL{Host: r.Host}).Hostname()) }

func remoteAddr(r *http.Request) netip.Addr {
	remote, _ := netip.ParseAddrPort(r.RemoteAddr)
	return remote.Addr().Unmap()
}
