// Package rudehttp has the HTTP clients with which tests check that a request fails alone. They send a valid request to
// every route of a node on loopback, and either behave, or hang up, stall, never read and arrive in hundreds.
package rudehttp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
)

// ErrRetriable is wrapped by the error for a response that tells the client to try again.
var ErrRetriable = errors.New("retriable")

// Client works on its own topics, subjects and groups. The node must allow changes through its console. A Client
// is not safe for concurrent use.
type Client struct {
	addrs     map[Port]string
	dialer    *net.Dialer
	http      *http.Client
	variables map[string]string
}

// Dialer returns a dialer whose connections come from 127.0.0.host, if the system has that address.
func Dialer(host byte) *net.Dialer {
	source := &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}
	l, err := net.ListenTCP("tcp", source)
	if err != nil {
		return &net.Dialer{}
	}
	l.Close()
	return &net.Dialer{LocalAddr: source}
}

// New returns a client of the node at addrs. Its name is also its user, if the node requires a login.
func New(addrs map[Port]string, dialer *net.Dialer, name, password string) *Client {
	return &Client{
		addrs:     addrs,
		dialer:    dialer,
		http:      &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}},
		variables: map[string]string{"NAME": name, "PASSWORD": password, "LARGE": strings.Repeat("x", 600<<10)},
	}
}

// SetUp creates what the other methods need. It may be repeated after an error.
func (c *Client) SetUp(ctx context.Context) error { return c.run(ctx, setup) }

// Behave runs the Script as a well-behaved client, up to the first failure.
func (c *Client) Behave(ctx context.Context) error { return c.run(ctx, Script) }

func (c *Client) run(ctx context.Context, steps []Step) error {
	for _, step := range steps {
		if err := c.do(ctx, step); err != nil {
			return fmt.Errorf("%s: %s: %w", c.variables["NAME"], step.Request, err)
		}
	}
	return nil
}

// captures find the values of variables in the responses to POST requests.
var captures = map[string]*regexp.Regexp{
	"ID":      regexp.MustCompile(`"id":(\d+)`),
	"GUID":    regexp.MustCompile(`"guid":"(.+?)"`),
	"SILENCE": regexp.MustCompile(`"id":"(.+?)"`),
}

func (c *Client) do(ctx context.Context, step Step) error {
	c.variables["MILLIS"] = "120000"
	req := c.request(step)
	resp, err := c.http.Do(req.WithContext(ctx))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	body := string(raw)
	// The proxy reports the failure of a record with status 200.
	recordFailed := strings.Contains(body, `"offset":null,"error_code"`)
	// A node runs one trace at a time. The client retries, so a trace that never ends still fails the test.
	traceBusy := strings.Contains(body, "another trace of the steps is running")
	switch {
	case err != nil:
		return err
	case resp.StatusCode >= 300 && slices.ContainsFunc(expectedErrors, func(text string) bool { return strings.Contains(body, text) }):
	case resp.StatusCode >= 500 || recordFailed && strings.Contains(body, `"error_code":5`), strings.Contains(body, "does not show it yet"), traceBusy:
		return fmt.Errorf("%w: %s: %.300s", ErrRetriable, resp.Status, body)
	case resp.StatusCode >= 300 || recordFailed:
		return fmt.Errorf("%s: %.300s", resp.Status, body)
	case req.Method == http.MethodPost:
		for name, pattern := range captures {
			if match := pattern.FindStringSubmatch(body); match != nil {
				c.variables[name] = match[1]
			}
		}
	}
	return nil
}

func (c *Client) request(step Step) *http.Request {
	method, rest, _ := strings.Cut(os.Expand(step.Request, func(name string) string { return c.variables[name] }), " ")
	path, body, _ := strings.Cut(rest, " ")
	req, err := http.NewRequest(method, "http://"+c.addrs[step.Port]+path, strings.NewReader(body))
	if err != nil {
		panic(err) // a mistake in the script
	}
	req.Header.Set("Content-Type", "application/vnd.kafka.avro.v2+json") // the other ports accept any JSON type
	req.SetBasicAuth(c.variables["NAME"], c.variables["PASSWORD"])
	return req
}
