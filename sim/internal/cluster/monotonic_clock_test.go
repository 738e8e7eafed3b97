package cluster

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/clock"
)

func TestClockIsMonotonicAndDueInvertsNow(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := monotonicClock{local: clock.Instant(rapid.Int64Range(0, 1<<42).Draw(t, "start"))}
		world, shown := clock.Instant(0), p.local
		for range rapid.IntRange(1, 20).Draw(t, "changes") {
			p.setDrift(world, rapid.Int64Range(-900_000, 4_000_000).Draw(t, "ppm"))
			world += clock.Instant(rapid.Int64Range(0, 1<<40).Draw(t, "time"))
			if now := p.readingAt(world); now < shown {
				t.Fatalf("went back from %d to %d", shown, now)
			}
			shown = p.readingAt(world)
			want := shown + clock.Instant(rapid.Int64Range(1, 1<<38).Draw(t, "alarm"))
			if at := p.simulatedTimeOf(want); p.readingAt(at) < want || at > world && p.readingAt(at-1) >= want {
				t.Fatalf("due at %d for %d; shows %d then and %d just before", at, want, p.readingAt(at), p.readingAt(at-1))
			}
		}
	})
}

func TestFrozenClockIsNeverDue(t *testing.T) {
	var p monotonicClock
	p.setDrift(5, -million)
	if p.simulatedTimeOf(6) != clock.Never || p.readingAt(1<<40) != 5 {
		t.Fatal("the clock advances")
	}
}
