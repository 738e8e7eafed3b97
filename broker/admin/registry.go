package admin

import (
	"net/http"

	"github.com/pawlbroker/pawl/broker/internal/registry/registryhttp"
	"github.com/pawlbroker/pawl/broker/internal/registry/schemas"
)

// registryHandler returns the routes of pawl.registry.listen.
func (s *site) registryHandler() http.Handler {
	return registryhttp.Handler(s.schemas(), s.broker.Identity().ClusterID)
}

// schemas returns the node's client of the schema registry. Call it while the handlers are built.
func (s *site) schemas() *schemas.Service {
	if s.schemaService == nil {
		s.schemaService = schemas.For(s.broker)
		s.closers = append(s.closers, s.schemaService.Close)
	}
	return s.schemaService
}
