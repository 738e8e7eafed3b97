//go:build interop

package interop

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const (
	scramLogin = "org.apache.kafka.common.security.scram.ScramLoginModule required"
	oauthLogin = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
	mutualTLS  = "mTLS" // in place of a SASL mechanism
)

var saslMechanisms = []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"}

func passwordOf(user string) string { return "s3cr3t-of-" + user }

// authority issues certificates, and tokens through an OAuth provider on loopback.
type authority struct {
	t                 *testing.T
	ca                *securitytest.KeyPair
	trustStore        string
	tokenURL, jwksURL string
}

func newAuthority(t *testing.T) *authority {
	ca, issuer, forger := securitytest.NewCA(), securitytest.NewIssuer("key"), securitytest.NewIssuer("key")
	mux := http.NewServeMux()
	mux.HandleFunc("/jwks", func(w http.ResponseWriter, _ *http.Request) { w.Write(issuer.JWKS()) })
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		signer := issuer
		if password != passwordOf(user) {
			signer = forger // so that it is the broker that rejects the login
		}
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(map[string]any{"access_token": signer.Token(user, map[string]any{"scope": "kafka"}), "expires_in": 3600})
	})
	provider := httptest.NewServer(mux)
	t.Cleanup(provider.Close)
	return &authority{t, ca, securitytest.File(t, ca.CertPEM()), provider.URL + "/token", provider.URL + "/jwks"}
}

func (a *authority) keyStore(name string) string {
	return securitytest.File(a.t, a.ca.Issue(name).PEM())
}

// tlsSettings are a node's stores, for pawl and Kafka.
func (a *authority) tlsSettings() []string {
	return []string{
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + a.keyStore("node"),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + a.trustStore, "ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/",
	}
}

// serverSettings enable ACLs, and every mechanism for the users admin, alice and bob.
func (a *authority) serverSettings() []string {
	jaas, scram := plainLogin, []string{}
	for _, user := range []string{"admin", "alice", "bob"} {
		jaas += fmt.Sprintf(" user_%s=%q", user, passwordOf(user))
		scram = append(scram, fmt.Sprintf("SCRAM-SHA-256=[name=%s,password=%s];SCRAM-SHA-512=[name=%[1]s,password=%[2]s]", user, passwordOf(user)))
	}
	return append(a.tlsSettings(), standardAuthorizer, "super.users=User:admin",
		"sasl.enabled.mechanisms="+strings.Join(saslMechanisms, ","), "sasl.jaas.config="+jaas+";", "pawl.bootstrap.scram.users="+strings.Join(scram, ";"),
		"sasl.oauthbearer.jwks.endpoint.url="+a.jwksURL, "sasl.oauthbearer.expected.issuer=issuer", "sasl.oauthbearer.expected.audience=kafka",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0")
}

// startSecureNode returns the address of each security protocol's listener.
func (a *authority) startSecureNode(settings ...string) map[string]string {
	addrs, protocols := map[string]string{}, "listener.security.protocol.map=CONTROLLER:SSL"
	var listeners []string
	for _, protocol := range []string{"SSL", "SASL_SSL", "SASL_PLAINTEXT"} {
		addrs[protocol] = testcluster.FreeAddress(a.t)
		listeners, protocols = append(listeners, protocol+"://"+addrs[protocol]), protocols+","+protocol+":"+protocol
	}
	startPawl(a.t, listeners, append(append(a.serverSettings(), protocols, "listener.name.ssl.ssl.client.auth=required"), settings...)...)
	return addrs
}

// login is how a client authenticates.
type login struct {
	protocol, mechanism, user string
	invalid                   bool // a wrong password, a forged token or an untrusted certificate
}

var adminLogin = login{protocol: "SASL_SSL", mechanism: "SCRAM-SHA-512", user: "admin"}

// secret returns a password, or the path of a key store.
func (a *authority) secret(l login) string {
	switch {
	case l.mechanism == mutualTLS && l.invalid:
		return securitytest.File(a.t, securitytest.NewCA().Issue(l.user).PEM())
	case l.mechanism == mutualTLS:
		return a.keyStore(l.user)
	case l.invalid:
		return passwordOf("another")
	}
	return passwordOf(l.user)
}

func (a *authority) javaProperties(l login) []string {
	props := []string{"security.protocol=" + l.protocol, "ssl.truststore.type=PEM", "ssl.truststore.location=" + a.trustStore}
	module := scramLogin
	switch l.mechanism {
	case mutualTLS:
		return append(props, "ssl.keystore.type=PEM", "ssl.keystore.location="+a.secret(l))
	case "OAUTHBEARER":
		return append(props, "sasl.mechanism=OAUTHBEARER", "sasl.jaas.config="+oauthLogin+";", "sasl.oauthbearer.token.endpoint.url="+a.tokenURL,
			"sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
			"sasl.oauthbearer.client.credentials.client.id="+l.user, "sasl.oauthbearer.client.credentials.client.secret="+a.secret(l))
	case "PLAIN":
		module = plainLogin
	}
	return append(props, "sasl.mechanism="+l.mechanism, fmt.Sprintf("sasl.jaas.config=%s username=%q password=%q;", module, l.user, a.secret(l)))
}

func (a *authority) librdkafkaProperties(l login) []string {
	props, secret := []string{"security.protocol=" + l.protocol, "ssl.ca.location=" + a.trustStore}, a.secret(l)
	switch l.mechanism {
	case mutualTLS:
		return append(props, "ssl.certificate.location="+secret, "ssl.key.location="+secret)
	case "OAUTHBEARER":
		return append(props, "sasl.mechanisms=OAUTHBEARER", "sasl.oauthbearer.method=oidc", "sasl.oauthbearer.token.endpoint.url="+a.tokenURL,
			"sasl.oauthbearer.client.id="+l.user, "sasl.oauthbearer.client.secret="+secret)
	}
	return append(props, "sasl.mechanisms="+l.mechanism, "sasl.username="+l.user, "sasl.password="+secret)
}

func (a *authority) franzOptions(l login) []kgo.Opt {
	props := security.Properties{}
	for _, line := range a.javaProperties(l) {
		key, value, _ := strings.Cut(line, "=")
		props[key] = value
	}
	opts, err := security.ClientOptions(props)
	check(a.t, err)
	return opts
}

// pawlCommand returns a function that runs a client command, which must succeed.
func pawlCommand(t *testing.T, addr string, properties []string) func(stdin, args string) string {
	env := []string{"PAWL_COMMAND_CONFIG=" + writeProperties(t, properties...)}
	if addr != "" { // otherwise the properties name the brokers
		env = append(env, "PAWL_BROKERS="+addr)
	}
	return func(stdin, args string) string {
		t.Helper()
		return command{env: env, stdin: stdin, args: append([]string{binary}, strings.Fields(args)...)}.output(t)
	}
}
