package incident

// This file chooses the partitions and nodes of a user's layout that an incident simulates.

import (
	"cmp"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// class is what determines a placement's course in an incident.
type class struct {
	internal string // the name of an internal topic
	config   scenariofile.TopicConfig
	harm     harm
	leader   part
	replicas [parts]int
	index    int // sets every placement apart, in a layout that needs no sample
}

// part is a node's part in an incident. The first victim may be the controller, and the last may stay down alone.
type part int

const (
	survivor part = iota
	firstVictim
	lastVictim
	otherVictim
	parts
)

// classify groups the placements by class. The result has, for each simulated topic and partition, the placements that the
// partition stands for, beginning with its own.
func (in Incident) classify() map[string][][]placement {
	l, f := in.layout, in.failure()
	partOf := make([]part, len(f.nodes))
	for _, node := range in.victims.nodes {
		partOf[node] = otherVictim
	}
	if !in.single() || in.fault.OnLinks() {
		partOf[in.victims.nodes[len(in.victims.nodes)-1]] = lastVictim
	}
	partOf[in.victims.nodes[0]] = firstVictim

	var groups [][]placement
	indexes := map[class]int{}
	for i, p := range l.placements {
		c := class{config: p.config, harm: f.harmTo(p), leader: partOf[p.replicas[0]]}
		for _, node := range p.replicas {
			c.replicas[partOf[node]]++
		}
		if c.replicas[survivor] == len(p.replicas) {
			c = class{config: scenariofile.TopicConfig{Acks: p.config.Acks}}
		}
		switch {
		case p.isInternal():
			c.internal = p.first.Name
		case !l.isSampled:
			c.index = i
		}
		if _, ok := indexes[c]; !ok {
			indexes[c], groups = len(groups), append(groups, nil)
		}
		groups[indexes[c]] = append(groups[indexes[c]], p)
	}
	byTopic := map[string][][]placement{}
	for _, group := range groups {
		name := group[0].first.Name
		byTopic[name] = append(byTopic[name], group)
	}
	return byTopic
}

// sample returns the incident on a layout that is small enough to simulate.
func (in Incident) sample() Incident {
	l, s, classes := *in.layout, *in.layout.scenario, in.classify()
	kept := in.keptNodes()
	place := func(t scenariofile.Topic) scenariofile.Topic {
		placed := scenariofile.Topic{Name: t.Name, Partitions: len(classes[t.Name])}
		placed.Settings = slices.DeleteFunc(slices.Clone(t.Settings), func(s scenariofile.Setting) bool { return s.Name == scenariofile.ReplicationFactor })
		for _, group := range classes[t.Name] {
			placed.Replicas = append(placed.Replicas, in.standIns(group[0].replicas, kept))
		}
		return placed
	}
	s.Nodes, s.Topics, s.Internal = nil, nil, nil
	for _, t := range l.scenario.Topics {
		if l.leavesUnplaced(t) {
			t.Partitions = l.unplacedPartitions(t)
			s.Topics = append(s.Topics, t)
		} else if classes[t.Name] != nil {
			s.Topics = append(s.Topics, place(t))
		}
	}
	for _, name := range []string{metadata.ConsumerOffsets, metadata.TransactionState} { // the others have no simulated client
		if t, ok := l.scenario.InternalTopic(name); ok {
			t.Settings = l.scenario.InternalSettings(t)
			s.Internal = append(s.Internal, place(t))
		}
	}
	var victims []int
	for i, node := range kept {
		s.Nodes = append(s.Nodes, l.scenario.Nodes[node])
		if slices.Contains(in.victims.nodes, node) {
			victims = append(victims, i)
		}
	}
	l.scenario = &s
	in.layout, in.victims.nodes = &l, victims
	return in
}

// keptNodes returns all nodes if a run can have that many. Otherwise it returns the voters, and some victims and survivors.
func (in Incident) keptNodes() (kept []int) {
	const brokersOfAKind = 8 // twice this, and seven voters, fit in a run
	s, f := in.layout.scenario, in.failure()
	for node := range s.Nodes {
		if node < s.Voters || len(s.Nodes) <= scenariofile.MaxNodes {
			kept = append(kept, node)
		}
	}
	for _, isDown := range []bool{true, false} {
		if nodes := slices.DeleteFunc(s.Brokers(), func(node int) bool { return f.isDown[node] != isDown }); len(nodes) > 0 {
			kept = append(kept, alternateZones(s, nodes, nodes[0])[:min(len(nodes), brokersOfAKind)]...)
		}
	}
	return sortedSet(kept)
}

// standIns returns the replicas as indexes of kept. It replaces a missing victim with a victim, and a missing survivor with
// a survivor, if possible in the same zone. A partition with over eight replicas may get fewer, or others.
func (in Incident) standIns(replicas, kept []int) (indexes []int) {
	f := in.failure()
	free := slices.DeleteFunc(slices.Clone(kept), func(node int) bool { return f.nodes[node].ControllerOnly || slices.Contains(replicas, node) })
	for _, node := range replicas {
		distance := func(other int) int {
			switch {
			case f.isDown[other] != f.isDown[node]:
				return 2
			case f.nodes[other].Zone != f.nodes[node].Zone:
				return 1
			}
			return 0
		}
		if i := slices.Index(kept, node); i >= 0 {
			indexes = append(indexes, i)
		} else if len(free) > 0 {
			slices.SortStableFunc(free, func(a, b int) int { return distance(a) - distance(b) })
			indexes, free = append(indexes, slices.Index(kept, free[0])), free[1:]
		}
	}
	return indexes
}

// sortedSet sorts a list in place, and removes its duplicates.
func sortedSet[T cmp.Ordered](list []T) []T {
	slices.Sort(list)
	return slices.Compact(list)
}
