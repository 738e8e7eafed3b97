package incident

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// Finding is a lasting harm that the failure of one node, one zone or some links does. The JSON names are a stable interface.
type Finding struct {
	Topics []string `json:"topics"`
	// Dependents says what stops along with an internal topic.
	Dependents string `json:"dependents,omitempty"`
	harm
	// Victims lists the nodes, zones or links that each do this harm, and Example is one of those incidents.
	Victims []string `json:"victims"`
	Example string   `json:"example"`
}

type harm struct {
	Effect string `json:"effect"`
	Cause  string `json:"cause"`
}

var dependents = map[string]string{
	metadata.ConsumerOffsets:  "groups, and transactions that commit offsets",
	metadata.TransactionState: "transactions",
	metadata.ShareGroupState:  "share groups",
	metadata.Schemas:          "the schema registry",
	"_schemas":                "Confluent's schema registry",
	metadataLog:               "elections, new topics and new producer ids",
}

// topicsByHarm may list a topic several times.
type topicsByHarm map[harm][]string

func (m topicsByHarm) add(h harm, topics ...string) { m[h] = append(m[h], topics...) }

// stopped returns the sorted topics that stop for any client.
func (m topicsByHarm) stopped() (topics []string) {
	for h, names := range m {
		if h.Effect != losesRecords {
			topics = append(topics, names...)
		}
	}
	return slices.Clone(sortedSet(topics)) // without the capacity of the duplicates
}

// examinesLinks reports whether some links of a user's layout fail for good, under the layout's own load.
func (in Incident) examinesLinks() bool {
	return in.layout.isUsers() && in.fault.OnLinks() && in.length == lasting && in.variant == together
}

// pairIDs returns the ids of the victims if they are a pair in a user's layout, and otherwise nil.
func (in Incident) pairIDs() []int {
	if !in.layout.isUsers() || in.victims.scope != twoNodes {
		return nil
	}
	return in.layout.scenario.IDs(in.victims.nodes)
}

func describePair(ids []int) string { return fmt.Sprintf("node-%d and node-%d", ids[0], ids[1]) }

// describeVictims names what fails in an incident of a user's layout.
func (in Incident) describeVictims() string {
	switch {
	case !in.fault.OnLinks():
		return in.victims.name
	case in.victims.scope == oneNode:
		return "the links of " + in.victims.name
	case in.victims.scope == twoNodes:
		return "the link between " + describePair(in.pairIDs())
	case len(in.victims.nodes) < len(in.layout.scenario.Nodes):
		return "the links between the brokers"
	}
	return "all links"
}

// findingSet has the findings of each topic.
type findingSet map[string][]Finding

func (set findingSet) add(in Incident, harms topicsByHarm) {
	victim := in.describeVictims()
	for h, topics := range harms {
		for _, topic := range topics {
			i := slices.IndexFunc(set[topic], func(f Finding) bool { return f.harm == h })
			if i < 0 {
				i, set[topic] = len(set[topic]), append(set[topic], Finding{Dependents: dependents[topic], harm: h, Example: in.Name()})
			}
			if f := &set[topic][i]; !slices.Contains(f.Victims, victim) {
				f.Victims = append(f.Victims, victim)
			}
		}
	}
}

// merge returns the findings, losses first. Topics with the same harm and victims share one.
func (set findingSet) merge() (all []Finding) {
	indexes := map[string]int{}
	for _, topic := range slices.Sorted(maps.Keys(set)) {
		for _, f := range set[topic] {
			key := fmt.Sprint(f)
			if _, ok := indexes[key]; !ok {
				indexes[key], all = len(all), append(all, f)
			}
			merged := &all[indexes[key]]
			merged.Topics = append(merged.Topics, topic)
		}
	}
	slices.SortFunc(all, compareFindings)
	return all
}

func compareFindings(a, b Finding) int {
	return cmp.Or(cmp.Compare(a.Effect, b.Effect), cmp.Compare(a.Topics[0], b.Topics[0]), cmp.Compare(a.Cause, b.Cause))
}

// examine attributes what each simulated partition of a user's layout has suffered to the placements that it stands for.
func (r *Result) examine() {
	in := r.incident
	classes, f := in.classify(), in.failure()
	r.harms, r.Figures[stuck] = topicsByHarm{}, 0
	for _, p := range r.Outcome.Partitions {
		seconds := stoppedSeconds(p.Outages)
		if seconds != endless && (r.Resumed == nil || seconds > *r.Resumed) {
			r.Resumed = &seconds
		}
		for _, member := range in.layout.represented(classes, p) {
			if p.Lost > 0 {
				r.harms.add(harm{losesRecords, lossCause(member.config)}, member.names...)
			}
			if seconds != endless {
				continue
			}
			r.Figures[stuck]++
			if isKnown := in.IsCounted() && f.harmTo(member).Effect == stops; !isKnown {
				r.harms.add(harm{stops, p.Outages[len(p.Outages)-1].Cause}, member.names...)
			}
		}
	}
	if !in.IsCounted() {
		r.Stops = r.harms.stopped()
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
