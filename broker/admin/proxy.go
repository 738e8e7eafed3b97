package admin

import (
	"net/http"

	"github.com/pawlbroker/pawl/broker/admin/internal/access"
)

// proxyHandler returns the routes of pawl.proxy.listen.
func (s *site) proxyHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		access.WriteServiceError(w, access.Errorf(http.StatusNotFound, "no such route"))
	})
}
