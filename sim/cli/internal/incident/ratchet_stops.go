package incident

// This file compares the topics that stop in a user's layout with the accepted ones. A figure cannot do that, because it
// stays the same when one topic stops instead of another.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// stopsKeyword begins a line that has the victims or an incident, and then the topics that may stop.
const stopsKeyword = "stops"

type acceptedStops struct {
	topics []string // sorted
	reason string
}

func (a acceptedStops) line(key string) string {
	line := strings.Join(append([]string{key}, a.topics...), " ")
	if a.reason != "" {
		line += " # " + a.reason
	}
	return line
}

// stopsKey returns the start of the incident's line. The counted faults of the same victims share one.
func (in Incident) stopsKey() string {
	if in.IsCounted() {
		return stopsKeyword + " " + in.victims.name
	}
	return stopsKeyword + " " + in.Name()
}

// strayKeysFor is for an incident without a line of stops. It returns the keys that may be misspellings of its own: those
// that name nothing in the layout. An incident that the file does not list at all is new, and gets none.
func (r *Ratchet) strayKeysFor(first Result) []string {
	if _, isListed := r.comments[first.Name]; !isListed {
		return nil
	}
	r.findStrays.Do(func() {
		r.mu.Lock()
		strays := maps.Clone(r.stops)
		r.mu.Unlock()
		for _, in := range product([]*Layout{first.incident.layout}) {
			delete(strays, in.stopsKey())
		}
		r.strayKeys = slices.Sorted(maps.Keys(strays))
	})
	return r.strayKeys
}

// confirmStops adds a regression for the topics that newly stop. A simulated stop must recur with the following seeds.
func (r *Ratchet) confirmStops(first Result, run func(seed uint64) Result) Result {
	if first.harms == nil {
		return first
	}
	key := first.incident.stopsKey()
	r.mu.Lock()
	a, ok := r.stops[key]
	r.mu.Unlock()
	if !ok && r.strayKeysFor(first) == nil { // as in the files of release 0.8.0
		first.stopsUncompared = len(first.Stops) > 0
		return first
	}
	added := slices.DeleteFunc(slices.Clone(first.Stops), func(topic string) bool { return has(a.topics, topic) })
	for n := uint64(1); n < confirmingSeeds && len(added) > 0 && !first.incident.IsCounted(); n++ {
		next := run(first.Seed + n)
		if next.Failed() {
			return next
		}
		added = intersect(added, next.Stops)
	}
	if len(added) > 0 {
		regression := fmt.Sprintf("newly stopped, and not on the line %q: %s", key, listTopics(added))
		if !ok {
			regression += fmt.Sprintf("; correct or delete the lines %q, which name nothing in the layout", r.strayKeysFor(first))
		}
		first.Regression = strings.TrimSuffix(regression+"; "+first.Regression, "; ")
	}
	return first
}

// unexaminedStops returns the internal topics that are accepted to stop in an incident, and that its layout lacks.
func (r *Ratchet) unexaminedStops(first Result) (topics []string) {
	if first.harms == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range intersect(scenariofile.InternalTopics(), r.stops[first.incident.stopsKey()].topics) {
		if _, ok := first.incident.layout.scenario.InternalTopic(name); !ok {
			topics = append(topics, name)
		}
	}
	return topics
}

// tightenStops adds the incident's line, or removes the topics that no longer stop from it.
func (r *Ratchet) tightenStops(first Result, run func(seed uint64) Result) Result {
	if first.harms == nil || first.Failed() {
		return first
	}
	key, stopped := first.incident.stopsKey(), first.Stops
	r.mu.Lock()
	a, known := r.stops[key]
	r.mu.Unlock()
	if !known && r.strayKeysFor(first) != nil { // a new line would accept whatever stops today
		return first
	}
	for n := uint64(1); n < sampledSeeds && !first.incident.IsCounted(); n++ {
		if known && slices.Equal(intersect(a.topics, stopped), a.topics) {
			break
		}
		next := run(first.Seed + n)
		if next.Failed() {
			return next
		}
		stopped = sortedSet(slices.Concat(stopped, next.Stops))
	}
	if known {
		stopped = intersect(a.topics, sortedSet(slices.Concat(stopped, r.unexaminedStops(first))))
	}
	r.mu.Lock()
	r.stops[key] = acceptedStops{stopped, a.reason}
	r.mu.Unlock()
	return first
}

func has(sorted []string, topic string) bool {
	_, ok := slices.BinarySearch(sorted, topic)
	return ok
}

func intersect(list, sorted []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(topic string) bool { return !has(sorted, topic) })
}
