package cli

import "testing"

func TestSeedBudgetHasAFloorAndGrowsWithTheBaseline(t *testing.T) {
	for usual, want := range map[int]int{1: 330, 100: 3300} {
		if got := seedBudget(usual); got != want {
			t.Errorf("%d seeds for one that takes %d, want %d", got, usual, want)
		}
	}
}

func TestOneUnluckyMutantIsNoSlowdown(t *testing.T) {
	var d slowdown
	for range 9 {
		d.add(2, 2)
	}
	if d.add(seedBudget(1), 1); d.exceedsLimit() {
		t.Errorf("the mean is %.1f", d.mean())
	}
}

func TestASimulatorThatHasBecomeWeakerShowsInManyMutants(t *testing.T) {
	for _, c := range []struct {
		mutants, seeds int
		want           bool
	}{{9, 40, false}, {10, 29, false}, {10, 31, true}} {
		var d slowdown
		for range c.mutants {
			d.add(c.seeds, 10)
		}
		if d.exceedsLimit() != c.want {
			t.Errorf("%d mutants that take %d seeds and not 10: %t", c.mutants, c.seeds, d.exceedsLimit())
		}
	}
}
