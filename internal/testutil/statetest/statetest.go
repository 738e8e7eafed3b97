// Package statetest runs property tests that generate rare states, and requires that they reach those states.
package statetest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// Case is one generated history. Its choices are uniform, because rapid's own prefer short histories and small values.
type Case struct {
	*rapid.T
	*rand.Rand
	kinds map[string]bool
}

// Check runs a property on rounds times as many cases as rapid would. It logs how many cases reached each kind of state,
// and fails if none reached a required kind.
func Check(t *testing.T, rounds int, property func(*Case), required ...string) {
	t.Helper()
	cases, counts := 0, map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64().Draw(t, "seed") ^ rapid.Uint64().Draw(t, "high seed")<<32
		for round := range uint64(rounds) {
			t.Logf("round %d", round)
			c := &Case{t, rand.New(rand.NewPCG(seed, round)), map[string]bool{}}
			property(c)
			cases++
			for kind := range c.kinds {
				counts[kind]++
			}
		}
	})
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%5d of %d cases: %s", counts[kind], cases, kind)
	}
	if err := requireKinds(counts, required); err != nil {
		t.Error(err)
	}
}

func requireKinds(counts map[string]int, required []string) error {
	for _, kind := range required {
		if counts[kind] == 0 {
			return fmt.Errorf("the generator never reached the state %q", kind)
		}
	}
	return nil
}

// Reached notes that the case has reached a kind of state, if the condition holds.
func (c *Case) Reached(kind string, condition bool) {
	if condition {
		c.kinds[kind] = true
	}
}

// Require fails the case unless ok holds.
func (c *Case) Require(ok bool, format string, args ...any) {
	if !ok {
		c.Helper()
		c.Fatalf(format, args...)
	}
}

// OneIn is true with a chance of 1/n.
func (c *Case) OneIn(n int) bool { return c.IntN(n) == 0 }

// Pick draws one of the choices.
func Pick[T any](c *Case, choices ...T) T { return choices[c.IntN(len(choices))] }

// Between draws from low to high, both inclusive.
func Between[T ~int | ~int16 | ~int32 | ~int64](c *Case, low, high T) T {
	return low + T(c.Int64N(int64(high-low)+1))
}

// Action is a kind of step in a history.
type Action struct {
	name   string
	weight int
	do     func()
}

// Do returns an action that is drawn in proportion to its weight.
func Do(name string, weight int, do func()) Action { return Action{name, weight, do} }

// Run draws steps, and calls check after each. Each case draws its own weights, and omits some actions of weight 1, so
// that some histories repeat a rare step and others lack the step that would undo it.
func (c *Case) Run(steps int, check func(), actions ...Action) {
	var choices []int
	for i, a := range actions {
		choices = append(choices, slices.Repeat([]int{i}, a.weight*Pick(c, 1, 2, 2, 6)/2)...)
	}
	for range steps {
		a := actions[Pick(c, choices...)]
		c.Log(a.name)
		a.do()
		check()
	}
}
