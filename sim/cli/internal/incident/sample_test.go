package incident

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/sim/scenariofile"
)

func drawLayout(t *rapid.T) *Layout {
	nodes := rapid.SampledFrom([]int{6, 12, 25, 60}).Draw(t, "nodes")
	zones := rapid.SampledFrom([]int{2, 3, 5, nodes}).Draw(t, "zones")
	rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
	list := func(items any) string { return strings.ReplaceAll(fmt.Sprint(items), " ", ", ") }
	members := make([][]int, zones)
	for node := range nodes {
		members[node%zones] = append(members[node%zones], node)
	}
	text := fmt.Sprintf("voters: %s\nlatency: [{between: [z0, z%d], rtt: 9ms}]\nzones:\n", list(rng.Perm(nodes)[:1+rng.IntN(6)]), zones-1)
	for zone, ids := range members {
		text += fmt.Sprintf("  z%d: %s\n", zone, list(ids))
	}
	topic := func() string {
		replicas, size := make([][]int, 1+rng.IntN(20)), 1+rng.IntN(5)
		for i := range replicas {
			replicas[i] = rng.Perm(nodes)[:size]
		}
		return fmt.Sprintf("{replicas: %s, min.insync.replicas: %d}", list(replicas), 1+rng.IntN(3))
	}
	text += "internal-topics: {__consumer_offsets: " + topic() + "}\ntopics:\n"
	for i := range 10 {
		text += fmt.Sprintf("  t%d: %s\n", i, topic())
	}
	s, err := scenariofile.ParseLayout([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return NewLayout(s)
}

// fates returns the kinds of partition that have a replica on a victim.
func fates(in Incident) []string {
	f, set := in.failure(), map[string]bool{}
	for _, p := range in.layout.placements {
		if slices.ContainsFunc(p.replicas, func(node int) bool { return f.isDown[node] }) {
			set[fmt.Sprint(p.isInternal(), p.config, f.isDown[p.replicas[0]], f.harmTo(p))] = true
		}
	}
	return slices.Sorted(maps.Keys(set))
}

func TestSampleHasEveryKindOfAffectedPartition(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := drawLayout(t)
		fromEnd := rapid.IntRange(1, len(l.victims)).Draw(t, "victims") // rapid prefers small numbers, and the zones come last
		whole := Incident{layout: l, fault: scenariofile.Kill, victims: l.victims[len(l.victims)-fromEnd]}
		s, err := scenariofile.Parse([]byte(whole.Scenario()))
		if err != nil {
			t.Fatal(err)
		}
		sample := Incident{layout: NewLayout(s), victims: victims{nodes: s.Events[0].Nodes}}
		if got, want := fates(sample), fates(whole); !slices.Equal(got, want) {
			t.Fatalf("the sample has %q, and the layout %q", got, want)
		}
	})
}

func TestUnplacedTopicStopsIfSomePlacementDoes(t *testing.T) {
	s, err := scenariofile.ParseLayout([]byte(`{zones: {a: [1, 5], b: [2, 3, 4, 6, 7], c: [8]}, voters: [8], controller-only: [8],
  topics: {three: {partitions: 1}, four: {partitions: 1, replication.factor: 4}}, settings: {min.insync.replicas: 2}}`))
	if err != nil {
		t.Fatal(err)
	}
	incidents, _ := selectAll(t, NewLayout(s))
	var got []string
	for _, f := range NewReport("", incidents).Findings {
		got = append(got, fmt.Sprint(f.Topics, f.Victims))
	}
	if want := []string{"[__cluster_metadata] [node-8]", "[three] [zone-a zone-b]"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
