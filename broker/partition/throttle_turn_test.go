package partition

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
)

func TestThrottledPartitionsFetchInTurns(t *testing.T) {
	const responseBytes, turn = 1000, 20 * time.Millisecond
	now := clock.Instant(time.Second)
	var limit throttle
	limit.SetRate(responseBytes*int64(time.Second/turn), 0)
	limit.Refill(now)
	limit.charge(responseBytes, false)

	ready := []*local.Partition{{Index: 0}, {Index: 1}, {Index: 2}}
	for want := range int32(3) {
		var fetching []int32
		for _, p := range ready {
			if !limit.enqueueUnlessTurn(p, now) {
				fetching = append(fetching, p.Index)
			}
		}
		if len(fetching) != 1 || fetching[0] != want {
			t.Fatalf("partitions %v fetch, want %d", fetching, want)
		}
		if want < 2 && limit.nextWake() != now.Add(turn) {
			t.Fatalf("the next turn is at %v, %v after this one", limit.nextWake(), limit.nextWake().Sub(now))
		}
		now = now.Add(turn)
		ready = limit.release(now, false)
	}
}

func TestFollowerLimitDelaysOnlyListedReplicasOutsideTheISR(t *testing.T) {
	for _, c := range []struct {
		listed  string
		isr     nodes
		delayed bool
	}{{"*", nodes{2, 3}, true}, {"", nodes{2, 3}, false}, {"*", nodes{1, 2, 3}, false}} {
		s := newAmongPeers(t)
		s.topic.Config.FollowerThrottledReplicas = c.listed
		s.place("t", metadata.Partition{Leader: 2, ISR: c.isr})
		s.table.throttles.follower.SetRate(0, s.at.Now)
		s.table.throttles.follower.Charge(1)
		if got := s.table.throttles.delaysFetch(s.partition(), s.at.Now); got != c.delayed {
			t.Errorf("%+v: the fetch is delayed: %t", c, got)
		}
	}
}
