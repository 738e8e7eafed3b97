package observer

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestBatchIsIntactOnlyInAReadableSector(t *testing.T) {
	var id storage.LogID
	name := "logs/" + id.String() + ".0.1.log"
	b := record.NewBuilder().Append(7, nil, []byte("a")).Build(record.Options{})
	data := []byte(strings.Repeat("x", 2*simdisk.SectorSize))
	copy(data, b)
	rng := rand.New(rand.NewPCG(1, 1))
	outcomes := map[bool]int{}
	for range 40_000 {
		corrupt := makeCorruptCopy(simdisk.Contents{name: data}, rng)
		var first, second int
		if _, err := fmt.Sscanf(corrupt.String(), name+" unreadable at %d and "+name+" unreadable at %d", &first, &second); err != nil {
			continue
		}
		corrupt.segments = map[string]int64{name: int64(len(data))}
		readable := min(first, second) >= simdisk.SectorSize
		if got := corrupt.hasIntact(id, b); got != readable {
			t.Fatalf("after %s: the batch in the first sector is intact: %t", corrupt, got)
		}
		if first/simdisk.SectorSize == second/simdisk.SectorSize {
			outcomes[readable]++
		}
	}
	if len(outcomes) != 2 {
		t.Errorf("want each sector picked twice in some copy, got %v", outcomes)
	}
}

func TestSalvageMayListOnlyABatchBeyondTheEndOfItsSegment(t *testing.T) {
	planned := &storage.SalvagedLog{End: 1, Lost: []storage.OffsetRange{{From: 0, To: 1}}}
	name := "logs/" + planned.ID.String() + ".0.1.log"
	b := record.NewBuilder().Append(7, nil, []byte("a")).Build(record.Options{})
	data := append(make([]byte, 100), b...)
	for _, size := range []int{100, len(data)} {
		var c salvageChecker
		c.Cluster = cluster.New(1, swarm.Plain())
		c.compare(planned, []record.Batch{b}, nil, &corruptCopy{files: simdisk.Contents{name: data}, segments: map[string]int64{name: int64(size)}})
		if v := c.Check.First(); (v != nil) != (size == len(data)) {
			t.Errorf("a segment of %d bytes in a file of %d: violation %v", size, len(data), v)
		}
	}
}
