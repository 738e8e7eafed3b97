package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Transactions configures the transaction workloads. A zero field turns its feature off,
// or leaves the default in place.
type Transactions struct {
	// Writers is the number of producers of multi-partition transactions. The second and
	// third share a transactional id. Without writers the other fields have no effect.
	Writers int64
	// Processors is the number of consume-transform-produce clients. They form a group
	// with the protocol and session timeout of Config.Members.
	Processors int64
	// Protocol is classic (0), transaction version 2 (1), or alternates between clients (2).
	Protocol int64
	// LatePercent is the share of requests that also arrive late on another connection.
	LatePercent int64
	// TimeoutMillis is transaction.timeout.ms, and ExpiryMillis transactional.id.expiration.ms.
	TimeoutMillis, ExpiryMillis int64
	// MaxEpoch is the last epoch of a producer id.
	MaxEpoch int64
	// AbortedEntries bounds each partition's index of aborted transactions.
	AbortedEntries int64
}

func (t *Transactions) fields() []field {
	return []field{
		{"txn_writers", &t.Writers, 0, 100},
		{"txn_processors", &t.Processors, 0, 100},
		{"txn_protocol", &t.Protocol, 0, 2},
		{"txn_late_percent", &t.LatePercent, 0, 100},
		{"txn_timeout_ms", &t.TimeoutMillis, 0, 20_000},
		{"txn_expiry_ms", &t.ExpiryMillis, 0, 20_000},
		{"txn_max_epoch", &t.MaxEpoch, 0, 32766},
		{"txn_aborted_entries", &t.AbortedEntries, 0, 1 << 20},
	}
}

func (c *Config) drawTransactions(seed uint64) {
	rng := kernel.Stream(seed, "swarm transactions")
	c.Transactions = Transactions{
		Writers:        pick(rng, 0, 0, 0, 0, 0, 0, 0, 0, 1, 3, 3),
		Processors:     pick(rng, 0, 2, 3),
		Protocol:       pick(rng, 0, 1, 2),
		LatePercent:    pick(rng, 0, 5, 25),
		TimeoutMillis:  pick(rng, 300, 1000, 3000),
		ExpiryMillis:   pick(rng, 0, 0, 1000),
		MaxEpoch:       pick(rng, 0, 1, 5),
		AbortedEntries: pick(rng, 0, 2, 4, 8),
	}
}

// drawMoreTransactions adds transactions to some of the runs in which they are likely to commit: those with paced
// faults, and single nodes, which recover at once.
func (c *Config) drawMoreTransactions(seed uint64) {
	paced := c.Search.Burst > 0 && c.Search.StageMillis == 0 || c.Nodes == 1
	if paced && c.Transactions.Writers == 0 {
		c.Transactions.Writers = pick(kernel.Stream(seed, "swarm more transactions"), 0, 0, 0, 0, 2, 4)
	}
}
