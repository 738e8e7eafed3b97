package cli

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"unicode/utf16"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/server/config"
	"github.com/pawlbroker/pawl/broker/server/config/brokerconfig"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

// loginNode is a node on which each user sees only the topic of-USER.
type loginNode struct {
	t     *testing.T
	admin pawl
	names *strings.Replacer // for the $NAMES in files and flags
}

func startLoginNode(t *testing.T) loginNode {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	file := func(content []byte) string { return securitytest.File(t, content) }
	ca, issuer := securitytest.NewCA(), securitytest.NewIssuer("k")
	secret := file([]byte("Lantern-58\n"))
	var loader config.Flags
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	loader.Register(flags)
	for _, setting := range []string{
		"log.dirs=" + t.TempDir(), "listeners=ADMIN://127.0.0.1:0,SASL_SSL://127.0.0.1:0,SSL://127.0.0.1:0", "inter.broker.listener.name=ADMIN",
		"listener.security.protocol.map=ADMIN:PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512,OAUTHBEARER",
		"listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=Harbor-17 user_guest=Lantern-58 " +
			`user_ana="${dir:` + filepath.Dir(secret) + ":" + filepath.Base(secret) + `}";`,
		"config.providers=dir", "config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider",
		"pawl.bootstrap.scram.users=SCRAM-SHA-512=[name=chart,password=\"Lantern-58\n\"]", "connection.failed.authentication.delay.ms=0",
		"sasl.oauthbearer.jwks.endpoint.url=file:" + file(issuer.JWKS()), "sasl.oauthbearer.expected.issuer=issuer", "sasl.oauthbearer.expected.audience=kafka",
		"ssl.keystore.location=" + file(ca.Issue("node").PEM()), "ssl.truststore.location=" + file(ca.CertPEM()),
		"listener.name.ssl.ssl.client.auth=required", "ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
	} {
		must(flags.Set("set", setting))
	}
	loaded, err := loader.Load(nil)
	must(err)
	cfg, err := brokerconfig.From(loaded)
	must(err)
	node, err := standalone.Start(cfg, slog.New(slog.DiscardHandler))
	must(err)
	t.Cleanup(func() { must(node.Shutdown()) })
	<-node.Ready()
	admin := pawl{t, node.ListenerAddr("ADMIN")}
	for _, user := range []string{"admin", "guest", "chart", "ana"} {
		admin.ok("", "acl", "create", "--principal", user, "--operation", "describe", "--topic", "of-"+user)
		admin.ok("", "topic", "create", "of-"+user)
	}

	var hasFailed atomic.Bool // the first request of guest fails
	provider := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, _, _ := r.BasicAuth()
		if user == "guest" && !hasFailed.Swap(true) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprintf(w, `{"access_token":%q}`, issuer.Token(user, nil))
	}))
	pair := ca.Issue("provider")
	provider.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{pair.Cert.Raw}, PrivateKey: pair.Key}}}
	provider.StartTLS()
	t.Cleanup(provider.Close)

	// OpenSSL names a certificate by the hash of its subject, here CN=ca. It trusts no other file of the directory.
	caDir, unhashedDir := t.TempDir(), t.TempDir()
	must(os.WriteFile(filepath.Join(caDir, "56c899cd.0"), ca.CertPEM(), 0o600))
	must(os.WriteFile(filepath.Join(unhashedDir, "ca.pem"), ca.CertPEM(), 0o600))
	inline := func(pem []byte) string { return strings.ReplaceAll(string(pem), "\n", `\n`) }
	guest := ca.Issue("guest")
	guestKey, _, _ := strings.Cut(string(guest.PEM()), "-----BEGIN CERTIFICATE")
	return loginNode{t, admin, strings.NewReplacer(
		"$SASL", "metadata.broker.list="+node.ListenerAddr("SASL_SSL")+"\nsecurity.protocol=sasl_ssl",
		"$MTLS", "metadata.broker.list="+node.ListenerAddr("SSL")+"\nsecurity.protocol=ssl",
		"$LOGIN", "sasl.mechanisms=PLAIN\nsasl.username=admin\nsasl.password=Harbor-17",
		"$JAAS", "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=admin password=Harbor-17;",
		"$OAUTH", "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.method=oidc\nsasl.oauthbearer.client.id=admin\nsasl.oauthbearer.client.secret=s\n"+
			"sasl.oauthbearer.token.endpoint.url="+provider.URL,
		"$TRUST", "ssl.ca.location="+file(ca.CertPEM()), "$CA_FILE", file(ca.CertPEM()), "$CA_DIR", caDir, "$UNHASHED_DIR", unhashedDir,
		"$CA_PEM", inline(ca.CertPEM()), "$CA_LINE", strings.ReplaceAll(string(ca.CertPEM()), "\n", ""), "$OTHER_CA", file(securitytest.NewCA().CertPEM()),
		"$ADMIN_STORE", file(ca.Issue("admin").PEM()), "$GUEST_STORE", file(guest.PEM()),
		"$CERT_PEM", inline(guest.CertPEM()), "$KEY_PEM", inline([]byte(guestKey)), "$CERT_FILE", file(guest.CertPEM()), "$KEY_FILE", file([]byte(guestKey)),
		"$PASSWORD_FILE", file([]byte("Lantern-58\n")), "$ADMIN_PASSWORD_FILE", file([]byte("Harbor-17")),
	)}
}

var visibleTopic = regexp.MustCompile(`\bof-(\w+)`)

// user returns the user as which a command logs in, or its error. The file's lines and the flags are separated by "|".
func (n loginNode) user(file, flags string) string {
	args := []string{"topic", "list", "--command-config", securitytest.File(n.t, []byte(n.names.Replace(strings.ReplaceAll(file, "|", "\n"))))}
	for flag := range strings.FieldsFuncSeq(flags, func(r rune) bool { return r == '|' }) {
		args = append(args, "-X", strings.ReplaceAll(n.names.Replace(flag), `\n`, "\n"))
	}
	_, out, stderr := pawl{t: n.t}.run("", args...)
	if strings.Contains(stderr, "Harbor") || strings.Contains(stderr, "Lantern") {
		n.t.Errorf("a password is in %q", stderr)
	}
	if match := visibleTopic.FindStringSubmatch(out); match != nil {
		return match[1]
	}
	return "error: " + stderr
}

// kcatUser is user for kcat, whose files have no escapes. It returns "" if kcat cannot list a topic.
func (n loginNode) kcatUser(file, flags string) string {
	var lines string
	var args []string
	for line := range strings.SplitSeq(n.names.Replace(strings.ReplaceAll(file, "|", "\n")), "\n") {
		if strings.Contains(line, `\n`) {
			args = append(args, "-X", strings.ReplaceAll(line, `\n`, "\n"))
		} else {
			lines += line + "\n"
		}
	}
	for flag := range strings.FieldsFuncSeq(flags, func(r rune) bool { return r == '|' }) {
		args = append(args, "-X", n.names.Replace(flag))
	}
	out, _ := exec.Command("kcat", append([]string{"-L", "-m", "30", "-F", securitytest.File(n.t, []byte(lines))}, args...)...).Output()
	if match := visibleTopic.FindSubmatch(out); match != nil {
		return string(match[1])
	}
	return ""
}

func TestClientFilesAndFlags(t *testing.T) {
	n := startLoginNode(t)
	_, noKcat := exec.LookPath("kcat")
	const asGuest = "sasl.username=guest|sasl.password.location=$PASSWORD_FILE"
	const untrusted = "error: .*check ssl.truststore.location"
	for _, c := range []struct {
		file, flags, want string
		likeKcat          bool // which is run if it is installed
	}{
		// How the broker is trusted.
		{"$SASL|$LOGIN|$TRUST", "", "^admin$", true},
		{"$SASL|$LOGIN|ssl.ca.pem=$CA_PEM", "", "^admin$", true},
		{"$SASL|$LOGIN|ssl.ca.location=$CA_DIR", "", "^admin$", true},
		{"$SASL|$LOGIN|$TRUST|ssl.endpoint.identification.algorithm=NONE", "", "^admin$", false},
		{"$SASL|$LOGIN|ssl.ca.location=$OTHER_CA|enable.ssl.certificate.verification=false", "", "^admin$", true},
		{"$SASL|$LOGIN|ssl.ca.pem=$CA_PEM|ssl.truststore.certificates=$CA_PEM|ssl.ca.location=", "", "^admin$", false},
		{"$SASL|$LOGIN|ssl.ca.pem=$CA_PEM|ssl.truststore.location=$OTHER_CA", "", untrusted, false},
		{"$SASL|$LOGIN|ssl.ca.location=$OTHER_CA|enable.ssl.certificate.verification=true", "", untrusted, false},
		{"$SASL|$LOGIN|ssl.ca.location=probe", "", untrusted, false},
		{"$SASL|$LOGIN|ssl.ca.location=$UNHASHED_DIR", "", "error: .*ssl.ca.location", false},
		{"$SASL|$LOGIN|ssl.truststore.location=$OTHER_CA", "ssl.truststore.certificates=$CA_PEM", "^admin$", false},
		{"$SASL|$LOGIN|ssl.truststore.location=$CA_FILE", "ssl.ca.location=$OTHER_CA", untrusted, false},

		// Client certificates.
		{"$MTLS|$TRUST|ssl.certificate.pem=$CERT_PEM|ssl.key.pem=$KEY_PEM", "", "^guest$", true},
		{"$MTLS|$TRUST|ssl.certificate.location=$CERT_FILE|ssl.key.pem=$KEY_PEM", "", "^guest$", true},
		{"$MTLS|$TRUST|ssl.keystore.location=$ADMIN_STORE|ssl.certificate.pem=$CERT_PEM|ssl.key.pem=$KEY_PEM", "", "^admin$", false},
		{"$MTLS|$TRUST|ssl.keystore.certificate.chain=$CERT_PEM|ssl.keystore.key=$KEY_PEM|ssl.key.pem=$KEY_PEM", "", "^guest$", false},
		{"$MTLS|$TRUST|ssl.certificate.location=$CERT_FILE|ssl.key.location=$KEY_FILE|ssl.key.pem=$KEY_PEM", "", "^guest$", true},
		{"$MTLS|$TRUST|ssl.keystore.location=$ADMIN_STORE", "ssl.certificate.pem=$CERT_PEM|ssl.key.pem=$KEY_PEM", "^guest$", false},
		{"$MTLS|$TRUST|ssl.keystore.location=$ADMIN_STORE", "ssl.certificate.location=$CERT_FILE|ssl.key.location=$KEY_FILE", "^guest$", false},
		{"$MTLS|$TRUST|ssl.certificate.location=$ADMIN_STORE|ssl.key.location=$ADMIN_STORE", "ssl.keystore.location=$GUEST_STORE", "^guest$", false},
		{"$MTLS|$TRUST|ssl.keystore.location=$ADMIN_STORE", asGuest, "error: .*add -X security.protocol=SASL_SSL", false},
		{"$SASL|security.protocol=SSL|$TRUST|ssl.keystore.location=$ADMIN_STORE", asGuest + "|security.protocol=SASL_SSL", "^guest$", false},

		// Passwords.
		{"$SASL|$TRUST|$LOGIN", "sasl.username=guest|sasl.password=Lantern-58", "^guest$", true},
		{"$SASL|$TRUST|$JAAS", asGuest, "^guest$", false},
		{"$SASL|$TRUST|$LOGIN", asGuest, "^guest$", false},
		{"$SASL|$TRUST|" + asGuest, "$JAAS", "^admin$", false},
		{"$SASL|$TRUST|sasl.username=guest|sasl.password=Lantern-58", "$JAAS", "^admin$", false},
		{"$SASL|$TRUST|$JAAS|" + asGuest, "", "^admin$", false},
		{"$SASL|$TRUST|$JAAS|" + asGuest, "sasl.username=guest", "error: .*check the credentials", false},
		{"$SASL|$TRUST|" + asGuest, "sasl.username=admin|sasl.password=Harbor-17", "^admin$", false},
		{"$SASL|$TRUST|sasl.username=admin|sasl.password=old", "sasl.password.location=$ADMIN_PASSWORD_FILE", "^admin$", false},
		{"$SASL|$TRUST|sasl.username=admin|sasl.password.location=missing", "sasl.password=Harbor-17", "^admin$", false},
		{"$SASL|$TRUST|sasl.username=admin|sasl.password.location=$PASSWORD_FILE", "", "error: .*check the credentials", false},
		{"$SASL|$TRUST|sasl.mechanism=SCRAM-SHA-512|sasl.username=chart|sasl.password.location=$PASSWORD_FILE", "", "^chart$", false},
		{"$SASL|$TRUST|sasl.mechanism=SCRAM-SHA-512|sasl.username=chart|sasl.password=Lantern-58", "", "^chart$", false},
		{"$SASL|$TRUST|sasl.mechanism=PLAIN|sasl.username=ana|sasl.password=Lantern-58", "", "^ana$", true},
		{"$SASL|$TRUST|$JAAS", "sasl.password.location=" + os.DevNull, "error: .*sasl.password.location: the file is empty", false},

		// OAuth.
		{"$SASL|$TRUST|$OAUTH|https.ca.location=$CA_FILE", "", "^admin$", false},
		{"$SASL|$TRUST|$OAUTH|https.ca.location=$CA_DIR", "", "^admin$", false},
		{"$SASL|$TRUST|$OAUTH|https.ca.location=$OTHER_CA|sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required " +
			`ssl.truststore.certificates="$CA_LINE";`, "", "^admin$", false},
		{"$SASL|$TRUST|$OAUTH|https.ca.pem=$CA_PEM", "sasl.oauthbearer.client.id=guest", "^guest$", false},
		{"$SASL|$TRUST|$OAUTH|https.ca.pem=$CA_PEM", asGuest, "error: .*add -X sasl.mechanism=NAME", false},
		{"$SASL|$TRUST|$OAUTH|https.ca.pem=$CA_PEM", asGuest + "|sasl.mechanism=PLAIN", "^guest$", false},
	} {
		want := regexp.MustCompile(c.want)
		if got := n.user(c.file, c.flags); !want.MatchString(got) {
			t.Errorf("%s with flags %s: got %q, want %s", c.file, c.flags, got, want)
		}
		if c.likeKcat && noKcat == nil {
			if got := n.kcatUser(c.file, c.flags); !want.MatchString(got) {
				t.Errorf("%s with flags %s: kcat logs in as %q, want %s", c.file, c.flags, got, want)
			}
		}
	}
}

// asEditorsSave returns a text in the usual encodings and line ends.
func asEditorsSave(text string) map[string]string {
	asUTF16 := func(order binary.AppendByteOrder, text string) string {
		var file []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
			file = order.AppendUint16(file, unit)
		}
		return string(file)
	}
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"LF": text, "CRLF": crlf, "CR": strings.ReplaceAll(text, "\n", "\r"), "no final newline": strings.TrimSuffix(text, "\n"), "blank line": text + "\n", "comment": text + "# note\n",
		"byte order mark": "\ufeff" + crlf, "UTF-16LE": asUTF16(binary.LittleEndian, crlf), "UTF-16BE": asUTF16(binary.BigEndian, text),
	}
}

func TestPasswordFileMeansTheSameToEveryCommand(t *testing.T) {
	n := startLoginNode(t)
	if code, _, stderr := n.admin.run("old", "user", "create", "ana"); code != ExitOK {
		t.Fatal(stderr)
	}
	for name, password := range asEditorsSave("Lantern-58\n") {
		n.admin.ok(password, "user", "update", "ana")
		file := n.names.Replace("$SASL\n$TRUST\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=ana\nsasl.password.location=" + securitytest.File(t, []byte(password)) + "\n")
		if got := n.user(asEditorsSave(file)[name], ""); got != "ana" {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

func TestLinkTakesLibrdkafkasFile(t *testing.T) {
	ca := securitytest.NewCA()
	file := "metadata.broker.list=a:1\nsecurity.protocol=sasl_ssl\nsasl.username=u\nsasl.password.location=" + securitytest.File(t, []byte("p\r\n")) +
		"\nssl.ca.pem=" + strings.ReplaceAll(string(ca.CertPEM()), "\n", "")
	servers, secret, err := PackClientConfig(securitytest.File(t, []byte(file)))
	if err != nil || fmt.Sprint(servers) != "[a:1]" {
		t.Fatalf("got %v, %v", servers, err)
	}
	tlsConfig, mechanism, err := security.Host{}.PackedClient(secret)
	if err != nil || tlsConfig.RootCAs == nil {
		t.Fatalf("the link lacks the CA: %v", err)
	}
	if _, message, _ := mechanism.Authenticate(t.Context(), ""); string(message) != "\x00u\x00p" {
		t.Errorf("the link logs in with %q", message)
	}
}

func TestRegistryGetsOnlyTheFirstLineOfAPasswordFile(t *testing.T) {
	passwords := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		passwords <- password
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()
	app := New(nil, nil, nil, func(string) string { return "" })
	app.timeout.Duration = defaultTimeout
	registry, err := app.SourceRegistry(server.URL, "", []string{"security.protocol=SASL_PLAINTEXT", "basic.auth.credentials.source=SASL_INHERIT",
		"sasl.username=admin", "sasl.password.location=" + securitytest.File(t, []byte("Lantern-58\n"))})
	if err != nil {
		t.Fatal(err)
	}
	defer registry.Close()
	if _, err := registry.Subjects(t.Context(), false); err == nil {
		t.Error("the rejected request has succeeded")
	}
	if first := <-passwords; first != "Lantern-58" || len(passwords) > 0 {
		t.Errorf("the registry got %q and %d more passwords", first, len(passwords))
	}
}
