package admin

import (
	"log/slog"
	"net/http"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

// StartDetached is like Start, for fault injection. b only stores the schemas. The HTTP proxy is an anonymous client of
// another cluster, which has the PLAINTEXT listeners brokers and whose metadata image returns. A request gets the
// status 503 if fails returns true for its service, which is "registry" or "proxy".
func StartDetached(b *standalone.Broker, addrs Addresses, brokers []string, image func() metadata.Image, fails func(service string) bool) (*Servers, error) {
	site := newSite(b, Config{}, newAuthority(b), slog.New(slog.DiscardHandler))
	site.cluster, site.fails = detachedCluster{b, brokers, image}, fails
	return startServers(site, addrs)
}

type detachedCluster struct {
	*standalone.Broker
	brokers []string
	image   func() metadata.Image
}

func (d detachedCluster) Metadata() (metadata.Image, []metadata.NodeID) { return d.image(), nil }

func (d detachedCluster) ClientOptionsFor(_, _ string) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(d.brokers...), kgo.AlwaysRetryEOF()}
}

// withFaults fails the requests that s.fails selects.
func (s *site) withFaults(service string, handler http.Handler) http.Handler {
	if s.fails == nil {
		return handler
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.fails(service) {
			access.WriteServiceError(w, access.Errorf(http.StatusServiceUnavailable, "injected fault: the %s is unavailable", service))
			return
		}
		handler.ServeHTTP(w, r)
	})
}
