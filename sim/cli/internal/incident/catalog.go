package incident

import (
	"fmt"
	"slices"
	"strings"
)

// required names incidents that pairs of choices might miss: those in which some release regressed, and those that the
// manual describes.
var required = []string{
	"three-isr/kill/all/2s/one-lost", "three-quorum/kill/all/2s/one-lost", "dedicated-isr/power-off/all/2s/one-lost",
	"three-isr/stop/voter+voter/2s/after-loss", "three-quorum/stop/voter+voter/2s/after-loss",
	"three-isr/drop-large/all/lasting", "dedicated-isr/drop-large/brokers/lasting", "dedicated-quorum/drop-large/brokers/lasting",
	"dedicated-isr/pause/controller+voter/12s",
	"three-isr/drop-large/controller/12s/acks-1", "three-isr/drop-large/voter/12s/acks-1", "dedicated-quorum/drop-large/broker/12s/acks-1",
	"three-isr/drop-large/voter/lasting", "three-isr/drop-large/controller/lasting", "three-isr/cut/voter/lasting",
	"three-isr/power-off/all/2s", "three-quorum/power-off/all/2s", "three-isr/stop/all/2s/in-turn", "three-quorum/stop/all/2s/in-turn",
	"five-isr/power-off/controller-zone/lasting", "five-quorum/power-off/controller-zone/lasting",
}

// additional names further incidents. Add new ones here: unlike the required ones they do not count towards the pairs, so
// they displace no incident that has an accepted result.
var additional = []string{
	"five-isr/kill/all/2s/voter-lost", "five-quorum/kill/all/2s/voter-lost",
	"five-isr/cut/controller/lasting/from-brokers", "dedicated-quorum/cut/controller/lasting/from-brokers",
	"three-isr/isolate/controller+voter/50s/on-return",
	"three-isr/drop-large/controller/lasting/acks-all", "three-isr/drop-large/voter/lasting/acks-all",
}

// Select returns the single faults of some layouts and, with pairs, incidents that have every pair of the choices.
// Patterns narrow that set. A pattern is some parts of a name, or the name of any incident, even outside the set.
func Select(layouts []*Layout, pairs bool, patterns []string) ([]Incident, error) {
	all := product(layouts)
	chosen := make([]bool, len(all))
	for i, in := range all {
		chosen[i] = in.single() || pairs && slices.Contains(required, in.Name())
	}
	if pairs {
		coverPairs(all, chosen)
		for i, in := range all {
			chosen[i] = chosen[i] || slices.Contains(additional, in.Name())
		}
	}
	if len(patterns) > 0 {
		var err error
		if chosen, err = narrow(all, chosen, patterns); err != nil {
			return nil, err
		}
	}
	var selected []Incident
	for i, in := range all {
		if chosen[i] {
			selected = append(selected, in)
		}
	}
	return selected, nil
}

func narrow(all []Incident, chosen []bool, patterns []string) ([]bool, error) {
	matched := make([]bool, len(all))
	for _, pattern := range patterns {
		if i := slices.IndexFunc(all, func(in Incident) bool { return in.Name() == pattern }); i >= 0 {
			matched[i] = true
			continue
		}
		found := false
		for i, in := range all {
			lacks := func(part string) bool { return !slices.Contains(strings.Split(in.Name(), "/"), part) }
			if chosen[i] && !slices.ContainsFunc(strings.Split(pattern, "/"), lacks) {
				matched[i], found = true, true
			}
		}
		if !found {
			return nil, fmt.Errorf("no incident matches %q; --list prints the names", pattern)
		}
	}
	return matched, nil
}

func product(layouts []*Layout) (all []Incident) {
	for _, l := range layouts {
		for _, fault := range faults {
			for _, v := range l.victims {
				for _, length := range lengths {
					for _, variant := range variants {
						all = append(all, Incident{layout: l, fault: fault, victims: v, length: length, variant: variant})
					}
				}
			}
		}
	}
	return slices.DeleteFunc(all, func(in Incident) bool { return !in.valid() })
}

// pairs returns each pair of the incident's choices.
func (in Incident) pairs() (pairs [][2]any) {
	if in.variant == voterLost || in.variant == fromBrokers || in.variant == onReturn || in.variant == acksAll { // each has only one combination
		return nil
	}
	shape, commit, _ := strings.Cut(in.layout.name, "-")
	choices := []any{shape, commit, in.fault, in.victims.name, in.length, in.variant}
	for i, a := range choices {
		for _, b := range choices[:i] {
			pairs = append(pairs, [2]any{a, b})
		}
	}
	return pairs
}

// coverPairs keeps choosing the first incident with the most pairs that no chosen one has.
func coverPairs(all []Incident, chosen []bool) {
	uncovered := map[[2]any][]int{} // the incidents that have each such pair
	gains := make([]int, len(all))
	for i, in := range all {
		for _, pair := range in.pairs() {
			uncovered[pair] = append(uncovered[pair], i)
			gains[i]++
		}
	}
	choose := func(i int) {
		chosen[i] = true
		for _, pair := range all[i].pairs() {
			for _, other := range uncovered[pair] {
				gains[other]--
			}
			delete(uncovered, pair)
		}
	}
	for i := range all {
		if chosen[i] {
			choose(i)
		}
	}
	for len(uncovered) > 0 {
		choose(slices.Index(gains, slices.Max(gains)))
	}
}
