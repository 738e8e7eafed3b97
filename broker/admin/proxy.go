package admin

import (
	"context"
	"net/http"

	"github.com/pawlbroker/pawl/broker/internal/httpproxy"
	"github.com/pawlbroker/pawl/broker/internal/registry/schemas"
	"github.com/pawlbroker/pawl/broker/internal/web/access"
	"github.com/pawlbroker/pawl/internal/registry"
	"github.com/pawlbroker/pawl/internal/registry/registrywire"
	"github.com/pawlbroker/pawl/internal/registry/schema"
)

// proxyHandler returns the routes of pawl.proxy.listen.
func (s *site) proxyHandler() http.Handler {
	proxy := httpproxy.New(s.broker, proxyRegistry{s.schemas()})
	s.closers = append(s.closers, proxy.Close)
	s.broker.WatchLimits(proxy.ConsumerLimits)
	return proxy
}

// proxyRegistry implements httpproxy.Registry.
type proxyRegistry struct{ *schemas.Service }

func (r proxyRegistry) Register(ctx context.Context, caller access.Caller, subject string, format schema.Format, text string) (schema.ID, error) {
	registered, err := r.As(caller).Register(ctx, registry.Submission{
		Subject: subject,
		Content: registrywire.Content{Format: format, Text: text},
	})
	return registered.Schema.ID, err
}

func (r proxyRegistry) CheckRead(ctx context.Context, caller access.Caller, id schema.ID) error {
	_, err := r.As(caller).Schema(ctx, id)
	return err
}
