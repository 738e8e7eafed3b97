package gate_test

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func salted(mechanism kadm.ScramMechanism, password string, salt []byte) []byte {
	hash := sha256.New
	if mechanism == kadm.ScramSha512 {
		hash = sha512.New
	}
	key, _ := pbkdf2.Key(hash, password, salt, 4096, hash().Size()) // the parameters are valid
	return key
}

// outcome is what a client experiences.
type outcome string

const (
	served   outcome = "served"
	rejected outcome = "rejected" // SASL_AUTHENTICATION_FAILED or status 401, which clients do not retry
	closed   outcome = "closed"   // a closed connection or status 503
)

type state string

const (
	valid   state = "valid"
	wrong   state = "wrong"
	changed state = "changed"
	deleted state = "deleted"
	expired state = "expired"
	lapses  state = "lapses" // valid at the login, and used after the session's end
)

// credential is what a client presents. A certificate has no mechanism.
type credential struct {
	mechanism, user, secret string
	state                   state
	certificate             *securitytest.KeyPair
	token                   func() string // replaces secret
}

func (c credential) settings() props {
	if c.token != nil {
		c.secret = c.token()
	}
	p := props{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": c.mechanism, "sasl.username": c.user, "sasl.password": c.secret, "sasl.oauthbearer.token": c.secret}
	if c.certificate != nil {
		p = props{"security.protocol": "SSL", "ssl.truststore.certificates": string(ca.CertPEM()), "ssl.keystore.key": string(c.certificate.PEM())}
	}
	return p
}

var ca, issuer = securitytest.NewCA(), securitytest.NewIssuer("key")

type port string

const (
	clientPort port = "client"
	peerPort   port = "peer"
	httpPort   port = "http"
)

// attempt is one cell of the table.
type attempt struct {
	credential
	port                      port
	role                      metadata.Role
	acls, saslFirst, starting bool
}

func (a attempt) String() string {
	return fmt.Sprintf("port=%s role=%v acls=%t starting=%t saslFirst=%t: %s %s %s", a.port, a.role, a.acls, a.starting, a.saslFirst, a.state, a.mechanism, a.user)
}

// want states the rules of docs/operations/security.md.
func (a attempt) want() []outcome {
	peerRules := a.port == peerPort || a.role == metadata.ControllerRole
	admitted := a.state == valid && (!peerRules || a.acls || a.user == "node")
	switch {
	case a.certificate != nil && admitted && peerRules:
		return []outcome{served}
	case a.certificate != nil, a.state == lapses: // client listeners use SASL, and TLS has no error code
		return []outcome{closed, rejected}
	case a.starting && a.port != clientPort && strings.HasPrefix(a.mechanism, "SCRAM"): // a client listener accepts later
		return []outcome{closed}
	case a.starting && a.port == httpPort && a.mechanism == "PLAIN" && !admitted: // it may be a SCRAM password
		return []outcome{closed}
	case admitted:
		return []outcome{served}
	case a.port == peerPort && a.saslFirst && a.user == "node" && a.state == changed: // it admits a node until the rotation ends
		return []outcome{closed}
	}
	return []outcome{rejected}
}

// login authenticates, and returns the session's lifetime.
func (c rawConn) login(t testing.TB, mechanism sasl.Mechanism, saslFirst bool) (lifetime time.Duration, err error) {
	if !saslFirst {
		_, err = c.exchange(&kmsg.ApiVersionsRequest{})
	}
	if mechanism != nil && err == nil {
		_, err = c.exchange(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism.Name()})
		session, message, _ := mechanism.Authenticate(t.Context(), "")
		for done := false; !done && err == nil; {
			var resp kmsg.Response
			if resp, err = c.exchange(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message}); err == nil {
				r := resp.(*kmsg.SASLAuthenticateResponse)
				if lifetime, err = time.Duration(r.SessionLifetimeMillis)*time.Millisecond, kerr.ErrorForCode(r.ErrorCode); err == nil {
					done, message, err = session.Challenge(r.SASLAuthBytes)
				}
			}
		}
	}
	if saslFirst && err == nil {
		_, err = c.exchange(&kmsg.ApiVersionsRequest{})
	}
	return lifetime, err
}

// outlast returns when a session that has just begun is over.
func outlast(lifetime time.Duration) { <-time.After(lifetime + 10*time.Millisecond) }

// tryKafka logs in and sends a request. It calls begun when the node may become ready.
func (a attempt) tryKafka(n *node, begun func()) outcome {
	tlsConfig, mechanism, err := security.Client(a.settings())
	check(n.t, err)
	addr := n.PeerAddr()
	if a.port == clientPort {
		addr = n.Addr()
	}
	conn := dial(n.t, addr, tlsConfig)
	defer conn.Close()
	if a.port == clientPort {
		begun()
	}
	lifetime, err := conn.login(n.t, mechanism, a.saslFirst)
	if begun(); a.state == lapses {
		outlast(lifetime)
	}
	if err == nil {
		_, err = conn.exchange(&kmsg.DescribeACLsRequest{Version: 1, ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1})
	}
	switch {
	case err == nil:
		return served
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return rejected
	}
	return closed
}

// tokenSkew makes a token that has just expired start a session of at most this time.
const tokenSkew = 2 * time.Second

// tryHTTP logs in by a header, or with saslFirst for a cookie, and sends a request.
func (a attempt) tryHTTP(n *node) outcome {
	p := a.settings()
	tlsConfig, _, err := security.Client(p)
	check(n.t, err)
	jar, _ := cookiejar.New(nil)
	client, url := http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: tlsConfig, DisableKeepAlives: true}}, "http://"
	if tlsConfig != nil {
		url = "https://"
	}
	url += n.http.HTTP + "/api/v1/session"
	req, _ := http.NewRequest(http.MethodGet, url, nil)
	body := map[string]string{"user": a.user, "password": a.secret}
	if a.token != nil {
		body = map[string]string{"token": p["sasl.oauthbearer.token"]}
	}
	var resp *http.Response
	switch {
	case a.saslFirst || a.state == lapses:
		text, _ := json.Marshal(body)
		if resp, err = client.Post(url, "application/json", strings.NewReader(string(text))); err == nil && resp.StatusCode == http.StatusNoContent {
			if resp.Body.Close(); a.state == lapses {
				outlast(tokenSkew)
			}
			resp = nil
		}
	case a.token != nil:
		req.Header.Set("Authorization", "Bearer "+body["token"])
	case a.certificate == nil:
		req.SetBasicAuth(a.user, a.secret)
	}
	if resp == nil && err == nil {
		resp, err = client.Do(req)
	}
	if err != nil {
		return closed
	}
	resp.Body.Close()
	return map[int]outcome{200: served, 401: rejected, 503: closed}[resp.StatusCode]
}

// tryAll runs every attempt on a node at once. begun is done when the node may become ready.
func tryAll(n *node, base attempt, credentials []credential, begun, finished *sync.WaitGroup) {
	for _, base.credential = range credentials {
		for _, base.port = range []port{clientPort, peerPort, httpPort} {
			for _, base.saslFirst = range []bool{false, true} {
				a := base
				if a.role = n.cfg.Node.Role; a.port == clientPort && n.Addr() == "" || a.saslFirst && a.certificate != nil ||
					a.port == httpPort && a.state == lapses && a.token == nil { // connections.max.reauth.ms is for connections
					continue
				}
				begun.Add(1)
				finished.Go(func() {
					once := sync.OnceFunc(begun.Done)
					defer once()
					var got outcome
					if a.port == httpPort {
						got = a.tryHTTP(n)
					} else {
						got = a.tryKafka(n, once)
					}
					if want := a.want(); got != want[0] && got != want[len(want)-1] {
						n.t.Errorf("%v: %s, want %s", a, got, want)
					}
				})
			}
		}
	}
}

func saslSettings(t *testing.T) props {
	const mechanisms = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"
	p := props{
		"listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.mechanism.controller.protocol": "SCRAM-SHA-256",
		"sasl.enabled.mechanisms": mechanisms, "listener.name.controller.sasl.enabled.mechanisms": mechanisms,
		"listener.name.controller.scram-sha-256.sasl.jaas.config": scramModule + `username="node" password="old";`,
		"sasl.oauthbearer.jwks.endpoint.url":                      "file:" + securitytest.File(t, issuer.JWKS()),
		"sasl.oauthbearer.expected.issuer":                        "issuer", "sasl.oauthbearer.expected.audience": "kafka",
		"sasl.oauthbearer.clock.skew.seconds": fmt.Sprint(tokenSkew.Seconds()), "pawl.authentication.timeout.ms": "30000",
	}
	for _, listener := range []string{"listener.name.client.", "listener.name.controller."} {
		p[listener+"plain.sasl.jaas.config"] = plainModule + `user_dave="plain-secret";`
		p[listener+"scram-sha-512.connections.max.reauth.ms"] = "200"
	}
	return p
}

func saslCredentials() []credential {
	token := func(state state, by *securitytest.Issuer, lifetime time.Duration) credential {
		return credential{mechanism: "OAUTHBEARER", user: "alice", state: state, token: func() string {
			return by.Token("alice", map[string]any{"exp": time.Now().Add(lifetime).Unix()})
		}}
	}
	scram := func(user, password string, state state) credential {
		return credential{mechanism: "SCRAM-SHA-256", user: user, secret: password, state: state}
	}
	return []credential{
		{mechanism: "PLAIN", user: "dave", secret: "plain-secret", state: valid}, {mechanism: "PLAIN", user: "dave", secret: "other", state: wrong},
		scram("alice", "old", valid), scram("alice", "other", wrong), scram("bob", "old", changed), scram("bob", "new", valid), scram("carol", "old", deleted),
		{mechanism: "PLAIN", user: "node", secret: "old", state: changed},
		scram("node", "old", changed), scram("node", "new", valid), scram("node", "other", wrong),
		{mechanism: "SCRAM-SHA-512", user: "alice", secret: "old", state: lapses}, {mechanism: "SCRAM-SHA-512", user: "carol", secret: "old", state: deleted},
		token(valid, issuer, time.Hour), token(wrong, securitytest.NewIssuer("key"), time.Hour), token(expired, issuer, -time.Hour), token(lapses, issuer, 0),
	}
}

// tlsSettings are those of docs/operations/security.md, with ssl.client.auth for the HTTP port.
func tlsSettings(*testing.T) props {
	return props{
		"listener.security.protocol.map": "CLIENT:SASL_SSL,CONTROLLER:SSL", "sasl.enabled.mechanisms": "SCRAM-SHA-256", "pawl.http.tls": "true",
		"ssl.client.auth": "required", "ssl.truststore.certificates": string(ca.CertPEM()), "ssl.keystore.key": string(ca.Issue("node").PEM()),
		"ssl.principal.mapping.rules": "RULE:CN=(.*)/$1/", "pawl.authentication.timeout.ms": "30000",
	}
}

func certificateCredentials() []credential {
	ended := func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }
	return []credential{
		{user: "node", state: valid, certificate: ca.Issue("node")}, {user: "alice", state: valid, certificate: ca.Issue("alice")},
		{user: "node", state: wrong, certificate: securitytest.NewCA().Issue("node")}, {user: "node", state: expired, certificate: ca.Issue("node", ended)},
	}
}

// TestEveryPortHasTheSameRules crosses port, node role, mechanism, credential state, request
// order, startup phase and the presence of ACLs. The credentials change while the nodes under
// test are stopped, and they start while the only voter is down.
func TestEveryPortHasTheSameRules(t *testing.T) {
	for name, x := range map[string]struct {
		settings    func(*testing.T) props
		credentials []credential
	}{"SASL": {saslSettings, saslCredentials()}, "certificates": {tlsSettings, certificateCredentials()}} {
		for _, acls := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/acls=", acls), func(t *testing.T) {
				t.Parallel()
				settings := []string{"super.users=User:alice;User:bob;User:carol;User:dave;User:node"}
				if acls {
					settings = append(settings, withACLs)
				}
				nodes := newCluster(t, 1, []metadata.Role{bothRoles, metadata.BrokerRole, metadata.ControllerRole}, x.settings(t), settings...)
				voter, others := nodes[0], nodes[1:]
				if x.credentials[0].certificate != nil {
					delete(others[1].cfg.Security, "sasl.enabled.mechanisms") // the controller has no SASL listener
				}
				start(nodes...)
				awaitReady(nodes...)
				for _, user := range []string{"alice", "bob", "carol", "node"} {
					setPassword(nodes, user, "old")
				}
				for _, n := range others {
					n.stop()
				}
				for user, password := range map[string]string{"bob": "new", "carol": "", "node": "new"} {
					setPassword(nodes, user, password)
				}
				voter.stop()

				var begun, finished sync.WaitGroup
				start(others...)
				for _, n := range others {
					tryAll(n, attempt{acls: acls, starting: true}, x.credentials, &begun, &finished)
				}
				begun.Wait()
				start(voter)
				finished.Wait()

				awaitReady(nodes...)
				for _, n := range nodes {
					tryAll(n, attempt{acls: acls}, x.credentials, &begun, &finished)
				}
				finished.Wait()
			})
		}
	}
}
