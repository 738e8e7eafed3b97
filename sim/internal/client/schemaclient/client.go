// Package schemaclient runs the schema registry's own client, registry.Client, in simulated time, and records its
// operations for package schemas.
package schemaclient

import (
	"cmp"
	"context" //pawl:allow sync the registry client needs one, which is never cancelled
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/avro"
	"github.com/pawlbroker/pawl/sim/internal/checker/schemas"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
	"github.com/pawlbroker/pawl/storage/record"
)

// Workload is what the clients share.
type Workload struct {
	WallClock func() record.Timestamp
	History   schemas.History
	// Observe is called before each result is recorded. If faults may have destroyed records of the registry, that is
	// the last chance to check the history without results that show the loss.
	Observe func()
	Count   func(event string)

	// The ids and versions that any client has seen. Operations are drawn near them, so that most find something.
	highestID   int32
	lastVersion map[string]int32 // by subject
	baseID      int32            // of a schema in schemas.BaseSubject, or 0
}

// Client performs one operation at a time. It sends each request to a random node. Only its threads may call it.
type Client struct {
	*sequential.Client
	load     *Workload
	registry registry.Client

	retryFor   time.Duration // how long each operation is retried
	retryUntil time.Duration // when that ends for the current one, since the start of the run
}

// NewClient returns a client that retries each operation for a time.
func (w *Workload) NewClient(client *sequential.Client, retryFor time.Duration) *Client {
	client.Conns.FailFast()
	c := &Client{Client: client, load: w, retryFor: retryFor}
	c.registry = registry.Client{Send: c.send, Parse: avro.Parse, Backoff: c.backoff, AtMostOnce: true}
	return c
}

func (c *Client) send(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.SendToNode(c.Rand.IntN(c.Conns.Nodes()), req)
	if errors.Is(err, kafka.ErrNotSent) {
		return nil, rw.ErrNotExecuted
	}
	return resp, err
}

func (c *Client) now() time.Duration { return time.Duration(c.API.Runtime.Now()) }

func (c *Client) backoff(_ context.Context, retry int) error {
	if c.now() >= c.retryUntil {
		return context.DeadlineExceeded
	}
	c.Sleep(registry.Delay(retry))
	return nil
}

// Do performs and records an operation. A rejection by the registry is returned in Result.Code. An error means that
// the operation was not executed, or that its outcome is unknown.
func (c *Client) Do(op schemas.Operation) (schemas.Result, error) {
	w := c.load
	c.retryUntil = c.now() + c.retryFor
	call := w.History.Begin(op)
	result, err := c.perform(context.Background(), op)
	w.Observe()
	switch code := rw.CodeOf(err); {
	case err == nil:
		w.History.Complete(call, result)
		w.remember(op, result)
		w.Count(string(op.Kind))
		return result, nil
	case errors.Is(err, registry.ErrOutcomeUnknown): // the call stays open in the history
		w.Count("outcome unknown")
	case errors.Is(err, registry.ErrUnavailable):
		w.History.Discard(call)
		w.Count("unavailable")
	case code != 0:
		result = schemas.Result{Code: schemas.Code(code)}
		w.History.Complete(call, result)
		w.Count(string(op.Kind) + " rejected")
		return result, nil
	default:
		w.History.Violate(schemas.CheckAvailable, "%s fails with an error that is not retriable: %v", op, err)
	}
	return schemas.Result{}, err
}

func (w *Workload) remember(op schemas.Operation, result schemas.Result) {
	w.highestID = max(w.highestID, result.ID)
	if op.Kind == schemas.Register {
		if w.lastVersion == nil {
			w.lastVersion = map[string]int32{}
		}
		w.lastVersion[op.Subject] = result.Version
		if op.Subject == schemas.BaseSubject {
			w.baseID = result.ID
		}
	}
}

// perform calls the registry client's method for an operation, and converts its result for the checker.
func (c *Client) perform(ctx context.Context, op schemas.Operation) (result schemas.Result, err error) {
	var found registry.Registered
	switch op.Kind {
	case schemas.Register:
		s := registry.Submission{Subject: op.Subject, Content: rw.Content{Text: op.Schema.Text()}}
		if version := op.Schema.BaseVersion; version != 0 {
			s.References = []rw.Reference{{Name: "Base", Subject: schemas.BaseSubject, Version: version}}
		}
		found, _, err = c.registry.Register(ctx, s)
	case schemas.DeleteVersion:
		_, err = c.registry.DeleteVersion(ctx, op.Subject, op.Version, op.Permanent)
	case schemas.DeleteSubject:
		_, err = c.registry.DeleteSubject(ctx, op.Subject, op.Permanent)
	case schemas.SetLevel:
		err = c.registry.SetConfig(ctx, op.Subject, rw.Option{Name: registry.OptionCompatibility, Value: op.Level})
	case schemas.ReadID:
		found.Schema, err = c.registry.Schema(ctx, schema.ID(op.ID))
	case schemas.ReadVersion:
		found, err = c.registry.Version(ctx, op.Subject, op.Version, false)
	case schemas.ReadSubject:
		state, err := c.registry.Subject(ctx, op.Subject)
		return resultOfSubject(state), err
	}
	result = schemas.Result{ID: int32(found.Schema.ID), Version: found.Version.Version, Content: schemas.Content{Text: found.Schema.Text}}
	for _, r := range found.Schema.References {
		result.Content.BaseVersion = r.Version
	}
	return result, err
}

func resultOfSubject(state rw.SubjectState) schemas.Result {
	settings := registry.Settings{Own: state.Own, Global: state.Global}
	result := schemas.Result{Level: cmp.Or(settings.Option(registry.OptionCompatibility), string(registry.Backward))}
	for _, v := range state.Versions {
		result.Versions = append(result.Versions, schemas.Version{Subject: v.Subject, Number: v.Version, ID: int32(v.ID), Deleted: v.Deleted})
	}
	return result
}
