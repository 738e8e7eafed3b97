package transaction

// This file dispatches requests to the handlers of the transaction coordinator's APIs. A handler runs on a shard,
// which holds the transactional ids of one partition of __transaction_state.

import (
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/internal/assert"
)

type (
	eventTime = coordination.EventTime
	effects   = coordination.Effects
)

// handler is the implementation of one API. If serve returns an error, the request gets
// the API's error response.
type handler struct {
	route coordination.Route
	serve func(*shard, *wire.Request, eventTime, *effects) (kmsg.Response, error)
}

// handlers is filled by the file of each API.
var handlers api.Registry[handler]

// register adds an API. serve handles a request on the shard that route selects.
func register[Req kmsg.Request, Resp kmsg.Response](
	serve func(*shard, *wire.Request, Req, eventTime, *effects) (Resp, error),
	route coordination.Routing[Req, Resp],
) {
	//pawl:allow global only init functions register handlers
	handlers.Register(api.KeyOf[Req](), handler{
		route: &route,
		serve: func(s *shard, r *wire.Request, at eventTime, fx *effects) (kmsg.Response, error) {
			return serve(s, r, r.Body.(Req), at, fx)
		},
	})
}

func handlerOf(req kmsg.Request) handler {
	h, ok := handlers.Lookup(req)
	assert.That(ok, "transaction: request has no handler")
	return h
}

// markersPendingError says that a request can proceed only after the markers of the id's last
// transaction are written.
type markersPendingError struct{ *completion }

func (markersPendingError) Error() string { return wire.ErrConcurrentTransactions.Error() }
func (markersPendingError) Unwrap() error { return wire.ErrConcurrentTransactions }

// Handle implements coordination.Shard. A request that fails with a markersPendingError is not answered at once. It
// is queued on the completion that is writing the markers, and handled again when they are written or the
// completion's waitUntil has passed. In the second case it gets CONCURRENT_TRANSACTIONS.
func (s *shard) Handle(caller wire.Caller, r *wire.Request, at eventTime, fx *effects) {
	resp, err := handlerOf(r.Body).serve(s, r, at, fx)
	if pending, ok := errors.AsType[markersPendingError](err); ok && at.Now < pending.waitUntil {
		assert.Reached("transaction: request waits for markers")
		retry := *r
		pending.waiting = append(pending.waiting, func(at eventTime, fx *effects) { s.Handle(caller, &retry, at, fx) })
		// Make the shard wake at the end of the wait.
		s.nextCompletionScan = min(s.nextCompletionScan, pending.waitUntil)
		return
	}
	if err != nil {
		resp = wire.ErrorResponse(r.Body, err)
	}
	fx.Reply(caller, resp)
}

// validateID checks that a transactional id is not empty and fits a record key. It returns the id unchanged, as the
// key by which a request is routed to its shard.
func validateID(id string) (string, error) {
	if id == "" || len(id) > math.MaxInt16 {
		return "", fmt.Errorf("%w: transactional id of %d bytes", metadata.ErrInvalidRequest, len(id))
	}
	return id, nil
}

// downgradeFencedError returns err, with PRODUCER_FENCED replaced by INVALID_PRODUCER_EPOCH if the request is
// older than version, the first that knows PRODUCER_FENCED (KIP-588). producer.ErrFenced is the error for
// INVALID_PRODUCER_EPOCH.
func downgradeFencedError(version int16, req kmsg.Request, err error) error {
	if req.GetVersion() < version && errors.Is(err, wire.ErrProducerFenced) {
		return producer.ErrFenced
	}
	return err
}
