package incident

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/sim/scenariofile"
)

func selectAll(t *testing.T, layouts ...*Layout) (incidents []Incident, names []string) {
	t.Helper()
	const pairs = true
	incidents, err := Select(layouts, pairs, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, in := range incidents {
		names = append(names, in.Name())
	}
	return incidents, names
}

func TestBuiltinSetHasEveryPairAndEveryRequiredIncident(t *testing.T) {
	incidents, names := selectAll(t, Builtin()...)
	covered := map[[2]any]bool{}
	for _, in := range incidents {
		for _, pair := range in.pairs() {
			covered[pair] = true
		}
	}
	for _, in := range product(Builtin()) {
		for _, pair := range in.pairs() {
			if !covered[pair] {
				t.Fatalf("no incident has %v", pair)
			}
		}
	}
	for _, name := range slices.Concat(required, additional) {
		if !slices.Contains(names, name) {
			t.Errorf("%s is no incident", name)
		}
	}
}

func TestEveryIncidentIsAValidScenario(t *testing.T) {
	for _, text := range []string{
		`{zones: {a: [7]}, voters: [7], topics: {t: {partitions: 9000}}}`,
		`{zones: {"eu/1 #": [1, 2], b: [3]}, voters: [3], controller-only: [3], topics: {t: {replicas: [[1, 2]]}}, settings: {acks: all}}`,
		`{zones: {a: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13], b: [14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27]}, voters: [1], controller-only: [1],
		  topics: {t: {partitions: 5}, everywhere: {partitions: 1, replication.factor: 26}}, internal-topics: {__consumer_offsets: {partitions: 900}}}`,
		`{zones: {a: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24]}, voters: [1], topics: {t: {partitions: 500}}}`,
	} {
		s, err := scenariofile.ParseLayout([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		incidents, _ := selectAll(t, NewLayout(s))
		for _, in := range incidents {
			if _, err := scenariofile.Parse([]byte(in.Scenario())); err != nil {
				t.Errorf("%s of %s: %v", in.Name(), text, err)
			}
		}
	}
}
