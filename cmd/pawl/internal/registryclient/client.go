// Package registryclient is the commands' client of a Confluent-compatible schema registry.
//
// Unlike franz-go's, it retries through a failover, bounds responses, follows no redirect, and keeps the
// fields of metadata, rules and configs that it does not know, which an import must copy.
package registryclient

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/dialer"
)

const (
	// MaxConcurrentRequests is how many requests a caller may usefully have in flight.
	MaxConcurrentRequests = 8

	contentType      = "application/vnd.schemaregistry.v1+json"
	maxResponseBytes = 64 << 20
	// retryPause follows a round in which every server failed.
	retryPause = 200 * time.Millisecond
)

// Client is safe for concurrent use.
type Client struct {
	servers []server
	timeout time.Duration // of a request with its retries
	advice  advice

	preferred atomic.Int32 // index of the server that responded last
	reached   atomic.Bool  // some server has accepted a connection
}

// server is one address of the registry.
type server struct {
	url   *url.URL
	http  *http.Client
	login login // nil if no credentials were given for this address
}

func newServer(u *url.URL, tlsConfig *tls.Config, login login) server {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		return dialer.Network(ctx)(ctx, network, addr)
	}
	transport := &http.Transport{DialContext: dial, MaxIdleConnsPerHost: MaxConcurrentRequests}
	if u.Scheme == "https" {
		transport.TLSClientConfig = security.ForHost(tlsConfig, u.Hostname())
	}
	// A redirect could take the credentials to another server.
	keepResponse := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return server{url: u, login: login, http: &http.Client{Transport: transport, CheckRedirect: keepResponse}}
}

// Close closes the client's connections.
func (c *Client) Close() {
	for _, s := range c.servers {
		s.http.CloseIdleConnections()
	}
}

// String returns the registry's addresses.
func (c *Client) String() string {
	var urls []string
	for _, s := range c.servers {
		urls = append(urls, s.url.String())
	}
	return strings.Join(urls, ",")
}

// do sends a request to one server after another until it gets a definite response or the timeout expires.
// The request may thus take effect more than once. body and result are JSON, and either may be nil. The
// error is an *Error.
func (c *Client) do(ctx context.Context, method, path string, body, result any) error {
	var encoded []byte
	if body != nil {
		var err error
		if encoded, err = json.Marshal(body); err != nil {
			return &Error{text: err.Error()}
		}
	}
	requestCtx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	first := int(c.preferred.Load())
	var last error
	// A hung server must leave time for the others, so an attempt gets its share of the timeout, but at least a third.
	attemptTimeout := c.timeout / time.Duration(min(len(c.servers), 3))
	for attempt := 0; requestCtx.Err() == nil; attempt++ {
		i := (first + attempt) % len(c.servers)
		attemptCtx, cancel := context.WithTimeout(requestCtx, attemptTimeout)
		err := c.servers[i].send(attemptCtx, method, path, encoded, result)
		cancel()
		if !isDialError(err) {
			c.reached.Store(true)
		}
		if err == nil || !isRetriable(err) {
			c.preferred.Store(int32(i))
			return c.explain(c.servers[i], err)
		}
		if last == nil || requestCtx.Err() == nil { // an earlier error says more than the final timeout
			last = err
		}
		if (attempt+1)%len(c.servers) != 0 {
			continue
		}
		// Every server has failed in this round. If none has ever accepted a connection, give up at once.
		if !c.reached.Load() && ctx.Err() == nil {
			return &Error{text: fmt.Sprintf("no schema registry at %s (%v): %s", c, last, c.advice.unreachable)}
		}
		select {
		case <-requestCtx.Done():
		case <-time.After(retryPause):
		}
	}
	if ctx.Err() != nil {
		return &Error{text: "interrupted"}
	}
	return c.unavailableError(last)
}

// unavailableError is the error of a request whose retries have used up the timeout.
func (c *Client) unavailableError(last error) error {
	remedy := "check pawl cluster health, and try again or give a longer --timeout"
	if errors.Is(last, io.EOF) {
		remedy = "check that this is the address of a schema registry, and not of a broker"
	}
	if errors.Is(last, context.DeadlineExceeded) {
		last = errors.New("no response, as when its topic has no leader")
	}
	return &Error{text: fmt.Sprintf("the schema registry at %s was unavailable for %v (%v): %s", c, c.timeout, last, remedy)}
}

// send makes one attempt. A response that is not the expected result is returned as an *Error.
func (s server) send(ctx context.Context, method, path string, body []byte, result any) error {
	req, err := http.NewRequestWithContext(ctx, method, s.url.String()+path, bytes.NewReader(body))
	if err != nil {
		return &Error{text: err.Error()}
	}
	req.Header.Set("Accept", contentType)
	if body != nil {
		req.Header.Set("Content-Type", contentType)
	}
	if s.login != nil {
		authorization, err := s.login(ctx)
		if err != nil {
			return &Error{text: "log in: " + err.Error()}
		}
		req.Header.Set("Authorization", authorization)
	}
	resp, err := s.http.Do(req)
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		return urlErr.Err // the caller names the server
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	switch {
	case err != nil:
		return err
	case len(text) > maxResponseBytes:
		return &Error{text: fmt.Sprintf("a response is larger than %d MiB", maxResponseBytes>>20)}
	case resp.StatusCode/100 != 2:
		return responseError(resp.StatusCode, text)
	case result == nil:
		return nil
	}
	if err := json.Unmarshal(text, result); err != nil {
		return &Error{text: fmt.Sprintf("the response is not that of a schema registry (%v): check the address", err)}
	}
	return nil
}

func isDialError(err error) bool {
	netErr, ok := errors.AsType[*net.OpError](err)
	return ok && netErr.Op == "dial"
}

func isRetriable(err error) bool {
	if e, ok := errors.AsType[*Error](err); ok {
		serverFailed := e.Status >= 500 && e.Status != http.StatusNotImplemented
		return serverFailed || e.Status == http.StatusTooManyRequests || e.Status == http.StatusRequestTimeout
	}
	return tlsAdvice(err) == "" // any network error but a failed TLS handshake
}
