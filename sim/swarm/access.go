package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Access configures ACLs and quotas.
type Access struct {
	// Tenants is the number of clients with principals of their own. With none, the nodes
	// have no authorizer.
	Tenants int64
	// AllowIfNoACL admits the other clients by allow.everyone.if.no.acl.found (1) rather
	// than as super users (0).
	AllowIfNoACL int64
	// Quotas makes the administrator change the tenants' quotas too: 0 or 1.
	Quotas int64
}

func (a *Access) fields() []field {
	return []field{
		{"tenants", &a.Tenants, 0, 10},
		{"allow_if_no_acl", &a.AllowIfNoACL, 0, 1},
		{"quotas", &a.Quotas, 0, 1},
	}
}

// drawAccess enables access control in a quarter of the runs.
func (c *Config) drawAccess(seed uint64) {
	rng := kernel.Stream(seed, "swarm access")
	if rng.IntN(4) == 0 {
		c.Access = Access{
			Tenants:      2 + rng.Int64N(2),
			AllowIfNoACL: rng.Int64N(3) / 2, // 1 in a third of these runs
			Quotas:       rng.Int64N(2),
		}
	}
}
