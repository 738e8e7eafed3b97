package session

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

// fakeGroup has every member, and writes the tombstones of those that expire.
type fakeGroup struct {
	shard.Base
	expired []string
}

func (*fakeGroup) Identify(id string) (shard.Identity, int32, bool) {
	return shard.Identity{Member: id}, 1, true
}

func (g *fakeGroup) Expire(ids []string, _ wire.Rebalance, _ shard.EventTime, out *shard.Output) {
	g.expired = append(g.expired, ids...)
	for _, id := range slices.Repeat(ids, 3) {
		g.Write(format.ShareMember, id, nil, out)
	}
}

func TestExpiryIsBoundedAndRemovesEachOverdueMemberOnce(t *testing.T) {
	for _, maxBytes := range []int{1, 4000, 1 << 20} {
		s := &shard.Shard{Config: shard.Config{MaxRecordBytes: maxBytes}}
		g := &fakeGroup{Base: shard.Base{Shard: s, ID: "g"}}
		table := NewTable[struct{}](g, &g.Base, "partitions")
		var ids []string
		for i := range 400 {
			ids = append(ids, fmt.Sprintf("%03d", i))
			table.Open(ids[i]).Renew(time.Second, shard.EventTime{})
		}
		table.Open(ids[0]).Renew(time.Hour, shard.EventTime{})
		delete(table.ByMember, ids[1])
		for s.NextWake() < clock.Instant(time.Hour) {
			var out shard.Output
			s.Wake(shard.EventTime{Now: s.NextWake()}, &out)
			n, size := len(out.Records), shard.BatchBytes(out.Records)
			if n > shard.MaxExpiryRecords+3 || n > 3 && size > maxBytes/2 {
				t.Fatalf("limit %d: one Wake wrote %d records of %d bytes", maxBytes, n, size)
			}
		}
		if !slices.Equal(g.expired, ids[2:]) {
			t.Errorf("limit %d: expired %v, want all but the first two", maxBytes, g.expired)
		}
	}
}
