// Package schemas gives a node's HTTP handlers the schema registry, under the ACLs of their callers.
package schemas

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema/formats"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

const (
	// operationTimeout bounds the wait for the schema coordinator, which stores the registry. It outlasts a failover.
	operationTimeout = 25 * time.Second
	// maxParsing is the number of operations that may parse and compare schemas at a time. One client gets half.
	maxParsing = 2
	// maxInFlight bounds the requests to the node, including those whose callers have gone.
	maxInFlight = 64
)

// Service is a node's client of the registry. It connects on first use.
type Service struct {
	broker   *standalone.Broker
	client   registry.Client
	parsing  *access.Slots
	inFlight chan struct{} // a semaphore

	mu         sync.Mutex
	kafka      *kgo.Client // with the node's own permissions
	closed     bool
	codec      *serde.Codec     // converts records to and from JSON; see Codec
	codecTopic metadata.TopicID // the registry's topic when codec was made
}

// For returns the service of a node.
func For(b *standalone.Broker) *Service {
	s := &Service{broker: b, parsing: access.NewSlots("checks of schemas", maxParsing, maxParsing/2), inFlight: make(chan struct{}, maxInFlight)}
	s.client = registry.Client{Send: s.send, Parse: formats.ParseAdmitted, Backoff: backoff}
	return s
}

// Close ends the connection to the node.
func (s *Service) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.kafka != nil && !s.closed {
		s.kafka.Close()
	}
	s.closed = true
}

func (s *Service) connect() (_ *kgo.Client, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, kgo.ErrClientClosed
	}
	if s.kafka == nil {
		s.kafka, err = kgo.NewClient(append(s.broker.ClientOptions(), kgo.DisableClientMetrics(), kgo.RequestTimeoutOverhead(operationTimeout))...)
	}
	return s.kafka, err
}

// send makes a request to this node, which forwards it to the coordinator.
func (s *Service) send(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	kafka, err := s.connect()
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	select {
	case s.inFlight <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	// All callers share the connection, which canceling a request in flight would break. So a caller whose context
	// ends only stops waiting, and operationTimeout ends the request.
	type reply struct {
		resp kmsg.Response
		err  error
	}
	replies := make(chan reply, 1)
	go func() {
		resp, err := kafka.SeedBrokers()[0].Request(context.WithoutCancel(ctx), req)
		<-s.inFlight
		replies <- reply{resp, err}
	}()
	select {
	case r := <-replies:
		return r.resp, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// backoff waits before a retry. It fails instead once the retries have taken roughly operationTimeout.
func backoff(ctx context.Context, retry int) error {
	delay := registry.Delay(retry)
	if time.Duration(retry)*delay > operationTimeout {
		return context.DeadlineExceeded
	}
	select {
	case <-time.After(delay):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// codedError is an error of the registry (cause) with its HTTP status and error_code (status). errors.Is and errors.As
// find either part.
type codedError struct{ status, cause error }

func (e codedError) Error() string   { return e.cause.Error() }
func (e codedError) Unwrap() []error { return []error{e.status, e.cause} }

// withStatus adds the HTTP status to an error of package registry.
func withStatus(err error) error {
	const storeError, timeout = 50001, 50002 // Confluent's error codes
	code := int(rw.CodeOf(err))
	switch {
	case code != 0:
	case errors.Is(err, registry.ErrOutcomeUnknown):
		code = timeout
	case errors.Is(err, registry.ErrUnavailable), errors.Is(err, registry.ErrFeatureLevel):
		code = storeError
	default:
		return err
	}
	return codedError{access.CodedErrorf(code, "%v", err), err}
}

// result is withStatus for the results of a call.
func result[T any](value T, err error) (T, error) { return value, withStatus(err) }

// withParser runs an operation that parses schemas, once it has one of the slots.
func withParser[T any](ctx context.Context, v *View, operation func() (T, error)) (zero T, _ error) {
	release, err := v.service.parsing.Acquire(ctx, v.caller.Owner())
	if err != nil {
		return zero, err
	}
	defer release()
	return result(operation())
}
