package access

import (
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/audit"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
)

// auditLog is the HTTP server's part of the audit log.
type auditLog struct {
	out   *slog.Logger
	start time.Time

	mu        sync.Mutex
	formatter audit.Log // formats the lines and limits their rate
}

func (l *auditLog) write(kind audit.Kind, r *http.Request, principal string, attrs ...slog.Attr) {
	client := wire.RequestContext{Listener: wire.HTTPListener, ClientHost: remoteAddr(r).String(), Principal: wire.Principal(principal)}
	l.mu.Lock()
	line, ok := l.formatter.Line(clock.Instant(time.Since(l.start)), kind, client, attrs...)
	l.mu.Unlock()
	if ok {
		l.out.LogAttrs(r.Context(), line.Level, line.Message, line.Attrs...)
	}
}

// deny returns the error for a missing permission. It is audited only if it becomes the
// response, since handlers also test permissions to decide what they show.
func (c Caller) deny(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name, message string) error {
	return &statusError{status: http.StatusForbidden, message: message, audit: func() {
		c.guard.audit.write(audit.Denied, c.request, c.Principal, slog.String("api", c.request.URL.Path),
			slog.String("operation", op.String()), slog.String("resource_type", resource.String()), slog.String("resource", name))
	}}
}

// AuditChange logs a change that the caller asked for, with its result. It is not needed for an administrative Kafka
// request sent through Caller.Client, which the brokers log. It skips an error from deny, which auditDenial logs when
// the response is written.
func (c Caller) AuditChange(resourceType, name, detail string, err error) {
	if e, ok := errors.AsType[*statusError](err); ok && e.audit != nil {
		return
	}
	kind, result := audit.Changed, "OK"
	if err != nil {
		kind, result = audit.ChangeFailed, err.Error()
	}
	c.guard.audit.write(kind, c.request, c.Principal, slog.String("api", c.request.Method+" "+c.request.URL.Path),
		slog.String("resource_type", resourceType), slog.String("resource", name), slog.String("detail", detail), slog.String("result", result))
}

// auditDenial writes the audit line of an error that deny returned, and ignores other errors.
func auditDenial(err error) {
	if e, ok := errors.AsType[*statusError](err); ok && e.audit != nil {
		e.audit()
	}
}
