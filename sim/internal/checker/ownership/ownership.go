// Package ownership is the simulator's checker of partition ownership in consumer groups. It
// uses only what the members observe, not the coordinator's state.
//
// A member definitely owns a partition from its assignment until it revokes the partition,
// leaves or restarts, or until the coordinator could have expired it: one session or
// rebalance timeout, on the fastest allowed clock, after the last request that confirmed
// the assignment.
//
// The rules are:
//   - A partition is not assigned while another member definitely owns it.
//   - A partition has one owner per generation or member epoch. A static member counts once
//     across its member ids. When no definite owner remains, the group may be deleted and
//     its generations restart.
//   - A member id's generation never decreases.
//   - A member whose session cannot have expired is not evicted.
//   - Once a static instance's new member id has an assignment, the old id gets none.
//   - Once a partition's next owner has its assignment, new commits by the previous owner
//     are rejected.
//
// Sources: KIP-345 (static members), KIP-848 (revocation before assignment).
package ownership

import (
	"maps"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// Member is the identity of a group member, as the client knows it.
type Member struct {
	Group    string
	ID       string // member id, assigned by the coordinator
	Instance string // group.instance.id of a static member, or empty
	Twin     bool   // another process has the same instance id and may fence this one at any time
	Mixed    bool   // the group may switch between the classic and the consumer protocol
}

// ownerName identifies a member as an owner of partitions. All member ids of a static
// instance have the same name.
func (m Member) ownerName() string {
	if m.Instance != "" {
		return "instance " + m.Instance
	}
	return m.ID
}

// Told describes a coordinator response that gives or confirms a member's assignment.
type Told struct {
	// Generation is the generation or member epoch in the response.
	Generation int32
	// Asked is when the request was sent, and Heard when the response arrived.
	Asked, Heard clock.Instant
	// Lasts is the minimum time, on the coordinator's clock, for which the member stays in
	// the group after the coordinator receives the request.
	Lasts time.Duration
}

// Judge is the ownership checker. The members of all groups report their events to it.
type Judge struct {
	// Violate is called for each broken rule.
	Violate func(check, format string, args ...any)
	// Loose reports whether clock faults make timeouts unpredictable. While it does, no
	// member counts as a definite owner.
	Loose func() bool

	partitions   map[partitionKey]*ownership
	owners       map[generationKey]string // owner name of each partition in each generation
	members      map[memberKey]Told       // latest response of each current member
	incarnations map[string][]incarnation // member ids of each static instance, by owner name

	// Given counts changes of a partition's owner. Committed counts accepted commits, and
	// Refused, which the members increment, rejected ones.
	Given, Committed, Refused int64
}

type memberKey struct{ group, id string }

type partitionKey struct {
	group string
	index int32
}

type generationKey struct {
	partitionKey
	generation int32
}

// ownership is the state of one partition.
type ownership struct {
	claims []claim    // at most one per member id, oldest first
	last   assignment // the latest assignment that changed the member id
}

// assignment records that a member id received a partition.
type assignment struct {
	owner, id string
	response  Told // the first one that assigned it
}

// claim records that a member id definitely owns a partition until a given time.
type claim struct {
	owner, id string
	until     clock.Instant
}

// New returns a checker that knows no members. The arguments set Violate and Loose.
func New(violate func(check, format string, args ...any), loose func() bool) *Judge {
	return &Judge{Violate: violate, Loose: loose, partitions: map[partitionKey]*ownership{}, owners: map[generationKey]string{}, members: map[memberKey]Told{}, incarnations: map[string][]incarnation{}}
}

func (j *Judge) ownershipOf(m Member, index int32) *ownership {
	p := partitionKey{m.Group, index}
	if j.partitions[p] == nil {
		j.partitions[p] = &ownership{}
	}
	return j.partitions[p]
}

// minElapsedTenths bounds clock drift: while a timeout runs out on a coordinator's clock,
// at least this many tenths of it pass in true time.
const minElapsedTenths = 9

// earliestExpiry returns the first instant at which the coordinator may expire the member.
func (t Told) earliestExpiry() clock.Instant { return t.Asked.Add(t.Lasts * minElapsedTenths / 10) }

// Holds records that a member received an assignment of partitions in the response t, and checks it
// against the other members' assignments. The member then has a claim to each partition until the
// coordinator could have expired it.
func (j *Judge) Holds(m Member, t Told, partitions []int32) {
	if !j.hasDefiniteMember(m.Group, t.Asked) {
		j.resetGroup(m.Group)
	}
	if previous := j.members[memberKey{m.Group, m.ID}]; t.Generation < previous.Generation {
		j.Violate("generations are monotonic", "%s: %s went back from generation %d to %d", m.Group, m.ID, previous.Generation, t.Generation)
	}
	j.members[memberKey{m.Group, m.ID}] = t
	// Without times, the entry keeps the generation but does not count as a definite member.
	if m.Twin {
		j.members[memberKey{m.Group, m.ID}] = Told{Generation: t.Generation} // it may already be fenced
	}
	if m.Instance != "" {
		j.checkStaticInstance(m, t)
	}
	until := t.earliestExpiry()
	for _, index := range partitions {
		state := j.ownershipOf(m, index)
		// A group that switches protocols has both generations and member epochs, so the numbers are not
		// compared.
		if !m.Mixed {
			g := generationKey{partitionKey{m.Group, index}, t.Generation}
			if other, ok := j.owners[g]; ok && other != m.ownerName() {
				j.Violate("a generation has one owner of a partition", "%s: partition %d is assigned to both %s and %s in generation %d", m.Group, index, other, m.ownerName(), t.Generation)
			}
			j.owners[g] = m.ownerName()
		}
		if state.last.owner != m.ownerName() {
			j.Given++
		}
		if state.last.id != m.ID {
			state.last = assignment{m.ownerName(), m.ID, t}
		}
		if until <= t.Heard || m.Twin {
			continue // it may already be expired or fenced
		}
		for _, c := range state.claims {
			if c.owner != m.ownerName() && c.until > t.Heard && !j.Loose() {
				j.Violate("a partition has one owner", "%s: partition %d is assigned to %s in generation %d, but %s owns it until at least %v", m.Group, index, m.ID, t.Generation, c.id, time.Duration(c.until))
			}
		}
		state.setClaim(claim{m.ownerName(), m.ID, until})
	}
}

// hasDefiniteMember reports whether some member is certainly in the group at an instant.
func (j *Judge) hasDefiniteMember(group string, at clock.Instant) bool {
	for m, t := range j.members { //pawl:unordered tests for existence
		if m.group == group && at < t.earliestExpiry() {
			return !j.Loose()
		}
	}
	return false
}

// Leaves records that a member is about to leave, or has learned that it is no longer in
// the group.
func (j *Judge) Leaves(m Member) { delete(j.members, memberKey{m.Group, m.ID}) }

// resetGroup forgets the generations of a group. The coordinator may have deleted the empty
// group, in which case they restart.
func (j *Judge) resetGroup(group string) {
	maps.DeleteFunc(j.owners, func(g generationKey, _ string) bool { return g.group == group })
	maps.DeleteFunc(j.members, func(m memberKey, _ Told) bool { return m.group == group })
	for p, state := range j.partitions { //pawl:unordered entries are independent
		if p.group == group {
			state.last.response.Generation = 0
		}
	}
}

// Expelled records that a member received an error that says it is not in the group. That
// is a violation if its session, last confirmed by t, cannot have expired. what names the
// error.
func (j *Judge) Expelled(m Member, t Told, received clock.Instant, what string) {
	if !m.Twin && received < t.earliestExpiry() && !j.Loose() {
		j.Violate("live members are not evicted", "%s: %s, a member of generation %d until at least %v, received %s", m.Group, m.ID, t.Generation, time.Duration(t.earliestExpiry()), what)
	}
}

func (o *ownership) setClaim(c claim) {
	for i := range o.claims {
		if o.claims[i].id == c.id {
			o.claims[i] = c
			return
		}
	}
	o.claims = append(o.claims, c)
}

// Drops records that a member gives up partitions. The member must call it before it tells
// the coordinator.
func (j *Judge) Drops(m Member, partitions []int32) {
	for _, index := range partitions {
		state := j.ownershipOf(m, index)
		kept := state.claims[:0]
		for _, c := range state.claims {
			if c.id != m.ID {
				kept = append(kept, c)
			}
		}
		state.claims = kept
	}
}

// incarnation is one member id of a static instance.
type incarnation struct {
	id             string
	sent, received clock.Instant // of the request and response that first gave it an assignment
}

// checkStaticInstance checks that a fenced member id gets no assignment. An id is fenced
// once another id of its instance has requested and received a first assignment after its
// own.
func (j *Judge) checkStaticInstance(m Member, t Told) {
	all := j.incarnations[m.ownerName()]
	current := incarnation{m.ID, t.Asked, t.Heard}
	known := false
	for _, p := range all {
		if p.id == m.ID {
			current, known = p, true
		}
	}
	for _, p := range all {
		// p has fenced this id if p sent its first request after this id was first assigned. The
		// violation is certain if this request was sent after p got its response.
		if p.sent > current.received && t.Asked > p.received {
			j.Violate("one member per static instance", "%s: %s received an assignment in generation %d after %s became %s", m.Group, m.ID, t.Generation, p.id, m.ownerName())
		}
	}
	if !known {
		j.incarnations[m.ownerName()] = append(all, current)
	}
}

// Replaces records that a static member is about to rejoin without a member id. Earlier ids
// of the instance may be fenced from now on, so their claims end.
func (j *Judge) Replaces(m Member) {
	for p, state := range j.partitions { //pawl:unordered each by itself
		if p.group != m.Group {
			continue
		}
		kept := state.claims[:0]
		for _, c := range state.claims {
			if c.owner != m.ownerName() {
				kept = append(kept, c)
			}
		}
		state.claims = kept
	}
}

// Commits records that the coordinator accepted a member's commit for a partition that t
// had assigned to it. That is a violation if a later owner had received the partition
// before the commit was sent.
func (j *Judge) Commits(m Member, t Told, index int32, sent clock.Instant) {
	j.Committed++
	next := j.ownershipOf(m, index).last
	// The latest assignment is certainly later than t if it was requested after t arrived, or if it has a
	// higher generation in a group whose generations are comparable.
	later := next.response.Asked > t.Heard || !m.Mixed && next.response.Generation > t.Generation
	if next.id != m.ID && later && next.response.Heard < sent {
		j.Violate("former owners cannot commit", "%s: partition %d: a commit by %s in generation %d was accepted after the partition was assigned to %s in generation %d", m.Group, index, m.ID, t.Generation, next.id, next.response.Generation)
	}
}
