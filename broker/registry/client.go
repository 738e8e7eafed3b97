// Package registry is the logic of the schema registry that runs outside the event loop: parsing, compatibility and
// retries. It is a Kafka client of the cluster and has no goroutines or clocks, so that the HTTP server, the pawl
// command and the simulator run the same code. DESIGN.md describes the protocol and its invariants.
package registry

import (
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

var (
	// ErrFeatureLevel means that the cluster has no schema registry.
	ErrFeatureLevel = rw.ErrFeatureLevel
	// ErrUnavailable means that the coordinator could not be reached. The operation has changed nothing.
	ErrUnavailable = errors.New("the schema registry is unavailable")
	// ErrOutcomeUnknown means that a write got no response. It may have taken effect, or may yet.
	ErrOutcomeUnknown = errors.New("the schema registry did not confirm the change, which may have been applied")
)

// Client performs the registry's operations. Its methods block, and are safe for concurrent use if its functions are.
// An error is a *registrywire.Error if the registry's rules have rejected the operation.
type Client struct {
	// Send makes one attempt to send a request to any broker, with a timeout.
	Send func(context.Context, kmsg.Request) (kmsg.Response, error)
	// Parse is formats.Parse. Only Register, Import, Lookup and Check need it.
	Parse func(schema.Source) (schema.Schema, error)
	// Backoff waits before a retry, of which the first is number 0. It returns an error to give up.
	Backoff func(ctx context.Context, retry int) error
	// AtMostOnce keeps Register and Import from trying again after a lost response. With it every operation is
	// linearizable. Without it, a version that another client deletes in between can be registered twice.
	AtMostOnce bool
	// User is that of each request; see registrywire.Request.
	User string
}

// Delay is a suitable wait for Client.Backoff.
func Delay(retry int) time.Duration {
	return min(5*time.Millisecond<<min(retry, 10), 500*time.Millisecond)
}

// call makes a request. It repeats a write only if that is certain to have no second effect.
func (c *Client) call(ctx context.Context, req rw.Request) (rw.Response, error) {
	// OpRestore only adds the entries that are missing, so it has no second effect.
	repeatable := !req.Op.IsWrite() || req.Op == rw.OpRestore
	uncertain := false // a failed attempt of a write may have taken effect
	for retry := 0; ; retry++ {
		resp, err := c.attempt(ctx, &req)
		if !isTransient(err) {
			return resp, err
		}
		if req.Op.IsWrite() && !errors.Is(err, rw.ErrNotExecuted) {
			uncertain = true
		}
		mayRetry := repeatable || !uncertain
		if mayRetry && c.Backoff(ctx, retry) == nil {
			continue
		}
		if uncertain {
			return resp, fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
		}
		return resp, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
}

// sendError is a failure of Client.Send other than a broker's rejection.
type sendError struct{ error }

func (e sendError) Unwrap() error { return e.error }

func (c *Client) attempt(ctx context.Context, req *rw.Request) (rw.Response, error) {
	req.User = c.User
	resp, err := c.Send(ctx, req.Wrap())
	if _, fromBroker := errors.AsType[*kerr.Error](err); fromBroker { // such as a failed login
		return rw.Response{}, err
	}
	if err != nil {
		return rw.Response{}, sendError{err}
	}
	return rw.ResponseOf(resp)
}

func isTransient(err error) bool {
	_, notAnswered := errors.AsType[sendError](err)
	return notAnswered || kerr.IsRetriable(err)
}

// Registered is a version with its schema.
type Registered struct {
	Version rw.Version
	Schema  rw.Schema
}

// callForVersion makes a request whose result is one version.
func (c *Client) callForVersion(ctx context.Context, req rw.Request) (Registered, error) {
	resp, err := c.call(ctx, req)
	if err != nil {
		return Registered{}, err
	}
	if len(resp.Versions) != 1 || len(resp.Schemas) != 1 {
		return Registered{}, rw.ErrMalformed
	}
	return Registered{resp.Versions[0], resp.Schemas[0]}, nil
}

// write is like call, but first repeats a read until the schema coordinator responds. A connection that is already
// broken thus fails the read, which is safe to retry, rather than the write, whose outcome would be unknown.
func (c *Client) write(ctx context.Context, req rw.Request) (rw.Response, error) {
	if _, err := c.call(ctx, rw.Request{Op: rw.OpSettings}); err != nil {
		return rw.Response{}, err
	}
	return c.call(ctx, req)
}

// DeleteVersion deletes a version, which may be schema.LatestVersion, and returns its number.
func (c *Client) DeleteVersion(ctx context.Context, subject string, version int32, permanent bool) (int32, error) {
	resp, err := c.write(ctx, rw.Request{Op: rw.OpDeleteVersion, Subject: subject, Version: version, Permanent: permanent})
	if err != nil {
		return 0, err
	}
	if len(resp.Versions) != 1 {
		return 0, rw.ErrMalformed
	}
	return resp.Versions[0].Version, nil
}

// DeleteSubject deletes all versions of a subject, and returns them as they were.
func (c *Client) DeleteSubject(ctx context.Context, subject string, permanent bool) ([]rw.Version, error) {
	resp, err := c.write(ctx, rw.Request{Op: rw.OpDeleteSubject, Subject: subject, Permanent: permanent})
	return resp.Versions, err
}
