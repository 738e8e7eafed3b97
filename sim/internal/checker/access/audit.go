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

// Logged receives each line that a node logs. It checks that the line does not contain the SCRAM salt that tenants
// use, and remembers the audit lines of successful changes. It implements cluster.Tap.
func (c *Checker) Logged(m *cluster.Machine, attrs []slog.Attr) {
	values := map[string]string{}
	for _, a := range attrs {
		values[a.Key] = a.Value.String()
		if strings.Contains(values[a.Key], tenant.Salt) {
			c.Check.Violate(checkNoSecret, "%s logs a salt as %s", m.Name, a.Key)
		}
	}
	if values["audit"] == "change" && values["result"] == "OK" {
		proc := &c.processes[m.Index]
		proc.audited = append(proc.audited, auditedChange{values["principal"], values["api"]})
	}
}

// checkAudit verifies that the successful request of a tenant has an audit line with its principal and
// API. audited lists the changes that the node has logged since its previous response.
func (c *Checker) checkAudit(m *cluster.Machine, request *tenantRequest, audited []auditedChange) {
	want := auditedChange{principal: string(request.Principal), api: kmsg.NameForKey(request.Body.Key())}
	if !slices.Contains(audited, want) {
		c.Check.Violate(checkAudited, "%s acknowledges %s of %s without an audit line", m.Name, want.api, want.principal)
	}
}
