package incident

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/scenariofile"
)

// Finding is a lasting harm that the failure of one node or one zone does. The JSON names are a stable interface.
type Finding struct {
	Topics []string `json:"topics"`
	// Dependents says what stops along with an internal topic.
	Dependents string `json:"dependents,omitempty"`
	harm
	// Victims lists the nodes and zones that each do this harm, and Example is one of those incidents.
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

// findingSet has the findings of each topic.
type findingSet map[string][]Finding

func (set findingSet) add(in Incident, harms topicsByHarm) {
	for h, topics := range harms {
		for _, topic := range topics {
			i := slices.IndexFunc(set[topic], func(f Finding) bool { return f.harm == h })
			if i < 0 {
				i, set[topic] = len(set[topic]), append(set[topic], Finding{Dependents: dependents[topic], harm: h, Example: in.Name()})
			}
			if f := &set[topic][i]; !slices.Contains(f.Victims, in.victims.name) {
				f.Victims = append(f.Victims, in.victims.name)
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
