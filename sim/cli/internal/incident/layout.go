package incident

import (
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/measure"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// Layout is a cluster on which incidents run.
type Layout struct {
	// Reduction says how the simulated partitions differ from those of the file, if they do.
	Reduction string

	name      string // empty for a user's layout
	scenario  *scenariofile.Scenario
	victims   []victims
	syncDelay time.Duration // of a slow disk
	// placements covers every partition of a user's layout, including the internal ones.
	placements []placement
	// isSampled says that an incident simulates one placement of each class, instead of all.
	isSampled bool
}

// victims are the nodes that an incident hits, by their indexes.
type victims struct {
	name  string
	scope scope
	nodes []int
}

type scope int

const (
	oneNode scope = iota
	oneZone
	twoNodes
	manyNodes
)

// Builtin returns the built-in layouts.
func Builtin() (layouts []*Layout) {
	for _, shape := range []struct{ name, nodes string }{
		{"three", "zones: {a: [1], b: [2], c: [3]}"},
		{"five", "zones: {a: [1, 4], b: [2, 5], c: [3]}"},
		{"dedicated", "zones: {a: [1, 4], b: [2, 5], c: [3, 6]}, controller-only: [1, 2, 3]"},
	} {
		for _, commit := range []string{"isr", "quorum"} {
			s, err := scenariofile.Parse(fmt.Appendf(nil, `{%s, voters: [1, 2, 3], latency: [{rtt: 2ms}],
				topics: {orders: {partitions: 1}, clicks: {partitions: 1, acks: 1}},
				settings: {min.insync.replicas: 2, pawl.commit: %s}}`, shape.nodes, commit))
			if err != nil {
				panic(err) // the text is constant
			}
			for i := range s.Topics {
				s.Topics[i].Replicas, s.Topics[i].Partitions = s.Spread(3), len(s.Brokers())
			}
			l := &Layout{name: shape.name + "-" + commit, scenario: s, syncDelay: 600 * time.Millisecond}
			l.chooseVictims(l.role, func(zone string) string { return l.role(s.NodesIn(zone)[0]) + "-zone" })
			layouts = append(layouts, l)
		}
	}
	return layouts
}

// NewLayout takes over a user's scenario. Its nodes and zones are not symmetric, so each of them is a victim.
func NewLayout(s *scenariofile.Scenario) *Layout {
	const maxUnsampled = 64
	l := &Layout{scenario: s, syncDelay: 100 * time.Millisecond, placements: placementsOf(s, s.Topics...)}
	before, after := s.Partitions(), len(slices.DeleteFunc(slices.Clone(l.placements), placement.isUnplaced))
	for _, t := range s.Topics {
		if t.Replicas == nil {
			after += l.unplacedPartitions(t)
		}
	}
	for _, t := range s.Internal {
		l.placements = append(l.placements, placementsOf(s, t)...)
	}
	l.isSampled = after > maxUnsampled || len(s.Nodes) > scenariofile.MaxNodes
	switch {
	case l.isSampled:
		l.Reduction = fmt.Sprintf("Each incident simulates a sample of the %d partitions, on at most %d nodes. "+
			"The column stuck counts distinct placements, and the other figures and the numbers of partitions refer to the sample.",
			before, min(len(s.Nodes), scenariofile.MaxNodes))
	case after < before:
		l.Reduction = fmt.Sprintf("The %d partitions were reduced to their %d distinct placements. "+
			"The counts and the numbers of partitions refer to those.", before, after)
	}
	l.chooseVictims(
		func(node int) string { return fmt.Sprint("node-", s.Nodes[node].ID) },
		func(zone string) string { return "zone-" + url.PathEscape(zone) })
	return l
}

func (l *Layout) isUsers() bool { return l.name == "" }

// leavesUnplaced reports whether the simulated controller chooses a topic's replicas.
func (l *Layout) leavesUnplaced(t scenariofile.Topic) bool { return t.Replicas == nil && !l.isSampled }

// unplacedPartitions limits such a topic to as many partitions as there are pairs of a leader and its successor.
func (l *Layout) unplacedPartitions(t scenariofile.Topic) int {
	brokers := len(l.scenario.Brokers())
	return min(t.Partitions, max(1, brokers*(brokers-1)))
}

// represented returns the placements that a simulated partition stands for. classes comes from Incident.classify.
func (l *Layout) represented(classes map[string][][]placement, p measure.PartitionOutcome) []placement {
	s := l.scenario
	t := s.Topics[slices.IndexFunc(s.Topics, func(t scenariofile.Topic) bool { return t.Name == p.Topic })]
	if !l.leavesUnplaced(t) {
		return classes[p.Topic][p.Partition]
	}
	t.Replicas = make([][]int, 1)
	for _, id := range p.Replicas {
		t.Replicas[0] = append(t.Replicas[0], slices.IndexFunc(s.Nodes, func(n scenariofile.Node) bool { return n.ID == id }))
	}
	return placementsOf(s, t)
}

func (l *Layout) role(node int) string {
	switch {
	case node == 0:
		return "controller"
	case node < l.scenario.Voters:
		return "voter"
	}
	return "broker"
}

func (l *Layout) nonVoters() []int {
	return slices.DeleteFunc(l.scenario.Brokers(), func(node int) bool { return node < l.scenario.Voters })
}

// chooseVictims lists the nodes, zones and pairs of nodes. Of those with the same name, it takes only the first.
func (l *Layout) chooseVictims(nodeName func(int) string, zoneName func(string) string) {
	s := l.scenario
	add := func(name string, scope scope, nodes ...int) {
		if !slices.ContainsFunc(l.victims, func(v victims) bool { return v.name == name }) {
			l.victims = append(l.victims, victims{name, scope, nodes})
		}
	}
	var all []int
	for node := range s.Nodes {
		add(nodeName(node), oneNode, node)
		all = append(all, node)
	}
	for _, zone := range s.Zones() {
		if nodes := s.NodesIn(zone); len(nodes) > 1 {
			add(zoneName(zone), oneZone, nodes...)
		}
	}
	for _, a := range all {
		for _, b := range all[a+1:] {
			if s.Nodes[a].Zone != s.Nodes[b].Zone || len(s.Zones()) == 1 {
				add(l.role(a)+"+"+l.role(b), twoNodes, a, b)
			}
		}
	}
	if brokers := s.Brokers(); len(brokers) > 2 && len(brokers) < len(all) {
		add("brokers", manyNodes, brokers...)
	}
	if len(all) > 2 {
		add("all", manyNodes, all...)
	}
}
