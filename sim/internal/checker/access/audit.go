package access

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/tenant"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

const (
	checkAudited  = "administrative changes are audited"
	checkNoSecret = "the log has no secrets"
)

// auditedChange is a successful change in the audit log.
type auditedChange struct{ principal, api string }

// Logged implements cluster.Tap. It checks that a log line does not contain the SCRAM salt that
// tenants use, and remembers the audit lines of successful changes.
func (c *Checker) Logged(m *cluster.Machine, attrs []slog.Attr) {
	values := map[string]string{}
	for _, a := range attrs {
		if values[a.Key] = a.Value.String(); strings.Contains(values[a.Key], tenant.Salt) {
			c.Check.Violate(checkNoSecret, "%s logs a salt as %s", m.Name, a.Key)
		}
	}
	if p := &c.processes[m.Index]; values["audit"] == "change" && values["result"] == "OK" {
		p.audited = append(p.audited, auditedChange{values["principal"], values["api"]})
	}
}

// checkAudit verifies that the successful request x of a tenant has an audit line with its principal and
// API. audited lists the changes that the node has logged since its previous response.
func (c *Checker) checkAudit(m *cluster.Machine, x *exchange, audited []auditedChange) {
	if want := (auditedChange{string(x.Principal), kmsg.NameForKey(x.Body.Key())}); !slices.Contains(audited, want) {
		c.Check.Violate(checkAudited, "%s acknowledges %s of %s without an audit line", m.Name, want.api, want.principal)
	}
}
