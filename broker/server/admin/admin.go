// Package admin serves a broker's console, metrics, health checks and profiles over HTTP, and on
// listeners of their own its schema registry and HTTP proxy.
package admin

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/admin/internal/console"
	"github.com/pawlbroker/pawl/broker/server/admin/internal/metrics"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/internal/httpconfig"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

const (
	// maxReasons is how many reasons to wait /safe-to-restart gives.
	maxReasons = 20
	// These bound the memory of concurrent requests. One address gets half, and its further requests wait.
	maxScrapes  = 4
	maxProfiles = 8
)

// Config holds the pawl.http settings. The zero value is their defaults.
type Config = httpconfig.Config

// loginRequired reports whether HTTP clients must authenticate: if the setting says so, if a client
// listener authenticates, or, on a node without client listeners, if the peer listener is secured.
func loginRequired(c Config, b *standalone.Broker) bool {
	sec := b.Security()
	if c.RequireLogin || sec.Authenticates() {
		return true
	}
	return isControllerOnly(b) && sec.Peer.Listener.Protocol != security.Plaintext
}

// isControllerOnly reports whether the node is a dedicated controller or has no client listener.
func isControllerOnly(b *standalone.Broker) bool {
	return b.Identity().Role == metadata.ControllerRole || len(b.Security().Listeners) == 0
}

// routes returns the handler of pawl.http.listen.
func (s *site) routes() http.Handler {
	mux := http.NewServeMux()
	s.register(mux)
	// An address that the Kafka listeners reject may use only the listed paths, which probes and scrapers
	// need.
	return s.guard.RequireAllowedAddress(mux, "/live", "/ready", "/metrics", "/safe-to-restart")
}

func (s *site) register(mux console.Mux) {
	b, cfg, guard := s.broker, s.cfg, s.guard
	mux.HandleFunc("GET /live", serveLive)
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) {
		reason := b.NotReady()
		if reason == "" && r.URL.Query().Has("in-sync") {
			reason = b.NotInSync()
		}
		if reason != "" {
			http.Error(w, reason, http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})

	// These two reveal the names of topics and groups.
	monitoring := map[string]http.Handler{
		"GET /metrics":         access.NewSlots("scrapes", maxScrapes, maxScrapes/2).PerAddress(metrics.Handler(b, &s.metrics)),
		"GET /safe-to-restart": safeToRestart(b),
	}
	for pattern, handler := range monitoring {
		if !cfg.PublicMetrics {
			handler = guard.RequireClusterDescribe(handler)
		}
		mux.Handle(pattern, handler)
	}
	if !cfg.DisablePprof {
		slots := access.NewSlots("profiles", maxProfiles, maxProfiles/2)
		for name, handler := range pprofRoutes {
			mux.Handle("GET /debug/pprof/"+name, guard.RequireSuperUserOrLocal(slots.PerAddress(handler)))
		}
		mux.Handle("GET /debug/pprof/steps", guard.RequireSuperUserOrLocal(slots.PerAddress(traceSteps(b))))
	}

	// A dedicated controller serves the console only with login. Its console can read the brokers' data,
	// but it cannot tell whether their listeners would require authentication for that.
	if !cfg.DisableConsole && (loginRequired(cfg, b) || !isControllerOnly(b)) {
		console.Register(mux, console.Config{Node: b, Guard: guard, Schemas: s.schemas(), Write: cfg.ConsoleWrite})
	}
}

func serveLive(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "alive") }

// safeToRestart responds with 503 and the reasons if restarting this node would be safer after a wait. The outages that
// no wait avoids are listed with the parameter verbose, and also cause a 503 with strict.
func safeToRestart(b *standalone.Broker) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		isSet := func(name string) bool { return r.URL.Query().Has(name) && r.URL.Query().Get(name) != "false" }
		effects := b.RestartEffects
		if isSet("new-settings") {
			effects = b.StopEffects
		}
		reasons, unavoidable := effects()
		strict := isSet("strict")
		if !strict && !isSet("verbose") {
			unavoidable = nil
		}
		text := strings.Join(append(reasons[:min(len(reasons), maxReasons)], unavoidable...), "\n")
		switch {
		case len(reasons) > 0 || strict && len(unavoidable) > 0:
			http.Error(w, text, http.StatusServiceUnavailable)
		case len(unavoidable) > 0:
			fmt.Fprintf(w, "safe, except for outages that waiting cannot avoid:\n%s\n", text)
		default:
			fmt.Fprintln(w, "safe")
		}
	}
}
