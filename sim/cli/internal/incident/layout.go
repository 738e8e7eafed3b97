package incident

import (
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/internal/scenariofile"
)

// Layout is a cluster on which incidents run.
type Layout struct {
	// Reduction says how the simulated partitions differ from those of the file, if they do.
	Reduction string

	name      string // empty for a user's layout
	scenario  *scenariofile.Scenario
	victims   []victims
	syncDelay time.Duration // of a slow disk
	// represented lists, for each simulated partition, the file's topics that have such a partition.
	represented [][]string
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
func NewLayout(s *scenariofile.Scenario) (*Layout, error) {
	l, before := &Layout{scenario: s, syncDelay: 100 * time.Millisecond}, s.Partitions()
	l.reduce()
	switch after := s.Partitions(); {
	case after > scenariofile.MaxPartitions:
		return nil, fmt.Errorf("the %d partitions have %d distinct placements, and the limit is %d; export fewer topics with pawl cluster scenario --topic",
			before, after, scenariofile.MaxPartitions)
	case after < before:
		l.Reduction = fmt.Sprintf("The %d partitions were reduced to their %d distinct placements. "+
			"The counts and the numbers of partitions refer to those.", before, after)
	}
	l.chooseVictims(
		func(node int) string { return fmt.Sprint("node-", s.Nodes[node].ID) },
		func(zone string) string { return "zone-" + url.PathEscape(zone) })
	return l, nil
}

// reduce keeps the first of the partitions that have the same replicas and settings. A topic that the controller places
// keeps as many partitions as there are pairs of a leader and its successor.
func (l *Layout) reduce() {
	s, indexes := l.scenario, map[string]int{}
	brokers := len(s.Brokers())
	var topics []scenariofile.Topic
	for _, t := range s.Topics {
		kept := scenariofile.Topic{Name: t.Name, Settings: t.Settings}
		if t.Replicas == nil {
			kept.Partitions = min(t.Partitions, max(1, brokers*(brokers-1)))
			l.represented = append(l.represented, slices.Repeat([][]string{{t.Name}}, kept.Partitions)...)
		}
		for _, replicas := range t.Replicas {
			placement := fmt.Sprint(replicas, s.TopicConfig(t))
			if i, ok := indexes[placement]; ok {
				l.represented[i] = append(l.represented[i], t.Name)
				continue
			}
			indexes[placement] = len(l.represented)
			l.represented = append(l.represented, []string{t.Name})
			kept.Replicas = append(kept.Replicas, replicas)
			kept.Partitions++
		}
		if kept.Partitions > 0 {
			topics = append(topics, kept)
		}
	}
	s.Topics = topics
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
