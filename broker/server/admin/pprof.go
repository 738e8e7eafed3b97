package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/pprof"
	"os"
	"regexp"
	runtimepprof "runtime/pprof"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/server/standalone"
)

// pprofRoutes are those of net/http/pprof, but redact the two outputs that can hold a secret: the command line
// and the arguments in goroutine dumps.
var pprofRoutes = map[string]http.HandlerFunc{
	"":          pprof.Index,
	"profile":   pprof.Profile,
	"symbol":    pprof.Symbol,
	"trace":     pprof.Trace,
	"goroutine": serveGoroutines,
	"cmdline":   serveCommandLine,
}

func serveCommandLine(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, strings.Join(redactArgs(os.Args), "\x00"))
}

// redactArgs hides the value of every setting, so that no list of secret keys can
// be incomplete. No flag of pawl serve takes a secret except as key=value.
func redactArgs(args []string) []string {
	redacted := make([]string, len(args))
	for i, arg := range args {
		redacted[i] = arg
		if _, value, ok := strings.Cut(strings.TrimPrefix(arg, "--set="), "="); ok {
			redacted[i] = strings.TrimSuffix(arg, value) + "[redacted]"
		}
	}
	return redacted
}

var frameArguments = regexp.MustCompile(`(?m)\([^()\n]+\)$`)

// serveGoroutines removes the arguments from the full stack dump. They are raw
// memory, and could be part of a key.
func serveGoroutines(w http.ResponseWriter, r *http.Request) {
	if debug, _ := strconv.Atoi(r.FormValue("debug")); debug < 2 {
		pprof.Index(w, r)
		return
	}
	var dump bytes.Buffer
	runtimepprof.Lookup("goroutine").WriteTo(&dump, 2) // a Buffer does not fail
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Write(frameArguments.ReplaceAllLiteral(dump.Bytes(), []byte("(...)")))
}

// traceSteps writes a line of JSON for each of the event loop's longer steps, for as many seconds as the request asks.
func traceSteps(b *standalone.Broker) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		seconds, err := strconv.Atoi(cmp.Or(r.FormValue("seconds"), "30"))
		if err != nil || seconds < 1 || seconds > 3600 {
			http.Error(w, "seconds must be an integer from 1 to 3600", http.StatusBadRequest)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), time.Duration(seconds)*time.Second)
		defer cancel()
		steps, err := b.TraceSteps(ctx)
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		w.Header().Set("Content-Type", "application/x-ndjson")
		response := http.NewResponseController(w)
		response.SetReadDeadline(time.Time{}) // the server's timeouts would end the trace
		response.SetWriteDeadline(time.Time{})
		for response.Flush() == nil {
			select {
			case step := <-steps:
				json.NewEncoder(w).Encode(step) // Flush reports a failed write
			case <-ctx.Done():
				return
			}
		}
	}
}
