package security

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/pawlbroker/pawl/internal/textfile"
)

// ErrTokenEndpoint is the error of a login for which the identity provider has given no token.
var ErrTokenEndpoint = errors.New("sasl.oauthbearer.token.endpoint.url")

const (
	// defaultTokenWait is how long a login without a deadline waits for a token. It ends before the usual limit of 10 s
	// for a request, so that the error names the provider.
	defaultTokenWait = 7 * time.Second
	// expiryMargin is the end of a token's lifetime, at most a tenth of it, in which no session is worth starting.
	expiryMargin = 10 * time.Second
)

// tokenSource gets a client's tokens. A token is either given literally, read from a file at every use, or requested by
// the OAuth client credentials grant. A granted token is renewed after half its lifetime, and serves until that succeeds.
type tokenSource struct {
	literal string
	source  *endpoint    // nil for a literal token
	client  userPassword // the client id and secret
	form    url.Values   // the body of a token request

	mu      sync.Mutex
	held    grant
	renewal *renewal // the running request, or one that has just failed; otherwise nil
}

// grant is a token from the provider. Its times are in the past if its lifetime is unknown.
type grant struct {
	token                string
	renewAt, usableUntil time.Time
}

// renewal is a request for a token, which all waiting logins share.
type renewal struct {
	started time.Time
	done    chan struct{} // closed once the fields below are set
	granted grant
	err     error
}

func newTokenSource(s settings, options Properties, log *slog.Logger) (*tokenSource, error) {
	const prefix = "sasl.oauthbearer."
	if token := s.get(prefix + "token"); token != "" {
		return &tokenSource{literal: token}, nil
	}
	hasTrustStore := options["ssl.truststore.location"]+options["ssl.truststore.certificates"] != ""
	if location, pem := s.get("https.ca.location"), s.get("https.ca.pem"); location+pem != "" && !hasTrustStore { // librdkafka's
		options = maps.Collect(maps.All(options))
		options["ssl.ca.location"], options["ssl.ca.pem"] = location, pem
	}
	source, err := newEndpoint(s, prefix+"token.endpoint.url", options, log)
	if err != nil {
		return nil, err
	}
	client := userPassword{
		user:     cmp.Or(s.get(prefix+"client.credentials.client.id"), s.get(prefix+"client.id"), options["clientId"]),
		password: cmp.Or(s.get(prefix+"client.credentials.client.secret"), s.get(prefix+"client.secret"), options["clientSecret"]),
	}
	t := &tokenSource{source: source, form: url.Values{"grant_type": {"client_credentials"}}, client: client}
	if source.path == "" && (t.client.user == "" || t.client.password == "") {
		return nil, s.errorf(prefix+"client.credentials.client.id", "the token endpoint needs a client id and secret")
	}
	if strings.EqualFold(s.get(prefix+"header.urlencode"), "true") {
		t.client = userPassword{url.QueryEscape(t.client.user), url.QueryEscape(t.client.password)}
	}
	if scope := cmp.Or(s.get(prefix+"scope"), options["scope"]); scope != "" {
		t.form.Set("scope", scope)
	}
	return t, nil
}

// token returns a token. Without a usable one, it retries transient failures of the provider until ctx ends.
func (t *tokenSource) token(ctx context.Context) (token string, err error) {
	switch {
	case t.source == nil:
		return t.literal, nil
	case t.source.path != "":
		var data []byte
		data, err = t.source.read(nil, userPassword{})
		token = strings.TrimSpace(textfile.FirstLine(string(data)))
	default:
		token, err = t.awaitGrant(ctx)
	}
	if err != nil {
		// The cause is not wrapped: a connection that the provider refuses must not look like a dead peer.
		return "", fmt.Errorf("%w: %v", ErrTokenEndpoint, err)
	}
	return token, nil
}

func (t *tokenSource) awaitGrant(ctx context.Context) (string, error) {
	wait := defaultTokenWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = time.Until(deadline) * 9 / 10 // the rest is for the caller to report the provider's failure
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	failure := fmt.Errorf("%s has not responded in time", t.source.url.Host)
	for {
		held, r := t.renewIfDue()
		if r == nil {
			return held.token, nil
		}
		if time.Now().Before(held.usableUntil) {
			select {
			case <-r.done:
				return cmp.Or(r.granted.token, held.token), nil
			case <-time.After(time.Until(r.started.Add(renewalWait))):
			case <-ctx.Done():
			}
			return held.token, nil
		}
		select {
		case <-r.done:
			if failure = r.err; !isTransient(r.err) {
				return r.granted.token, r.err
			}
		case <-ctx.Done():
			return "", failure
		}
		select {
		case <-time.After(providerRetryPause):
		case <-ctx.Done():
			return "", failure
		}
	}
}

// renewIfDue returns the held grant and, if that is due, its renewal.
func (t *tokenSource) renewIfDue() (grant, *renewal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Now().Before(t.held.renewAt) {
		return t.held, nil
	}
	if t.renewal == nil {
		t.renewal = &renewal{started: time.Now(), done: make(chan struct{})}
		go t.renew(t.renewal)
	}
	return t.held, t.renewal
}

func (t *tokenSource) renew(r *renewal) {
	r.granted, r.err = t.request()
	if r.err != nil { // logins get this failure during the pause, so that they do not flood the provider
		close(r.done)
		time.Sleep(providerRetryPause)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.renewal = nil
	if r.err == nil {
		t.held = r.granted
		close(r.done)
	}
}

func (t *tokenSource) request() (grant, error) {
	start := time.Now()
	data, err := t.source.read(t.form, t.client)
	if err != nil {
		return grant{}, err
	}
	var response struct {
		Token   string      `json:"access_token"`
		Seconds json.Number `json:"expires_in"`
	}
	if err := json.Unmarshal(data, &response); err != nil || response.Token == "" {
		return grant{}, errors.New("the response has no access token")
	}
	seconds, err := response.Seconds.Int64()
	lifetime := time.Duration(seconds) * time.Second
	if err != nil { // expires_in is optional
		var claims jwt.Claims
		parsed, err := jwt.ParseSigned(response.Token, tokenAlgorithms)
		if err == nil && parsed.UnsafeClaimsWithoutVerification(&claims) == nil && claims.Expiry != nil {
			lifetime = claims.Expiry.Time().Sub(start)
		}
	}
	return grant{response.Token, start.Add(lifetime / 2), start.Add(lifetime - min(lifetime/10, expiryMargin))}, nil
}
