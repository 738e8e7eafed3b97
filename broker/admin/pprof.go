package admin

import (
	"bytes"
	"io"
	"net/http"
	"net/http/pprof"
	"os"
	"regexp"
	runtimepprof "runtime/pprof"
	"strconv"
	"strings"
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
