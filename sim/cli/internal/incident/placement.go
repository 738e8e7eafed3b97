package incident

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// placement stands for the partitions of a user's layout that have the same replicas and settings.
type placement struct {
	replicas []int // the leader first
	*topicSet
}

// topicSet is the topics that have a placement. An internal topic shares its set with no other.
type topicSet struct {
	first  scenariofile.Topic
	config scenariofile.TopicConfig
	names  []string
}

func (t *topicSet) isInternal() bool { return metadata.IsInternal(t.first.Name) }

// isUnplaced reports whether the file leaves the replicas to the controller.
func (t *topicSet) isUnplaced() bool { return t.first.Replicas == nil }

// placementsOf returns the distinct placements of some topics, in the order of the file.
func placementsOf(s *scenariofile.Scenario, topics ...scenariofile.Topic) (all []placement) {
	type key struct {
		replicas string
		config   scenariofile.TopicConfig
	}
	sets := map[key]*topicSet{}
	for _, t := range topics {
		config := s.TopicConfig(t)
		if metadata.IsInternal(t.Name) {
			config.Acks, config.Unclean, config.Unsynced = -1, false, false
		}
		add := func(replicas []int) {
			k := key{fmt.Sprint(replicas), config}
			if set := sets[k]; set != nil {
				if set.names[len(set.names)-1] != t.Name {
					set.names = append(set.names, t.Name)
				}
				return
			}
			sets[k] = &topicSet{t, config, []string{t.Name}}
			if replicas != nil {
				all = append(all, placement{replicas, sets[k]})
				return
			}
			for _, leader := range s.Brokers() { // the controller may choose any of these
				all = append(all, placement{alternateZones(s, s.Brokers(), leader)[:config.Replication], sets[k]})
			}
		}
		if t.Replicas == nil {
			add(nil)
		}
		for _, replicas := range t.Replicas {
			add(replicas)
		}
	}
	return all
}

// alternateZones orders nodes so that their zones take turns, beginning with one of them. Each prefix is spread as evenly
// as the controller spreads replicas, and the zone of the first node has the largest share that this allows.
func alternateZones(s *scenariofile.Scenario, nodes []int, first int) []int {
	start := slices.Index(nodes, first)
	nodes = slices.Concat(nodes[start:], nodes[:start])
	turns, seen := map[int]int{}, map[string]int{}
	for _, node := range nodes {
		zone := s.Nodes[node].Zone
		turns[node] = 2 * seen[zone]
		if zone != s.Nodes[first].Zone {
			turns[node]++
		}
		seen[zone]++
	}
	slices.SortStableFunc(nodes, func(a, b int) int { return turns[a] - turns[b] })
	return nodes
}
