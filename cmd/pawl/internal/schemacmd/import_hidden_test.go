package schemacmd

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

func TestProbedIDsLieOnBothSidesOfAGap(t *testing.T) {
	ids := nearestUnlisted(map[schema.ID]bool{5: true, 500_000: true}, 900_000)
	for _, want := range []schema.ID{1, 4, 50, 499_999, 500_001, 899_999, 900_000} {
		if !slices.Contains(ids, want) {
			t.Errorf("id %d is not probed", want)
		}
	}
	if len(ids) != maxProbedIDs || slices.Contains(ids, 5) {
		t.Errorf("probes %v", ids)
	}
}
