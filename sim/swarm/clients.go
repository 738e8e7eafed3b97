package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Clients has the settings of a simulated run that apply to the clients of all workloads. A zero field is off, and a
// field that is described as "0 or 1" is a switch.
type Clients struct {
	// Principals runs every request under a principal that has exactly the permissions that Kafka requires for
	// it, and sends copies of requests under principals that lack one: 0 or 1. See UsesPrincipals.
	Principals int64
	// QuotaBytesPerSecond is a produce and a fetch quota that all clients share while faults are injected. It
	// needs Principals.
	QuotaBytesPerSecond int64
	// BoundaryPercent is the share of keys, values, headers, timestamps, limits and other client data that are
	// boundary values. If it is above 0, clients also use unusual names and ids.
	BoundaryPercent int64
	// SharedTopics lets workloads use each other's topics: plain and idempotent producers write between the
	// batches of transactions, and the operator moves the partitions of all topics: 0 or 1.
	SharedTopics int64
	// EagerTransactions makes transactional producers slow down less, prefer available partitions and read their
	// own open transactions, and makes paced faults wait for their commits: 0 or 1.
	EagerTransactions int64
	// MembersStartOver makes group members sometimes join again while the coordinator still knows them, classic
	// ones with another subscription: 0 or 1.
	MembersStartOver int64
	// Redraw makes group members, stream threads and transactional producers draw their settings again when they
	// restart, and makes share consumers close their sessions as they do before a restart: 0 or 1.
	Redraw int64
	// MixedBatches makes keyed and transactional producers add a plain batch for another topic to some requests: 0 or 1.
	MixedBatches int64
	// TimestampSettings gives keyed topics a random message.timestamp.type and limits on timestamps: 0 or 1.
	TimestampSettings int64
	// Slowdown multiplies the pauses of the clients of transactions, share groups, cleanup and tiering.
	Slowdown int64
	// AssignmentMillis is the assignment interval of consumer, share and streams groups.
	AssignmentMillis int64
}

func (c *Clients) fields() []field {
	return []field{
		{"principals", &c.Principals, 0, 1},
		{"client_quota_bytes_per_s", &c.QuotaBytesPerSecond, 0, 1 << 40},
		{"boundary_percent", &c.BoundaryPercent, 0, 100},
		{"shared_topics", &c.SharedTopics, 0, 1},
		{"txn_eager", &c.EagerTransactions, 0, 1},
		{"members_start_over", &c.MembersStartOver, 0, 1},
		{"redraw", &c.Redraw, 0, 1},
		{"mixed_batches", &c.MixedBatches, 0, 1},
		{"timestamp_settings", &c.TimestampSettings, 0, 1},
		{"assignment_ms", &c.AssignmentMillis, 0, 15_000},
		{"slowdown", &c.Slowdown, 0, 100},
	}
}

// UsesPrincipals reports whether Clients.Principals applies. That needs a cluster that denies by default.
func (c *Config) UsesPrincipals() bool {
	return c.Clients.Principals == 1 && c.Access.AllowIfNoACL == 0
}

func (c *Config) drawClients(seed uint64) {
	rng := kernel.Stream(seed, "swarm clients")
	c.Clients = Clients{
		Principals:          pick(rng, 0, 1),
		QuotaBytesPerSecond: pick(rng, 0, 0, 0, 0, 4000, 30_000),
		BoundaryPercent:     pick(rng, 0, 3, 10, 30),
		SharedTopics:        pick(rng, 0, 1, 1),
		EagerTransactions:   1,
	}
	c.Clients.MembersStartOver = pick(kernel.Stream(seed, "swarm members start over"), 0, 1, 1, 1)
	c.Clients.AssignmentMillis = pick(kernel.Stream(seed, "swarm assignment interval"), 0, 0, 30, 200, 1000)
	c.Clients.Redraw = pick(kernel.Stream(seed, "swarm redraw"), 0, 1, 1, 1)
	c.Clients.MixedBatches = pick(kernel.Stream(seed, "swarm mixed batches"), 0, 1, 1)
	c.Clients.TimestampSettings = pick(kernel.Stream(seed, "swarm timestamp settings"), 0, 1)
	if c.Access.Tenants > 0 {
		c.Clients.Principals = 1
	}
}
