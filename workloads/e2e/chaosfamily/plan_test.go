package main

import (
	"fmt"
	"testing"
)

func TestPlanCoversThePairs(t *testing.T) {
	valueCounts := []int{levels, levels, levels, 2}
	for round := range 12 {
		values := map[string]map[any]bool{} // by kind and habit, or pair of habits
		note := func(key string, value any) {
			if values[key] == nil {
				values[key] = map[any]bool{}
			}
			values[key][value] = true
		}
		for _, p := range plan(round) {
			habits := []any{p.CommitInterval, p.Batching, p.Instances, p.StaysInGroup}
			for a := range habits {
				for b := range habits {
					note(fmt.Sprint(p.Kind, a, b), [2]any{habits[a], habits[b]})
				}
			}
		}
		for _, k := range kinds {
			for a, count := range valueCounts {
				if got := len(values[fmt.Sprint(k, a, a)]); got != count {
					t.Errorf("round %d: %s meets %d values of habit %d, want %d", round, k, got, a, count)
				}
				for b := range a {
					if got, want := len(values[fmt.Sprint(k, a, b)]), count*valueCounts[b]; k.isCorrect() && got != want {
						t.Errorf("round %d: %s meets %d pairs of habits %d and %d, want %d", round, k, got, a, b, want)
					}
				}
			}
		}
	}
}
