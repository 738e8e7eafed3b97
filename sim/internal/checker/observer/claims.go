package observer

import (
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/sim/internal/checker/replication"
)

// claimChecker checks the claims by which a cluster tells itself from its copies in the object store.
type claimChecker struct {
	base
	stored []storeclaim.Claim
}

func newClaimChecker(b base) *claimChecker {
	c := &claimChecker{base: b}
	c.OnObjectChange = append(c.OnObjectChange, c.checkClaim)
	return c
}

// checkClaim checks that the store has a claim at all times, and that a restart of the cluster would recognize it.
func (c *claimChecker) checkClaim(key string, isDeletion bool) {
	name, isClaim := strings.CutPrefix(key, storeclaim.Prefix)
	if !isClaim || c.Unmodelled {
		return
	}
	claim := storeclaim.ParseLineage(name).Current()
	c.stored = slices.DeleteFunc(c.stored, func(old storeclaim.Claim) bool { return old == claim })
	if !isDeletion {
		c.stored = append(c.stored, claim)
	}
	switch {
	case len(c.stored) == 0:
		c.Check.Violate(replication.CheckClaim, "the last claim is deleted: %v", claim)
	case !isDeletion && !c.Check.HasLostQuorum() && !storeclaim.LineageOf(c.Check.Newest()).Owns(claim):
		c.Check.Violate(replication.CheckClaim, "a claim is written before its commit: %v", claim)
	}
}
