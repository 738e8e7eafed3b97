package main

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

func TestEnvironmentsLoginDoesNotReachAProfile(t *testing.T) {
	t.Chdir(t.TempDir())
	writePrivate(t, "prod", "security.protocol=SASL_PLAINTEXT\nsasl.username=prod\nsasl.password=p")
	u := newAccount(t).with("PAWL_COMMAND_CONFIG", "prod")
	u.expect(0, "profile create test --brokers test:1 -X security.protocol=SASL_PLAINTEXT -X sasl.username=test -X sasl.password=t")
	u.expect(0, "profile create open --brokers open:1")
	u = u.with("PAWL_PROFILE", "test")
	for line, want := range map[string]string{
		"topic list":                "test@test:1",
		"topic list --profile open": "ANONYMOUS@open:1",
		"topic list --profile test --brokers test:2": "test@test:2",
		"topic list --command-config prod":           "prod@test:1",
		"topic list --brokers prod:1":                "prod@prod:1",
	} {
		if got, _ := u.connection(line); got != want {
			t.Errorf("pawl %s connects as %s, want %s", line, got, want)
		}
	}
	u.expect(1, "topic list", "ignoring PAWL_COMMAND_CONFIG")
}

func TestProfilesRegistryLoginGoesOnlyToItsRegistry(t *testing.T) {
	var sawLogin atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sawLogin.Store(r.Header.Get("Authorization") != "")
		http.Error(w, `{"error_code":401,"message":"no"}`, http.StatusUnauthorized)
	}))
	defer other.Close()
	u := newAccount(t)
	u.ctx = t.Context()
	const create = "profile create --brokers 127.0.0.1:1 "
	u.expect(0, create+"basic -X basic.auth.user.info=a:b")
	u.expect(0, create+"token -X bearer.auth.token=t")
	u.expect(0, create+"sasl -X basic.auth.credentials.source=SASL_INHERIT -X security.protocol=SASL_PLAINTEXT -X sasl.username=a -X sasl.password=b")
	u.expect(0, create+"elsewhere -X basic.auth.user.info=a:b --registry http://127.0.0.1:1")
	u.expect(0, create+"own -X basic.auth.user.info=a:b --registry "+other.URL)
	for _, c := range []struct {
		profile, registry, line string
		want                    bool
	}{
		{"basic", "", "schema list --registry URL", false},
		{"token", "", "schema list --registry URL", false},
		{"sasl", "", "schema list --registry URL", false},
		{"basic", "", "schema list -X schema.registry.url=URL", false},
		{"elsewhere", "", "schema list -X schema.registry.url=URL", false},
		{"elsewhere", "", "schema list --registry URL", false},
		{"basic", other.URL, "produce t --encode", false},
		{"basic", other.URL, "produce t --encode --profile basic", false},
		{"basic", "", "schema list --profile basic --registry URL", true},
		{"basic", "", "schema list --registry URL -X basic.auth.user.info=c:d", true},
		{"own", "", "schema list --registry URL", true},
	} {
		sawLogin.Store(!c.want) // so that a command without a request fails too
		u.with("PAWL_PROFILE", c.profile).with("PAWL_REGISTRY", c.registry).expect(1, strings.ReplaceAll(c.line, "URL", other.URL))
		if sawLogin.Load() != c.want {
			t.Errorf("with profile %s, pawl %s sends a login: %t", c.profile, c.line, !c.want)
		}
	}
}

func TestFileOfTheCurrentProfile(t *testing.T) {
	u := newAccount(t)
	u.expect(0, "profile create prod --brokers prod:1")
	file := filepath.Join(u.env["HOME"], ".config/pawl/profiles/current")
	for content, want := range map[string]string{"": "127.0.0.1:9092", "\ufeffprod\r\n": "no broker at prod:1", "a b": file} {
		writePrivate(t, file, content)
		u.expect(1, "topic list", want)
	}
	writePrivate(t, file, "a b")
	u.expect(0, "profile use none")
	u.expect(1, "topic list", "127.0.0.1:9092")
}

func TestAdviceStaysOnTheSelectedCluster(t *testing.T) {
	u := newAccount(t)
	u.ctx = t.Context()
	addrs := map[string]string{}
	for _, name := range []string{"prod", "test"} {
		c, err := kfake.NewCluster(kfake.NumBrokers(1))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		addrs[name] = c.ListenAddrs()[0]
		u.expect(0, "profile create "+name+" --brokers "+addrs[name])
	}
	u.expect(0, "profile use prod")
	for topic, flag := range map[string]string{"a": "--profile test", "b": "--brokers " + addrs["test"]} {
		message := u.expect(1, "topic describe "+topic+" "+flag)
		u.expect(0, regexp.MustCompile(`with: pawl (.*)`).FindStringSubmatch(message)[1])
		u.expect(0, "topic describe "+topic+" --profile test")
		u.expect(1, "topic describe "+topic)
	}
}
