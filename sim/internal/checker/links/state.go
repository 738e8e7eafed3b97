package links

import (
	"maps"
	"slices"
)

// State has what a link copies beside records, such as end offsets, group offsets, settings, ACLs and schemas. A key
// describes one of them, and an absent one counts as 0.
type State map[string]int64

// Within checks that each value is between those in two other states.
func (s State) Within(check string, a, b State) *Failure {
	for _, state := range []State{s, a} {
		for _, key := range slices.Sorted(maps.Keys(state)) {
			if s[key] < min(a[key], b[key]) || s[key] > max(a[key], b[key]) {
				return fail(check, "the destination differs: %s is %d, want %d to %d", key, s[key], a[key], b[key])
			}
		}
	}
	return nil
}
