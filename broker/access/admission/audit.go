package admission

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/apiauth"
	"github.com/pawlbroker/pawl/broker/access/audit"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Auditor writes the node's part of the audit log: denials and administrative changes.
//
// A change is logged with its result by the node that holds the client's connection, before
// the response is sent. An automatic topic creation is logged by the controller.
type Auditor struct {
	node      *wiring.Node
	writeLine func(slog.Level, string, ...slog.Attr)
	log       audit.Log
	pending   map[wire.Caller]auditedRequest
}

// auditedRequest is an administrative request without a response yet.
type auditedRequest struct {
	client wire.RequestContext
	body   kmsg.Request // as sent, before authorization has removed the denied entries
}

// begin remembers a client's administrative request until finish sees its response. If a handler
// dispatches the request again, the first entry is kept.
func (a *Auditor) begin(r wiring.Request) {
	// A forwarded request is audited by the broker that forwarded it.
	if r.Forwarded || !audit.IsAdministrative(r.Body) {
		return
	}
	if client, ok := ClientOf(r); ok && a.pending[r.Caller].body == nil && !isLinkProgress(r) {
		a.pending[r.Caller] = auditedRequest{client, r.Body}
	}
}

// isLinkProgress reports whether a broker's link engine follows a log start offset or a share group of its source. Those
// change all the time, and would crowd out the other lines.
func isLinkProgress(r wiring.Request) bool {
	_, fromLink := linkwire.FenceOf(r.Body)
	key := kmsg.Key(r.Body.Key())
	return fromLink && r.Principal == wire.NodePrincipal && (key == kmsg.DeleteRecords || key == kmsg.AlterShareGroupOffsets)
}

// finish logs the changes of the request that a reply completes.
func (a *Auditor) finish(r *wire.Reply) {
	if len(a.pending) == 0 {
		return
	}
	req, ok := a.pending[r.Caller]
	delete(a.pending, r.Caller)
	// A reply that only closes the connection has no body, and so no results to log.
	if resp, responded := r.Response.Body.(kmsg.Response); ok && responded {
		audit.Changes(req.body, resp, func(c audit.Change) { a.logResult(req, c) })
	}
}

// logResult logs one change that a request asked for, with its result.
func (a *Auditor) logResult(req auditedRequest, c audit.Change) {
	kind, result := audit.Changed, "OK"
	if err := kerr.TypedErrorForCode(c.Code); err != nil {
		// A change that has timed out may still take effect.
		result = err.Message
		if err != kerr.RequestTimedOut {
			kind = audit.ChangeFailed
		}
	}
	a.LogChange(kind, req.client, kmsg.NameForKey(req.body.Key()), c, result)
}

// LogChange logs a change that a client has asked for through the named API.
func (a *Auditor) LogChange(kind audit.Kind, client wire.RequestContext, apiName string, c audit.Change, result string) {
	a.write(kind, client, slog.String("api", apiName), slog.String("resource_type", c.ResourceType),
		slog.String("resource", c.Resource), slog.String("detail", c.Detail), slog.String("result", result))
}

func (a *Auditor) logDenial(client wire.RequestContext, key kmsg.Key, p apiauth.Permission) {
	a.write(audit.Denied, client, slog.String("host", client.ClientHost), slog.String("api", key.Name()),
		slog.String("operation", p.Operation.String()), slog.String("resource_type", p.Resource.String()), slog.String("resource", p.Name))
}

// write logs an event, unless the audit log's rate limit suppresses it.
func (a *Auditor) write(kind audit.Kind, client wire.RequestContext, attrs ...slog.Attr) {
	if line, ok := a.log.Line(a.node.Now(), kind, client, attrs...); ok {
		a.writeLine(line.Level, line.Message, line.Attrs...)
	}
}
