package admin

import (
	"log/slog"
	"net/http"

	"github.com/pawlbroker/pawl/broker/server/standalone"
)

// Handler returns the routes of pawl.http.listen with the default Config, for tests that need no socket.
func Handler(b *standalone.Broker) http.Handler {
	return newSite(b, Config{}, newAuthority(b), slog.New(slog.DiscardHandler)).routes()
}
