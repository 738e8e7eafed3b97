package cli

import "testing"

func TestWhoIsSeenSoonIsNotGivenLong(t *testing.T) {
	for usual, want := range map[int]int{1: 23, 5: 35, 6: 140} {
		if got := seedBudget(usual); got != want {
			t.Errorf("%d seeds for one that takes %d, want %d", got, usual, want)
		}
	}
}

func TestASimulatorThatHasBecomeWeakerShowsInManyMutants(t *testing.T) {
	for _, c := range []struct {
		mutants, seeds int
		want           bool
	}{{9, 40, false}, {10, 30, false}, {10, 31, true}} {
		var d slowdown
		for range c.mutants {
			d.add(c.seeds, 10)
		}
		if d.exceedsLimit() != c.want {
			t.Errorf("%d mutants that take %d seeds and not 10: %t", c.mutants, c.seeds, d.exceedsLimit())
		}
	}
}
