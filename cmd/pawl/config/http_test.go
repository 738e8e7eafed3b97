package config

import (
	"reflect"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/admin"
)

func TestHTTPSettings(t *testing.T) {
	read := func(pair string) (admin.Config, error) {
		key, value, _ := strings.Cut(pair, "=")
		l := &loader{values: map[string]setting{}}
		err := l.apply([]setting{{"pawl.http." + key, value, "--set"}})
		return l.httpServer(), err
	}
	for pair, want := range map[string]admin.Config{
		"auth=auto":           {},
		"auth=required":       {RequireLogin: true},
		"tls=TRUE":            {TLS: true},
		"pprof=false":         {DisablePprof: true},
		"console=false":       {DisableConsole: true},
		"metrics.public=true": {PublicMetrics: true},
		"allowed.hosts=a, b":  {AllowedHosts: []string{"a", "b"}},
	} {
		if got, err := read(pair); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v, want %+v", pair, got, err, want)
		}
	}
	for _, pair := range []string{"auth=none", "tls=yes", "allowed.hosts=a:9644", "allowed.hosts=*.example"} {
		key, _, _ := strings.Cut(pair, "=")
		if _, err := read(pair); err == nil || !strings.Contains(err.Error(), "pawl.http."+key) {
			t.Errorf("%s: got %v, want an error that names the key", pair, err)
		}
	}
}
