package cli

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pawlbroker/pawl/broker/security/securitytest"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/dialer"
)

// offline is the result of a command that had no network.
type offline struct {
	code   int
	stderr string
	dialed []string
}

// runOffline lists the topics with a file of client properties.
func runOffline(t *testing.T, file string, flags ...string) offline {
	return runOfflineIn(t, nil, append([]string{"topic", "list", "--command-config", securitytest.File(t, []byte(file))}, flags...)...)
}

func runOfflineIn(t *testing.T, env map[string]string, args ...string) (result offline) {
	var mu sync.Mutex
	ctx := dialer.WithNetwork(t.Context(), func(_ context.Context, _, addr string) (net.Conn, error) {
		mu.Lock()
		defer mu.Unlock()
		if !slices.Contains(result.dialed, addr) {
			result.dialed = append(result.dialed, addr)
		}
		return nil, errors.New("no network")
	})
	var stderr bytes.Buffer
	app := New(strings.NewReader(""), &stderr, &stderr, func(name string) string { return env[name] })
	code := app.Execute(ctx, app.Root(), args)
	mu.Lock()
	defer mu.Unlock()
	return offline{code, stderr.String(), result.dialed}
}

func TestFileDecidesTheCluster(t *testing.T) {
	const other = "127.0.0.1:19092"
	for _, c := range []struct{ file, flags, want string }{
		{"metadata.broker.list=" + other, "", other},
		{"metadata.broker.list=SASL_SSL://" + other, "", other},
		{"metadata.broker.list=a:1\nbootstrap.servers=" + other, "", other},
		{"bootstrap.servers=" + other + "\nmetadata.broker.list=" + other, "", other},
		{"metadata.broker.list=" + other + "\nbootstrap.servers=", "", other},
		{"bootstrap.servers=a:1", "-X metadata.broker.list=" + other, other},
		{"metadata.broker.list=a:1", "-X bootstrap.servers=" + other, other},
		{"metadata.broker.list=a:1", "--brokers " + other, other},
		{"bootstrap.controllers=a:1", "--brokers " + other, other},
		{"bootstrap.servers=a:1\nmetadata.broker.list=b:1", "--brokers " + other, other},
		{"bootstrap.controllers=a:1\nbootstrap.servers=" + other, "", other},
		{"acks=all", "", defaultBroker},
		{"zookeeper.connect=localhost:2181", "", defaultBroker},
		{"spring.kafka.bootstrap-servers=localhost:9092", "", defaultBroker},
	} {
		if got := runOffline(t, c.file, strings.Fields(c.flags)...); !slices.Equal(got.dialed, []string{c.want}) {
			t.Errorf("%q %s: dialed %v, want %s: %s", c.file, c.flags, got.dialed, c.want, got.stderr)
		}
	}
	for file, want := range map[string]string{
		"bootstrap.servers=a:1\nmetadata.broker.list=" + other: "metadata.broker.list differs from bootstrap.servers",
		"export KAFKA_BROKERS=a:1\nexport DEBUG=1":             "export KAFKA_BROKERS is not supported",
		"bootstrap.controllers=a:1":                            "bootstrap.controllers is not supported: name the brokers with bootstrap.servers or --brokers",
		"zookeeper.connect=zk:2181":                            "zookeeper.connect",
		"bootstrap.server=" + other:                            "bootstrap.server is",
		"consumer.bootstrap.servers=" + other:                  "consumer.bootstrap.servers",
		"spring.kafka.bootstrap-servers=a:9092":                "spring.kafka.bootstrap-servers",
		"KAFKA_BROKERS=" + other:                               "KAFKA_BROKERS",
		"{\n\"bootstrap.servers\": \"a:1\"\n}":                 "bootstrap.servers",
	} {
		if got := runOffline(t, file); got.code != ExitUsage || got.dialed != nil || !strings.Contains(got.stderr, want) {
			t.Errorf("%q: got %+v, want only an error with %q", file, got, want)
		}
	}
}

// The file's two addresses cancel each other, which must not leave the default address in place of the profile's.
func TestConflictingFileIsRejectedBesideAProfile(t *testing.T) {
	env := map[string]string{"XDG_CONFIG_HOME": t.TempDir()}
	if got := runOfflineIn(t, env, "profile", "create", "prod", "--brokers", "prod:1"); got.code != 0 {
		t.Fatal(got.stderr)
	}
	file := securitytest.File(t, []byte("bootstrap.servers=a:1\nmetadata.broker.list=b:1"))
	got := runOfflineIn(t, env, "topic", "create", "orders", "--profile", "prod", "--command-config", file)
	if got.code != ExitUsage || got.dialed != nil || !strings.Contains(got.stderr, "metadata.broker.list differs") {
		t.Errorf("got %+v, want only an error about the two keys", got)
	}
}

// Some hosted clusters take a token as the password of PLAIN. A profile or a link saves only this reading of the file.
func TestLongPasswordFileIsNotTruncated(t *testing.T) {
	token := strings.Repeat("t", 2*maxPasswordBytes)
	config, err := loadClientConfig("", []string{passwordFileKey + "=" + securitytest.File(t, []byte(token))})
	if err != nil || config[passwordKey] != token {
		t.Errorf("got a password of %d bytes and %v, want %d bytes", len(config[passwordKey]), err, len(token))
	}
}

func TestMisplacedSecretIsNotQuoted(t *testing.T) {
	for file, flag := range map[string]string{
		"bootstrap.servers=Endpoint=sb://a/;SharedAccessKey=SECRET=": "-Xclient.id=a",
		"bootstrap.servers=key:SECRET@a:1":                           "-Xclient.id=a",
		"bootstrap.servers=a:1":                                      "-Xsasl.password:SECRET=",
	} {
		if got := runOffline(t, file, flag); got.code != ExitUsage || strings.Contains(got.stderr, "SECRET") {
			t.Errorf("%q %s: got %+v, want a usage error without the secret", file, flag, got)
		}
	}
}

// layerFiles are complete files whose connection uses a layer.
var layerFiles = map[string]string{
	"none":        "",
	"TLS":         "security.protocol=SSL\n",
	"PLAIN":       "security.protocol=SASL_PLAINTEXT\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=u password=p;\n",
	"GSSAPI":      "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\njava.security.krb5.conf=testdata/krb5.conf\n",
	"OAUTHBEARER": "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file:token\n",
}

func TestPublishedClientKeys(t *testing.T) {
	t.Setenv("KRB5CCNAME", "FILE:missing")
	list, err := os.ReadFile("testdata/client_keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	manual, err := os.ReadFile("../../../docs/reference/client-properties.md")
	if err != nil {
		t.Fatal(err)
	}
	run := func(layer, lines string, args ...string) offline {
		return runOffline(t, "bootstrap.servers=a:1\n"+layerFiles[layer]+lines, args...)
	}
	wantAccepted := func(layer, lines string, args ...string) {
		t.Helper()
		if got := run(layer, lines, args...); got.dialed == nil || strings.Contains(got.stderr, "not supported") {
			t.Errorf("%.80q %v with %s: got %+v, want a connection without a warning", lines, args, layer, got)
		}
	}
	var ignored string
	for line := range strings.Lines(string(list)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		fields := append(strings.Fields(line), "")
		key, treatment := fields[0], fields[2]
		if treatment != "ignored" && !bytes.Contains(manual, []byte("`"+key+"`")) {
			t.Errorf("the manual does not list %s", key)
		}
		switch treatment {
		case "works":
			if !isClientProperty(canonicalKey(key)) {
				t.Errorf("%s is dropped", key)
			}
		case "ignored":
			ignored += key + "=1\n"
			if got := run("none", "", "-X", key+"=1"); got.code != ExitUsage || !strings.Contains(got.stderr, key) {
				t.Errorf("-X %s: got %+v, want a usage error", key, got)
			}
		case "rejected", "warns":
			layer, bad, harmless := fields[3], key+"="+fields[4], key+"="+fields[5]
			got := run(layer, bad)
			isRejected := got.code == ExitUsage && got.dialed == nil
			if isRejected != (treatment == "rejected") || !strings.Contains(got.stderr, key+" is not supported") || strings.Contains(got.stderr, fields[4]) {
				t.Errorf("%s: got %+v, want the treatment %q without the value", bad, got, treatment)
			}
			if _, _, err := PackClientConfig(securitytest.File(t, []byte(layerFiles[layer]+bad))); err == nil || !strings.Contains(err.Error(), key) {
				t.Errorf("%s in a link: got %v", bad, err)
			}
			wantAccepted(layer, harmless)
			wantAccepted("none", bad)
		}
	}
	for layer := range layerFiles {
		wantAccepted(layer, ignored)
	}

	// A plugin does not matter once the advised keys have the login.
	const handler = "sasl.login.callback.handler.class=com.example.Handler\n"
	wantAccepted("PLAIN", handler, "-X", "sasl.username=u", "-X", "sasl.password=p")
	wantAccepted("OAUTHBEARER", handler+"sasl.oauthbearer.token=t")

	const provided = "config.providers=env, file\nsasl.password=${file:/secrets:password}\n"
	if got := run("PLAIN", provided); got.dialed != nil || !strings.Contains(got.stderr, "config.providers is not supported: write the value itself in sasl.password") {
		t.Errorf("a provided password: got %+v", got)
	}
	wantAccepted("PLAIN", provided, "-X", "sasl.password=p")
	wantAccepted("PLAIN", "config.providers=file\ngroup.id=${file:/names:group}")
}

func TestFlagsReplaceOtherSpellings(t *testing.T) {
	const id, secret = "sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.credentials.client.secret"
	for _, c := range []struct {
		file, flag string
		want       clientConfig
	}{
		{id + "=a\n" + secret + "=s", "sasl.oauthbearer.client.id=b", clientConfig{id: "b", secret: "s"}},
		{"sasl.oauthbearer.token=t", id + "=b", clientConfig{id: "b"}},
		{id + "=a", jaasKey + "=M required clientId=b;", clientConfig{jaasKey: "M required clientId=b;"}},
		{id + "=a", jaasKey + "=M required extension_x=b;", clientConfig{id: "a", jaasKey: "M required extension_x=b;"}},
		{"sasl.kerberos.principal=a\nsasl.kerberos.keytab=k", jaasKey + "=M required principal=b;", clientConfig{jaasKey: "M required principal=b;"}},
	} {
		if got, err := loadClientConfig(securitytest.File(t, []byte(c.file)), []string{c.flag}); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%q with -X %s: got %v, %v", c.file, c.flag, got, err)
		}
	}
}

func FuzzClientConfig(f *testing.F) {
	f.Add("metadata.broker.list=a:1\r\nbootstrap.servers=\nconfig.providers=(\n"+layerFiles["PLAIN"], "pw\r\nrest")
	f.Add(layerFiles["OAUTHBEARER"], "\xff\xfep\x00")
	f.Fuzz(func(t *testing.T, file, password string) {
		if line, _ := readPasswordLine(strings.NewReader(password), maxPasswordBytes); strings.ContainsAny(line, "\r\n") {
			t.Errorf("%q has the first line %q", password, line)
		}
		config := clientConfig{}
		if config.readFile(securitytest.File(t, []byte(file))) != nil || config.override(clientConfig{userKey: "guest", passwordKey: "p"}) != nil {
			return
		}
		_, _ = config.checkSupport(rejected), config.checkNoOtherCluster() // must not panic
		if config[userKey] != "guest" || config[jaasKey]+config[passwordFileKey] != "" {
			t.Errorf("the login of %q survives the flags", file)
		}
	})
}
