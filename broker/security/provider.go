package security

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/textfile"
)

const providerTimeout = 5 * time.Second

// endpoint is a URL of an identity provider, or a file in its place.
type endpoint struct {
	url  *url.URL
	path string // set instead of a host for a file: URL
	tls  *TLS
}

// newEndpoint returns the endpoint at the URL in the setting key. It takes the TLS settings from the JAAS
// options, as Kafka does.
func newEndpoint(s settings, key string, options Properties, log *slog.Logger) (e *endpoint, err error) {
	e = &endpoint{}
	e.url, err = url.Parse(s.get(key))
	if err == nil && e.url.Scheme == "file" {
		e.path = cmp.Or(e.url.Path, e.url.Opaque)
	}
	isHTTP := err == nil && e.url.Host != "" && (e.url.Scheme == "http" || e.url.Scheme == "https")
	if e.path == "" && !isHTTP {
		return nil, s.errorf(key, "OAUTHBEARER needs an https:, http: or file: URL here; unsigned tokens are not supported")
	}
	if e.path != "" && s.packedFile != nil {
		return nil, s.errorf(key, "a token file cannot be renewed on another machine; use an https: URL")
	}
	if e.tls, err = newTLS(settings{props: options, packedFile: s.packedFile}, log); err != nil {
		return nil, s.errorf("sasl.jaas.config", "%w", err)
	}
	return e, nil
}

// read returns the endpoint's document. If form is not nil, it posts it with the client's credentials. It
// follows no redirect.
func (e *endpoint) read(ctx context.Context, form url.Values, client userPassword) ([]byte, error) {
	if e.path != "" {
		return readRegularFile(e.path)
	}
	ctx, cancel := context.WithTimeout(ctx, providerTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, e.url.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	if form != nil {
		req.Method = http.MethodPost
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.SetBasicAuth(client.user, client.password)
	}
	transport := http.Transport{
		Proxy:             http.ProxyFromEnvironment,
		TLSClientConfig:   e.tls.clientConfig(e.url.Hostname()),
		DisableKeepAlives: true,
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s responded with status %d", e.url.Host, resp.StatusCode)
	}
	return readDocument(resp.Body)
}

// tokenSource gets a client's tokens. A token is either given literally, read from a file at every use, or
// requested by the OAuth client credentials grant and cached for half its lifetime.
type tokenSource struct {
	source *endpoint    // nil for a literal token, which is in cached
	client userPassword // the client id and secret
	form   url.Values   // the body of a token request

	mu      sync.Mutex
	cached  string
	renewAt time.Time
}

func newTokenSource(s settings, options Properties, log *slog.Logger) (*tokenSource, error) {
	const prefix = "sasl.oauthbearer."
	if token := s.get(prefix + "token"); token != "" {
		return &tokenSource{cached: token}, nil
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

func (t *tokenSource) token(ctx context.Context) (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.source == nil || time.Now().Before(t.renewAt) {
		return t.cached, nil
	}
	data, err := t.source.read(ctx, t.form, t.client)
	if err != nil {
		// Not wrapped: a connection that the provider refuses must not look like a dead peer.
		return "", fmt.Errorf("sasl.oauthbearer.token.endpoint.url: %v", err)
	}
	if t.source.path != "" {
		return strings.TrimSpace(textfile.FirstLine(string(data))), nil
	}
	var grant struct {
		Token   string      `json:"access_token"`
		Seconds json.Number `json:"expires_in"`
	}
	if err := json.Unmarshal(data, &grant); err != nil || grant.Token == "" {
		return "", errors.New("sasl.oauthbearer.token.endpoint.url: the response has no access token")
	}
	seconds, _ := grant.Seconds.Int64() // a token without a lifetime is not reused
	t.cached = grant.Token
	t.renewAt = time.Now().Add(time.Duration(seconds) * time.Second / 2)
	return t.cached, nil
}
