package admin

import (
	"net/http"

	"github.com/pawlbroker/pawl/broker/admin/internal/access"
)

// registryHandler returns the routes of pawl.registry.listen.
func (s *site) registryHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		access.WriteServiceError(w, access.Errorf(http.StatusNotFound, "no such route"))
	})
}
