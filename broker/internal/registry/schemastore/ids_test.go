package schemastore

import (
	"math"
	"testing"

	"github.com/pawlbroker/pawl/internal/registry/schema"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestNoClockExhaustsOrRewindsIDs(t *testing.T) {
	for _, wall := range []record.Timestamp{math.MinInt64, -1, 0, 1 << 43, math.MaxInt64} {
		for _, highest := range []schema.ID{0, 1 << 20, 1 << 30, math.MaxInt32 - 5000, math.MaxInt32 - 1} {
			if skipped := skipByClock(highest, wall); skipped < 0 || skipped > (math.MaxInt32-highest)/1000 {
				t.Errorf("at %d, %d ids are skipped after %d", wall, skipped, highest)
			}
		}
	}
}
