package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/admin"
)

// httpServer returns the pawl.http settings, except for the address.
func (l *loader) httpServer() admin.Config {
	enabled := func(key string) bool { return strings.EqualFold(l.value(key), "true") }
	return admin.Config{
		TLS:            enabled("pawl.http.tls"),
		RequireLogin:   l.value("pawl.http.auth") == "required",
		PublicMetrics:  enabled("pawl.http.metrics.public"),
		DisableConsole: !enabled("pawl.http.console"),
		DisablePprof:   !enabled("pawl.http.pprof"),
		AllowedHosts:   slices.Collect(strings.FieldsSeq(strings.ReplaceAll(l.value("pawl.http.allowed.hosts"), ",", " "))),
	}
}

// checkHTTPAuthMode validates pawl.http.auth.
func checkHTTPAuthMode(value string) error {
	if value != "auto" && value != "required" {
		return errors.New("want auto or required")
	}
	return nil
}

// checkHostNames validates pawl.http.allowed.hosts.
func checkHostNames(value string) error {
	for name := range strings.SplitSeq(value, ",") {
		if name = strings.TrimSpace(name); name != "*" && strings.ContainsAny(name, ":/* ") {
			return fmt.Errorf("%q: want a DNS name without scheme or port, or *", name)
		}
	}
	return nil
}
