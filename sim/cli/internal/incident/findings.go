package incident

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/internal/scenariofile"
	"github.com/pawlbroker/pawl/sim/internal/measure"
)

// Finding is a lasting harm that the failure of one node or one zone does. The JSON names are a stable interface.
type Finding struct {
	Topics []string `json:"topics"`
	harm
	// Victims lists the nodes and zones that each do this harm, and Example is one of those incidents.
	Victims []string `json:"victims"`
	Example string   `json:"example"`
}

type harm struct {
	Effect string `json:"effect"`
	Cause  string `json:"cause"`
}

// findings returns the findings of a user's layout, losses first. Topics with the same harm and victims share one.
func findings(results []Result) (all []Finding) {
	byTopic := map[string][]Finding{}
	for _, r := range results {
		if r.examinesTopics() {
			r.visitHarms(func(topic string, h harm) { byTopic[topic] = addVictims(byTopic[topic], h, r) })
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		for _, f := range byTopic[topic] {
			i := slices.IndexFunc(all, func(other Finding) bool {
				return other.harm == f.harm && other.Example == f.Example && slices.Equal(other.Victims, f.Victims)
			})
			if i < 0 {
				i, all = len(all), append(all, f)
			}
			all[i].Topics = append(all[i].Topics, topic)
		}
	}
	slices.SortStableFunc(all, func(a, b Finding) int { return cmp.Compare(a.Effect, b.Effect) })
	return all
}

// examinesTopics reports whether the result is a measured failure of one node or zone of a user's layout.
func (r Result) examinesTopics() bool {
	in := r.incident
	return in.layout.represented != nil && in.single() && !in.fault.OnLinks() && r.Outcome != nil
}

func addVictims(list []Finding, h harm, r Result) []Finding {
	i := slices.IndexFunc(list, func(f Finding) bool { return f.harm == h })
	if i < 0 {
		i, list = len(list), append(list, Finding{harm: h, Example: r.Name})
	}
	if name := r.incident.victims.name; !slices.Contains(list[i].Victims, name) {
		list[i].Victims = append(list[i].Victims, name)
	}
	return list
}

func (r Result) visitHarms(visit func(topic string, h harm)) {
	l := r.incident.layout
	for i, p := range r.Outcome.Partitions {
		config := l.scenario.TopicConfig(l.scenario.Topics[slices.IndexFunc(l.scenario.Topics, func(t scenariofile.Topic) bool { return t.Name == p.Topic })])
		for _, topic := range l.represented[i] {
			if p.Lost > 0 {
				visit(topic, harm{"loses records", lossCause(config)})
			}
			if stoppedSeconds(p.Outages) == endless {
				visit(topic, harm{"stops", r.stopCause(p, config)})
			}
		}
	}
}

func lossCause(config scenariofile.TopicConfig) string {
	switch {
	case config.Acks != -1:
		return "the producer does not use acks=all"
	case config.Unsynced:
		return "pawl.flush=os acknowledges before the sync"
	}
	return "an unclean election"
}

// stopCause blames the layout if it can, so that all faults of the same victims have one cause.
func (r Result) stopCause(p measure.PartitionOutcome, config scenariofile.TopicConfig) string {
	s, victims := r.incident.layout.scenario, r.incident.victims.nodes
	remaining := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int) bool { return slices.Contains(s.IDs(victims), id) })
	failedVoters := slices.DeleteFunc(slices.Clone(victims), func(node int) bool { return node >= s.Voters })
	switch {
	case len(remaining) == 0:
		return "a partition has no replica elsewhere"
	case config.Acks == -1 && len(remaining) < min(config.MinISR, config.Replication):
		return "fewer than min.insync.replicas remain"
	case 2*len(failedVoters) >= s.Voters:
		return "no majority of the voters remains"
	}
	return p.Outages[len(p.Outages)-1].Cause
}
