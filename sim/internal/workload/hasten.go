package workload

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/coverage"
)

// Hasten gives one of the clients whose changes may interfere with an operation its next turn at once, aimed at a
// partition. It reports false if none of them is waiting for a turn.
func (s *Set) Hasten(rng *rand.Rand, during coverage.Operation, aim history.Partition) bool {
	// Each is a part of the clients' names.
	roles := []string{"operator", "admin", "deleter", "rebalancer", "reconfigurer", "commit switcher", "disk-mover"}
	switch during {
	case coverage.Rebalance:
		roles = []string{"operator", "member", "stream-thread"}
	case coverage.Transaction:
		roles = []string{"operator", "txn-admin", "txn-member", "txn-writer"}
	}
	return s.schedule.Hasten(rng, aim, func(client string) bool {
		return slices.ContainsFunc(roles, func(role string) bool { return strings.Contains(client, role) })
	})
}
