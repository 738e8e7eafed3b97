package shard

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/internal/assert"
)

// handler is the implementation of one API of the group coordinator.
type handler struct {
	route coordination.Route
	serve func(*Shard, wire.Caller, *wire.Request, EventTime, *Output)
}

// handlers is filled by the file of each API.
var handlers api.Registry[handler]

// Register adds an API: serve is a method of a shard or of one of its parts, and route says how to find that shard.
func Register[P any, Req kmsg.Request, Resp kmsg.Response](
	serve func(P, wire.Caller, *wire.Request, Req, EventTime, *Output), route coordination.Routing[Req, Resp],
) {
	h := handler{
		route: &route,
		serve: func(s *Shard, c wire.Caller, r *wire.Request, at EventTime, out *Output) {
			req := r.Body.(Req)
			if route.Key == nil || !s.Offsets.Moving() {
				serve(PartOf[P](s), c, r, req, at, out)
				return
			}
			// The request must not find the group's offsets under the former name of a topic.
			group, _ := route.Key(req)
			s.Offsets.Move(group, func(at EventTime, out *Output) { serve(PartOf[P](s), c, r, req, at, out) }, at, out)
		},
	}
	//pawl:allow global only init functions register handlers
	handlers.Register(api.KeyOf[Req](), h)
}

func handlerOf(req kmsg.Request) handler {
	h, ok := handlers.Lookup(req)
	assert.That(ok, "group: request has no handler")
	return h
}

// Handle serves a request for groups of this shard.
func (s *Shard) Handle(c wire.Caller, r *wire.Request, at EventTime, out *Output) {
	handlerOf(r.Body).serve(s, c, r, at, out)
}

// RequireGroupID rejects the empty group id. As in Kafka, a few APIs allow it for old clients.
func RequireGroupID(id string) (string, error) {
	if id == "" {
		return "", wire.ErrInvalidGroupID
	}
	return id, nil
}

// ReplaceError returns a Routing.MapError that reports from as to. It is needed because consumers treat
// an error that they do not expect from an API as fatal, even a retriable one.
func ReplaceError(from, to error) func(error) error {
	return func(err error) error {
		if errors.Is(err, from) {
			return to
		}
		return err
	}
}

// GroupOperations has a bit for each operation on a group (KIP-430). With an authorizer,
// package apiauth replaces it in the response.
const GroupOperations = 1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationDelete | 1<<kmsg.ACLOperationDescribe |
	1<<kmsg.ACLOperationDescribeConfigs | 1<<kmsg.ACLOperationAlterConfigs

// ClientHost returns the client's address in the form that Kafka's clients and tools expect.
func ClientHost(r *wire.Request) string {
	if r.ClientHost == "" {
		return ""
	}
	return "/" + r.ClientHost
}

// ValidPartition reports whether t, which may be nil, has a partition of that index.
func ValidPartition(t *metadata.Topic, index int32) bool {
	return t != nil && index >= 0 && index < t.Partitions
}
