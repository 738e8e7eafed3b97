// Package admission applies the audit log, the client quotas and the ACLs to each request and response of a node.
package admission

import (
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

// Config connects a Pipeline to the rest of its node.
type Config struct {
	Started func() bool // the node has caught up with the metadata log
	Leading func() bool // the node is the active controller
	// Log writes a line at once, so that it precedes the response.
	Log func(slog.Level, string, ...slog.Attr)
}

// Pipeline holds the three stages.
type Pipeline struct {
	Auditor Auditor
	Quotas  Quotas
	ACLs    ACLs
}

// New returns the pipeline that the node's settings describe.
func New(n *wiring.Node, cfg Config) *Pipeline {
	p := &Pipeline{Auditor: Auditor{node: n, writeLine: cfg.Log, pending: map[wire.Caller]auditedRequest{}}}
	p.Quotas.init(n)
	p.ACLs.init(n, cfg, &p.Auditor)
	return p
}

// Admit runs before a request's handler, and may narrow the request. It reports false if it has responded.
func (p *Pipeline) Admit(a *api.API, r wiring.Request) bool {
	p.Auditor.begin(r)
	p.Quotas.charge(r)
	return !p.ACLs.enabled || p.ACLs.admit(a, r)
}

// Apply must be called after each metadata change.
func (p *Pipeline) Apply(d metadata.Delta) {
	p.Quotas.unused = p.Quotas.node.Image().Quotas().Len() == 0
	p.ACLs.Apply(d)
}

// Finish completes a response before it leaves the node.
func (p *Pipeline) Finish(r *wire.Reply) {
	p.ACLs.finish(r)
	p.Auditor.finish(r)
	p.Quotas.finish(r)
}

// Stats returns the number of denials, and what each kind of quota has throttled.
func (p *Pipeline) Stats() (denied int64, throttled []telemetry.Throttle) {
	return p.ACLs.denied, slices.Clone(p.Quotas.throttled[:])
}

// ClientOf returns the client on whose behalf a request is handled. It reports false for a node's own
// requests, which include the creation of an internal topic. A node that auto-creates any other topic
// attaches the identity of the client that asked for it.
func ClientOf(r wiring.Request) (wire.RequestContext, bool) {
	// The request comes from a client, directly or forwarded by a broker.
	if r.Peer == wire.NoPeer || r.Forwarded {
		return r.Context(), true
	}
	create, ok := r.Body.(*kmsg.CreateTopicsRequest)
	isUserTopic := func(t kmsg.CreateTopicsRequestTopic) bool { return !metadata.IsInternal(t.Topic) }
	if ok && slices.ContainsFunc(create.Topics, isUserTopic) {
		return wire.AttachedContext(create), true
	}
	return wire.RequestContext{}, false
}
