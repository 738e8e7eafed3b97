package link

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
)

func TestOffsetsOfManyGroupsFitIntoACheckpoint(t *testing.T) {
	var positions []position
	for i := range int64(100) {
		positions = append(positions, position{fmt.Sprint("g", i), i})
	}
	filter := newOffsetFilter(positions)
	for _, p := range positions {
		if moved := (position{p.group, p.offset + 1}); !filter.has(p) || filter.has(moved) || newOffsetFilter(nil).has(p) {
			t.Errorf("wrong result for %v", p)
		}
	}
	const n = backupwire.MaxOffset
	largest, _ := json.Marshal(checkpoint{
		Epoch: math.MaxInt32, First: n, SkipFrom: n, SkipTo: n, Lost: n, Clean: n, Reached: sample{n, n, math.MaxInt64}, MissedTombstones: true, Holes: n,
		Failure: strings.Repeat("x", 200), Final: &finalState{n, filter},
	})
	if len(largest) > linkwire.MaxCheckpointBytes {
		t.Errorf("a checkpoint has %d bytes", len(largest))
	}
}
