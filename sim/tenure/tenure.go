// Package tenure checks partition ownership in consumer groups. It uses only
// what the members observe, not the coordinator's state.
//
// A member definitely owns a partition from its assignment until it revokes the
// partition, leaves or restarts, or until the coordinator could have expired
// it: one session or rebalance timeout, on the fastest allowed clock, after the
// last request that confirmed the assignment.
//
// The rules are:
//   - A partition is not assigned while another member definitely owns it.
//   - A partition has one owner per generation or member epoch. A static member
//     counts once across its member ids. When no definite owner remains, the
//     group may be deleted and its generations restart.
//   - A member id's generation never decreases.
//   - A member whose session cannot have expired is not evicted.
//   - Once a static instance's new member id has an assignment, the old id gets
//     none.
//   - Once a partition's next owner has its assignment, new commits by the
//     previous owner are rejected.
//
// Sources: KIP-345 (static members), KIP-848 (revocation before assignment).
package tenure

import (
	"maps"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// Member is a member of a group, as it knows itself.
type Member struct {
	Group    string
	ID       string // what the coordinator knows it as
	Instance string // of a static member, or empty
	Twin     bool   // another process may become the instance at any time
	Mixed    bool   // the group may change its protocol
}

// who is the same for all that are one to the group.
func (m Member) who() string {
	if m.Instance != "" {
		return "instance " + m.Instance
	}
	return m.ID
}

// Told is an answer that says what a member has.
type Told struct {
	Generation int32
	// Asked is when the request was sent that this answers, Heard when the answer came.
	Asked, Heard clock.Instant
	// Lasts is how long the member is in the group at least after it was heard of, by the
	// coordinator's clock.
	Lasts time.Duration
}

// Judge hears of the members of all groups.
type Judge struct {
	// Violate is told what is not as it should be.
	Violate func(check, format string, args ...any)
	// Loose says that clocks are so wrong that nobody is certain of anything.
	Loose func() bool

	parts     map[part]*tenures
	given     map[grant]string     // who has it
	members   map[member]Told      // what each was told last
	processes map[string][]process // by instance

	// Given is how often a partition was given to another member than before, Committed
	// how many commits were accepted, and Refused how many were not.
	Given, Committed, Refused int64
}

type member struct{ group, id string }

type part struct {
	group string
	index int32
}

type grant struct {
	part
	generation int32
}

// tenures are those of one partition.
type tenures struct {
	claims []claim // one of each member id, oldest first
	last   given   // the last time that it was given to another
}

type given struct {
	who, id string
	told    Told // for the first time
}

type claim struct {
	who, id string
	until   clock.Instant
}

// New returns a judge who has heard of nobody.
func New(violate func(check, format string, args ...any), loose func() bool) *Judge {
	return &Judge{Violate: violate, Loose: loose, parts: map[part]*tenures{}, given: map[grant]string{}, members: map[member]Told{}, processes: map[string][]process{}}
}

func (j *Judge) of(m Member, index int32) *tenures {
	p := part{m.Group, index}
	if j.parts[p] == nil {
		j.parts[p] = &tenures{}
	}
	return j.parts[p]
}

// fastest is how much of a time passes by the true clock at least, in tenths, when all of
// it has passed by a coordinator's.
const fastest = 9

// until is when the member may be out of the group.
func (t Told) until() clock.Instant { return t.Asked.Add(t.Lasts * fastest / 10) }

// Holds says that a member was told that it has partitions.
func (j *Judge) Holds(m Member, t Told, partitions []int32) {
	if !j.anybody(m.Group, t.Asked) {
		j.forget(m.Group)
	}
	if was := j.members[member{m.Group, m.ID}]; t.Generation < was.Generation {
		j.Violate("generations are monotonic", "%s: %s went back from generation %d to %d", m.Group, m.ID, was.Generation, t.Generation)
	}
	j.members[member{m.Group, m.ID}] = t
	if m.Twin {
		j.members[member{m.Group, m.ID}] = Told{Generation: t.Generation} // it may be out by now
	}
	if m.Instance != "" {
		j.one(m, t)
	}
	until := t.until()
	for _, index := range partitions {
		ts := j.of(m, index)
		if !m.Mixed {
			g := grant{part{m.Group, index}, t.Generation}
			if other, ok := j.given[g]; ok && other != m.who() {
				j.Violate("a generation has one owner of a partition", "%s: partition %d is assigned to both %s and %s in generation %d", m.Group, index, other, m.who(), t.Generation)
			}
			j.given[g] = m.who()
		}
		if ts.last.who != m.who() {
			j.Given++
		}
		if ts.last.id != m.ID {
			ts.last = given{m.who(), m.ID, t}
		}
		if until <= t.Heard || m.Twin {
			continue // it may be out by now
		}
		for _, c := range ts.claims {
			if c.who != m.who() && c.until > t.Heard && !j.Loose() {
				j.Violate("a partition has one owner", "%s: partition %d is assigned to %s in generation %d, but %s owns it until at least %v", m.Group, index, m.ID, t.Generation, c.id, time.Duration(c.until))
			}
		}
		ts.set(claim{m.who(), m.ID, until})
	}
}

// anybody says whether somebody is certain to be in the group at an instant.
func (j *Judge) anybody(group string, at clock.Instant) bool {
	for m, t := range j.members { //pawl:unordered whether there is one
		if m.group == group && at < t.until() {
			return !j.Loose()
		}
	}
	return false
}

// Leaves says that a member is about to leave, or has been told that it is none.
func (j *Judge) Leaves(m Member) { delete(j.members, member{m.Group, m.ID}) }

// forget does what a coordinator may have done with a group: its generations say nothing
// about those to come.
func (j *Judge) forget(group string) {
	maps.DeleteFunc(j.given, func(g grant, _ string) bool { return g.group == group })
	maps.DeleteFunc(j.members, func(m member, _ Told) bool { return m.group == group })
	for p, ts := range j.parts { //pawl:unordered each by itself
		if p.group == group {
			ts.last.told.Generation = 0
		}
	}
}

// Expelled says that a member heard at an instant that it is none, though it has been one since
// it was told what it has.
func (j *Judge) Expelled(m Member, t Told, heard clock.Instant, what string) {
	if !m.Twin && heard < t.until() && !j.Loose() {
		j.Violate("live members are not evicted", "%s: %s, a member of generation %d until at least %v, received %s", m.Group, m.ID, t.Generation, time.Duration(t.until()), what)
	}
}

func (ts *tenures) set(c claim) {
	for i := range ts.claims {
		if ts.claims[i].id == c.id {
			ts.claims[i] = c
			return
		}
	}
	ts.claims = append(ts.claims, c)
}

// Drops says that a member takes it that it has partitions no longer, before it tells
// anybody.
func (j *Judge) Drops(m Member, partitions []int32) {
	for _, index := range partitions {
		ts := j.of(m, index)
		kept := ts.claims[:0]
		for _, c := range ts.claims {
			if c.id != m.ID {
				kept = append(kept, c)
			}
		}
		ts.claims = kept
	}
}

// process is a member id that an instance has had.
type process struct {
	id           string
	asked, heard clock.Instant // when it was told that it has something for the first time
}

// one sees to it that an instance is one member: who was told something before another id
// was is told nothing afterwards.
func (j *Judge) one(m Member, t Told) {
	all := j.processes[m.who()]
	mine := process{m.ID, t.Asked, t.Heard}
	known := false
	for _, p := range all {
		if p.id == m.ID {
			mine, known = p, true
		}
	}
	for _, p := range all {
		if p.asked > mine.heard && t.Asked > p.heard {
			j.Violate("one member per static instance", "%s: %s received an assignment in generation %d after %s became %s", m.Group, m.ID, t.Generation, p.id, m.who())
		}
	}
	if !known {
		j.processes[m.who()] = append(all, mine)
	}
}

// Replaces says that a static member is about to join anew: whoever was that before may
// be out from here on.
func (j *Judge) Replaces(m Member) {
	for p, ts := range j.parts { //pawl:unordered each by itself
		if p.group != m.Group {
			continue
		}
		kept := ts.claims[:0]
		for _, c := range ts.claims {
			if c.who != m.who() {
				kept = append(kept, c)
			}
		}
		ts.claims = kept
	}
}

// Commits says that a commit of a partition was accepted, which a member sent because it
// was told that it has it.
func (j *Judge) Commits(m Member, t Told, index int32, sent clock.Instant) {
	j.Committed++
	next := j.of(m, index).last
	later := next.told.Asked > t.Heard || !m.Mixed && next.told.Generation > t.Generation
	if next.id != m.ID && later && next.told.Heard < sent {
		j.Violate("former owners cannot commit", "%s: partition %d: a commit by %s in generation %d was accepted after the partition was assigned to %s in generation %d", m.Group, index, m.ID, t.Generation, next.id, next.told.Generation)
	}
}
