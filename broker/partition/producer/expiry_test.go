package producer

import (
	"math"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestExpirySpansRestarts(t *testing.T) {
	var s State
	s.Add(Batch{ID: 1, Base: 0, Next: 1}, 0)
	s.Add(Batch{ID: 2, Base: 1, Next: 2}, 0)
	s.StampLastWrites(clock.Instant(time.Second), 5000) // both wrote at 4000
	s, err := RestoreParts(s.Snapshot(), nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	s.Add(Batch{ID: 2, First: 1, Last: 1, Base: 2, Next: 3}, 0)
	if s.ExpireFrom(math.MinInt64, math.MinInt64, 4_000, func() bool { return true }); s.Len() != 2 {
		t.Errorf("expired early: %v remain", s.Active())
	}
	if s.ExpireFrom(math.MinInt64, math.MinInt64, 4_001, func() bool { return true }); s.Len() != 1 || s.Active()[0].ID != 2 {
		t.Errorf("%v remain, want producer 2", s.Active())
	}
}

func TestCopyOfOldBatchesKeepsOnlyWhatTheLeaderNeeds(t *testing.T) {
	const expired, open, committed, recent = 1, 2, 3, 4
	log := []Batch{
		{ID: open, Transactional: true},
		{ID: committed, Transactional: true},
		{ID: committed, Transactional: true, IsMarker: true},
		{ID: expired},
		{ID: recent},
	}
	var leader, follower State
	for i := range log {
		log[i].Base, log[i].Next = record.Offset(i), record.Offset(i+1)
		leader.Add(log[i], clock.Instant(i))
	}
	leader.Expire(4)
	for _, b := range log {
		follower.AddCopied(b, leader.ExpiredBelow(), 100)
	}
	if got, want := follower.Hash(5), leader.Hash(5); got != want {
		t.Errorf("the follower has %v, and the leader %v", follower.Active(), leader.Active())
	}
	if !follower.Status(open).Open {
		t.Error("the follower has forgotten an open transaction")
	}
	if got := follower.ExpiredBelow(); got != 4 {
		t.Errorf("as the next leader, it would report %d", got)
	}
	if follower.Truncate(2); follower.ExpiredBelow() != 2 {
		t.Errorf("after a truncation, new batches below %d would count as old", follower.ExpiredBelow())
	}
}

func TestRestoredProducerWithoutATimeIsDated(t *testing.T) {
	var s State
	s.Add(Batch{ID: 1, Base: 0, Next: 1}, 0)
	s.StampLastWrites(0, 5000)
	s.Add(Batch{ID: 0, Base: 1, Next: 2}, second) // before the dated one in the snapshot
	s, err := RestoreParts(s.Snapshot(), nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	if !s.StampLastWrites(0, 6000) {
		t.Error("every restart would postpone the expiry of producer 0")
	}
}
