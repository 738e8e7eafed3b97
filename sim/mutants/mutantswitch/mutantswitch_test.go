package mutantswitch_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/sim/mutants/mutantswitch"
)

// number is that of the mutants under test.
const number = 7

func TestAMutantIsAskedForWhenItWouldMakeADifferenceAndThenItDoes(t *testing.T) {
	defer mutantswitch.Set(0)
	type comparison = func(n int, a, b int8) bool
	for name, c := range map[string]struct {
		rewritten   comparison
		first, next func(a, b int8) bool
	}{
		"<":  {mutantswitch.Less[int8], func(a, b int8) bool { return a <= b }, func(a, b int8) bool { return a < b-1 }},
		"<=": {mutantswitch.AtMost[int8], func(a, b int8) bool { return a < b }, func(a, b int8) bool { return a <= b+1 }},
		">":  {mutantswitch.More[int8], func(a, b int8) bool { return a >= b }, func(a, b int8) bool { return a > b+1 }},
		">=": {mutantswitch.AtLeast[int8], func(a, b int8) bool { return a > b }, func(a, b int8) bool { return a >= b-1 }},
	} {
		rapid.Check(t, func(t *rapid.T) {
			a, b := rapid.Int8Range(-5, 5).Draw(t, "a"), rapid.Int8Range(-5, 5).Draw(t, "b")
			mutantswitch.Set(0)
			sound := c.rewritten(number, a, b)
			asked := [2]bool{mutantswitch.Asked()[number] > 0, mutantswitch.Asked()[number+1] > 0}
			for i, want := range []func(a, b int8) bool{c.first, c.next} {
				mutantswitch.Set(number + i)
				got := c.rewritten(number, a, b)
				if got != want(a, b) {
					t.Fatalf("%d %s %d with mutant %d: %t", a, name, b, i, got)
				}
				if asked[i] != (got != sound) {
					t.Fatalf("%d %s %d: mutant %d was asked for: %t", a, name, b, i, asked[i])
				}
			}
		})
	}
}
