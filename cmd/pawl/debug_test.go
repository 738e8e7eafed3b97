package main

import (
	"archive/zip"
	"context"
	"encoding/base64"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/dialer"
)

// readBundle returns the names and contents of a bundle's files as one text.
func readBundle(t *testing.T, path string) string {
	t.Helper()
	archive, err := zip.OpenReader(path)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	var text strings.Builder
	for _, f := range archive.File {
		content, err := fs.ReadFile(archive, f.Name) // fails for a name with ".."
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&text, "== %s\n%s\n", f.Name, content)
	}
	return text.String()
}

func TestDebugBundle(t *testing.T) {
	const planted = "PLANTED-TEXT"
	webhook := httptest.NewServer(http.NotFoundHandler())
	defer webhook.Close()
	source := develop(t, 1, "--secure")
	d := develop(t, 3, "--secure", "--set", "offsets.topic.num.partitions=1", "--set", "pawl.alert.rules=*.for=0s",
		"--set", "pawl.alert.webhook.url="+webhook.URL+"/"+planted,
		"--set", "sasl.oauthbearer.client.credentials.client.secret="+planted)
	d.ok("", "topic", "create", "orders")
	d.ok(fmt.Sprintf(`{"key":%q,"value":%[1]q,"headers":[{"key":%[1]q,"value":%[1]q}]}`, planted), "produce", "orders", "--records")
	d.ok("", "group", "seek", "--topic", "orders", "--to", "start", "--", "-/../billing")
	d.ok(planted, "user", "create", "alice")
	d.ok("", "link", "create", "old", "--from-config", source.Security.ClientConfig)

	secrets := []string{planted, base64.StdEncoding.EncodeToString([]byte(planted)), "PRIVATE KEY"}
	for _, cluster := range []*developed{d, source} {
		for _, name := range []string{"admin.password", "kcat.password"} {
			password, err := os.ReadFile(filepath.Join(filepath.Dir(cluster.Security.ClientConfig), name))
			if err != nil {
				t.Fatal(err)
			}
			secrets = append(secrets, strings.TrimSpace(string(password)))
		}
	}
	gather := func(timeout string) string {
		file := filepath.Join(t.TempDir(), "bundle.zip")
		text := d.ok("", "debug", "bundle", "--out", file, "--timeout", timeout, "-X", "bearer.auth.token="+planted)
		text += readBundle(t, file)
		for _, secret := range secrets {
			if i := strings.Index(text, secret); i >= 0 {
				t.Errorf("the bundle has a secret: %s", text[max(i-200, 0):i+len(secret)])
			}
		}
		return text
	}
	whole := gather("1m")
	says(t, "the bundle", whole, "== settings/003-3.json", `"pawl.alert.webhook.url"`, "== status/003", `"leader_epoch"`,
		"== groups/001--____billing.json", "alice", `"name":"old"`)
	if strings.Contains(whole, "could not gather") {
		t.Errorf("parts are missing:\n%s", whole[strings.Index(whole, "== manifest.json"):])
	}

	for _, n := range d.Nodes[:2] {
		process, err := os.FindProcess(n.PID)
		if err == nil {
			err = process.Kill()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	d.until("no-controller", "cluster", "health", "--json")
	says(t, "the bundle without a quorum", gather("10s"), "== health.json", "no-controller", "== status/003",
		"could not gather status/001", "connection refused")
}

func TestDebugBundleOfAnUnresponsiveCluster(t *testing.T) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		u := newAccount(t)
		u.ctx = dialer.WithNetwork(t.Context(), func(context.Context, string, string) (net.Conn, error) {
			conn, _ := net.Pipe()
			return conn, nil
		})
		u.expect(2, "debug bundle", "--out is missing")
		start := time.Now()
		u.expect(1, "debug bundle --out b.zip", "gathered nothing")
		if took := time.Since(start); took > time.Minute {
			t.Errorf("the command took %v of virtual time", took)
		}
		u.expect(1, "debug bundle --out b.zip", "exists")
		says(t, "the bundle", readBundle(t, "b.zip"), `"version"`, "no response from")
		time.Sleep(time.Minute) // lets the abandoned connections time out
	})
}
