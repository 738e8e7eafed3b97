package security

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// providerTimeout bounds one request to the identity provider.
	providerTimeout = 20 * time.Second
	// providerRetryPause is the time between a failed request and the next.
	providerRetryPause = 250 * time.Millisecond
	// renewalWait is how long a login waits for a new token or key set, if the old one would also do.
	renewalWait  = 2 * time.Second
	maxRedirects = 5
)

// transientError is a failure of the provider that may pass: no response, or a status that asks for a retry.
type transientError struct{ error }

func isTransient(err error) bool { return errors.As(err, new(transientError)) }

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

// read returns the endpoint's document. If form is not nil, it posts it with the client's credentials, and follows no
// redirect. Several logins share a request, so it does not end with any of them.
func (e *endpoint) read(form url.Values, client userPassword) ([]byte, error) {
	if e.path != "" {
		return readRegularFile(e.path)
	}
	req, err := http.NewRequest(http.MethodGet, e.url.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	if form != nil {
		req.Method = http.MethodPost
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.SetBasicAuth(client.user, client.password)
	}
	checkRedirect := func(next *http.Request, via []*http.Request) error {
		losesTLS := via[len(via)-1].URL.Scheme == "https" && next.URL.Scheme != "https"
		if form != nil || losesTLS || len(via) > maxRedirects {
			return http.ErrUseLastResponse
		}
		return nil
	}
	resp, err := (&http.Client{Transport: e, Timeout: providerTimeout, CheckRedirect: checkRedirect}).Do(req)
	if err != nil {
		err = errors.Unwrap(err) // without the URL, whose query may have a secret
		if errors.As(err, new(*tls.CertificateVerificationError)) {
			return nil, err
		}
		return nil, transientError{err}
	}
	defer resp.Body.Close()
	if status := resp.StatusCode; status != http.StatusOK {
		err := fmt.Errorf("%s responded with status %d", resp.Request.URL.Host, status)
		if status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout {
			err = transientError{err}
		}
		return nil, err
	}
	data, err := readDocument(resp.Body)
	if err != nil {
		return nil, transientError{err}
	}
	return data, nil
}

// RoundTrip sends a request on a connection of its own, with the present TLS settings for its host.
func (e *endpoint) RoundTrip(req *http.Request) (*http.Response, error) {
	transport := http.Transport{
		Proxy:             http.ProxyFromEnvironment,
		TLSClientConfig:   e.tls.clientConfig(req.URL.Hostname()),
		DisableKeepAlives: true,
	}
	return transport.RoundTrip(req)
}
