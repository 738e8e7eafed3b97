package security

import (
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

// oneUser has a credential for alice that no password matches.
type oneUser struct{}

var aliceCredential = SCRAMCredential{Salt: []byte("abcdefghijklmnopqrstuvwxyz"), Iterations: 8192, StoredKey: make([]byte, 32)}

func (oneUser) Lookup(_, user string) (SCRAMCredential, bool) {
	return aliceCredential, user == "alice"
}
func (oneUser) Decoy(string) ([]byte, SCRAMCredential) { return []byte("secret"), aliceCredential }

func saslNode(jwksURL string) *Node {
	return must(newNode("SASL_PLAINTEXT", Properties{
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER", "connection.failed.authentication.delay.ms": "0",
		"sasl.jaas.config":                   moduleClass(plainMechanism) + " required user_alice=hunter2;",
		"sasl.oauthbearer.jwks.endpoint.url": jwksURL, "sasl.oauthbearer.expected.issuer": "issuer", "sasl.oauthbearer.expected.audience": "other,kafka",
		"listener.name.sasl_plaintext.oauthbearer.connections.max.reauth.ms": "86400000",
	}))
}

func fileURL(t testing.TB, issuer *securitytest.Issuer) string {
	return "file://" + securitytest.File(t, issuer.JWKS())
}

func TestSingleMessageMechanisms(t *testing.T) {
	issuer := securitytest.NewIssuer("k")
	l, now := saslNode(fileURL(t, issuer)).Listeners[0], time.Now().Unix()
	bearer := func(token string) string { return "n,,\x01host=h\x01auth=Bearer " + token + "\x01\x01" }
	claim := func(name string, value any) string { return bearer(issuer.Token("alice", map[string]any{name: value})) }
	unsigned := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + strings.Split(issuer.Token("alice", nil), ".")[1] + "."
	for i, c := range []struct {
		mechanism, previous, message string
		ok                           bool
	}{
		{plainMechanism, "User:alice", "alice\x00alice\x00hunter2", true},
		{plainMechanism, "User:bob", "\x00alice\x00hunter2", false},
		{plainMechanism, "", "bob\x00alice\x00hunter2", false},
		{plainMechanism, "", "\x00bob\x00", false},
		{oauthMechanism, "", claim("aud", []string{"x", "kafka"}), true},
		{oauthMechanism, "", claim("aud", "x"), false},
		{oauthMechanism, "", claim("aud", nil), false},
		{oauthMechanism, "", claim("iss", "x"), false},
		{oauthMechanism, "", claim("exp", now-60), false},
		{oauthMechanism, "", claim("exp", nil), false},
		{oauthMechanism, "", claim("nbf", now+3000), false},
		{oauthMechanism, "", claim("sub", 1), false},
		{oauthMechanism, "", bearer(unsigned), false},
	} {
		if _, id, err := l.Begin(c.mechanism, c.previous)([]byte(c.message)); (err == nil) != c.ok || (id.Principal == "User:alice") != c.ok {
			t.Errorf("case %d: got %v, %v", i, id, err)
		}
	}
	for seconds, capped := range map[int64]bool{3600: false, 1e6: true} {
		if _, id, err := l.Begin(oauthMechanism, "")([]byte(claim("exp", now+seconds))); err != nil || id.Expires.Unix() > now+seconds || (id.Expires.Unix() < now+seconds) != capped {
			t.Errorf("a token for %d s: got %v, %v", seconds, id, err)
		}
	}
}

func TestUnknownSCRAMUserLooksReal(t *testing.T) {
	url := fileURL(t, securitytest.NewIssuer("k"))
	challenge := func(user string) string {
		first, _, err := saslNode(url).Listeners[0].Begin(scram256Mechanism, "")([]byte("n,,n=" + user + ",r=abc"))
		_, saltAndIterations, _ := strings.Cut(string(must(first, err)), ",")
		return saltAndIterations
	}
	if bob := challenge("bob"); bob != challenge("bob") || bob == challenge("carol") || len(bob) != len(challenge("alice")) || !strings.HasSuffix(bob, "i=8192") {
		t.Errorf("got %s, and %s for a real user", bob, challenge("alice"))
	}
}

func FuzzMechanisms(f *testing.F) {
	l := saslNode(fileURL(f, securitytest.NewIssuer("k"))).Listeners[0]
	f.Add("n,,n=alice,r=abc,tokenauth=true", "c=biws,r=abc,p=AAAA")
	f.Add("n,,n=alice,r=abc", "c=biws,r=abc,p=AAAA")
	f.Add("\x00alice\x00hunter22", "")
	f.Add("n,a=b,\x01auth=Bearer hunter2.b.c\x01\x01", "\x01")
	f.Fuzz(func(t *testing.T, first, second string) {
		for _, mechanism := range l.Mechanisms {
			exchange := l.Begin(mechanism, "")
			_, id, err := exchange([]byte(first))
			if err == nil && id.Principal == "" {
				_, id, err = exchange([]byte(second))
			}
			if id.Principal != "" && !strings.HasSuffix(first, "\x00alice\x00hunter2") || strings.Contains(fmt.Sprint(err), "hunter2") {
				t.Errorf("%s: got %v, %v", mechanism, id, err)
			}
		}
	})
}

func TestProviderOutageAndKeyRotation(t *testing.T) {
	var current atomic.Pointer[securitytest.Issuer]
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch user, secret, _ := r.BasicAuth(); {
		case current.Load() == nil:
			w.WriteHeader(http.StatusServiceUnavailable)
		case secret == "s" && r.PostFormValue("grant_type") == "client_credentials":
			fmt.Fprintf(w, `{"access_token": %q, "expires_in": 3600}`, current.Load().Token(user, nil))
		default:
			w.Write(current.Load().JWKS())
		}
	}))
	defer provider.Close()
	n, first, second := saslNode(provider.URL), securitytest.NewIssuer("1"), securitytest.NewIssuer("2")
	for i, c := range []struct {
		published, signer *securitytest.Issuer
		ok                bool
	}{{nil, first, false}, {first, first, true}, {nil, second, false}, {nil, first, true}, {second, second, true}, {second, first, false}} {
		current.Store(c.published)
		n.Listeners[0].verifiers[oauthMechanism].(*tokenVerifier).keys.lastAttempt = time.Time{}
		if _, err := n.CheckToken(c.signer.Token("alice", nil)); (err == nil) != c.ok {
			t.Errorf("step %d: got %v", i, err)
		}
	}
	source := must(newTokenSource(settings{props: Properties{"sasl.oauthbearer.token.endpoint.url": provider.URL}}, Properties{"clientId": "app", "clientSecret": "s"}, slog.Default()))
	token := must(source.token(t.Context()))
	if id, err := n.CheckToken(token); id.Principal != "User:app" || token != must(source.token(t.Context())) {
		t.Errorf("got %v, %v, or the token was not reused", id, err)
	}
}
