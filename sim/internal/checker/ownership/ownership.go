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
	Group     string
	ID        string // member id, assigned by the coordinator
	Instance  string // group.instance.id of a static member, or empty
	Duplicate bool   // another process has the same instance id and may fence this one at any time
	Mixed     bool   // the group may switch between the classic and the consumer protocol
}

// ownerName identifies a member as an owner of partitions. All member ids of a static
// instance have the same name.
func (m Member) ownerName() string {
	if m.Instance != "" {
		return "instance " + m.Instance
	}
	return m.ID
}

// Confirmation describes a coordinator response that gives or confirms a member's assignment.
type Confirmation struct {
	// Generation is the generation or member epoch in the response.
	Generation int32
	// Asked is when the request was sent.
	Asked clock.Instant
	// Heard is when the response arrived.
	Heard clock.Instant
	// Lasts is the minimum time, on the coordinator's clock, for which the member stays in
	// the group after the coordinator receives the request.
	Lasts time.Duration
}

// Checker is the ownership checker. The members of all groups report their events to it.
type Checker struct {
	// Violate is called for each broken rule.
	Violate func(check, format string, args ...any)
	// Loose reports whether clock faults make timeouts unpredictable. While it does, no
	// member counts as a definite owner.
	Loose func() bool

	partitions        map[partitionKey]*partitionState
	owners            map[generationKey]string      // owner name of each partition in each generation
	members           map[memberKey]Confirmation    // latest response of each current member
	instanceMemberIDs map[string][]instanceMemberID // member ids of each static instance, by owner name

	// Given counts the changes of a partition's owner.
	Given int64
	// Committed counts the accepted commits.
	Committed int64
	// Refused counts the rejected commits. The members increment it.
	Refused int64
}

type memberKey struct{ group, id string }

// partitionKey identifies a partition within a group. The checker knows no topics: callers name each partition by a
// number.
type partitionKey struct {
	group string
	index int32
}

type generationKey struct {
	partitionKey
	generation int32
}

// partitionState is the state of one partition.
type partitionState struct {
	claims []claim    // at most one per member id, oldest first
	last   assignment // the latest assignment that changed the member id
}

// assignment records that a member id received a partition.
type assignment struct {
	owner, id string
	response  Confirmation // the first one that assigned it
}

// claim records that a member id definitely owns a partition until a given time.
type claim struct {
	owner, id string
	until     clock.Instant
}

// New returns a checker that knows no members. The arguments set Violate and Loose.
func New(violate func(check, format string, args ...any), clocksUnreliable func() bool) *Checker {
	return &Checker{
		Violate:           violate,
		Loose:             clocksUnreliable,
		partitions:        map[partitionKey]*partitionState{},
		owners:            map[generationKey]string{},
		members:           map[memberKey]Confirmation{},
		instanceMemberIDs: map[string][]instanceMemberID{},
	}
}

func (c *Checker) ownershipOf(m Member, index int32) *partitionState {
	p := partitionKey{m.Group, index}
	if c.partitions[p] == nil {
		c.partitions[p] = &partitionState{}
	}
	return c.partitions[p]
}

// minElapsedTenths bounds clock drift: while a timeout runs out on a coordinator's clock,
// at least this many tenths of it pass in true time.
const minElapsedTenths = 9

// earliestExpiry returns the first instant at which the coordinator may expire the member.
func (c Confirmation) earliestExpiry() clock.Instant {
	return c.Asked.Add(c.Lasts * minElapsedTenths / 10)
}

// Assigned records that a member received an assignment of partitions in a response, and checks it
// against the other members' assignments. The member then has a claim to each partition until the
// coordinator could have expired it.
func (c *Checker) Assigned(m Member, resp Confirmation, partitions []int32) {
	if !c.hasDefiniteMember(m.Group, resp.Asked) {
		c.resetGroup(m.Group)
	}
	if previous := c.members[memberKey{m.Group, m.ID}]; resp.Generation < previous.Generation {
		c.Violate("generations are monotonic", "%s: %s went back from generation %d to %d", m.Group, m.ID, previous.Generation, resp.Generation)
	}
	c.members[memberKey{m.Group, m.ID}] = resp
	// A member that shares its instance id may already be fenced. Its entry keeps the generation but has no times,
	// so that hasDefiniteMember ignores it.
	if m.Duplicate {
		c.members[memberKey{m.Group, m.ID}] = Confirmation{Generation: resp.Generation}
	}
	if m.Instance != "" {
		c.checkStaticInstance(m, resp)
	}

	until := resp.earliestExpiry()
	for _, index := range partitions {
		state := c.ownershipOf(m, index)
		// A group that switches protocols has both generations and member epochs, so the numbers are not
		// compared.
		if !m.Mixed {
			key := generationKey{partitionKey{m.Group, index}, resp.Generation}
			if other, ok := c.owners[key]; ok && other != m.ownerName() {
				c.Violate("a generation has one owner of a partition", "%s: partition %d is assigned to both %s and %s in generation %d",
					m.Group, index, other, m.ownerName(), resp.Generation)
			}
			c.owners[key] = m.ownerName()
		}
		if state.last.owner != m.ownerName() {
			c.Given++
		}
		if state.last.id != m.ID {
			state.last = assignment{m.ownerName(), m.ID, resp}
		}
		if until <= resp.Heard || m.Duplicate {
			continue // it may already be expired or fenced
		}
		for _, existing := range state.claims {
			if existing.owner != m.ownerName() && existing.until > resp.Heard && !c.Loose() {
				c.Violate("a partition has one owner",
					"%s: partition %d is assigned to %s in generation %d, but %s owns it until at least %v",
					m.Group, index, m.ID, resp.Generation, existing.id, time.Duration(existing.until))
			}
		}
		state.setClaim(claim{m.ownerName(), m.ID, until})
	}
}

// hasDefiniteMember reports whether some member is certainly in the group at an instant.
func (c *Checker) hasDefiniteMember(group string, at clock.Instant) bool {
	for m, resp := range c.members { //pawl:unordered tests for existence
		if m.group == group && at < resp.earliestExpiry() {
			return !c.Loose()
		}
	}
	return false
}

// Leaving records that a member is about to leave, or has learned that it is no longer in
// the group.
func (c *Checker) Leaving(m Member) { delete(c.members, memberKey{m.Group, m.ID}) }

// resetGroup forgets the generations of a group. The coordinator may have deleted the empty
// group, in which case they restart.
func (c *Checker) resetGroup(group string) {
	maps.DeleteFunc(c.owners, func(g generationKey, _ string) bool { return g.group == group })
	maps.DeleteFunc(c.members, func(m memberKey, _ Confirmation) bool { return m.group == group })
	for p, state := range c.partitions { //pawl:unordered entries are independent
		if p.group == group {
			state.last.response.Generation = 0
		}
	}
}

// Evicted records that a member received an error that says it is not in the group. That
// is a violation if its session, last confirmed by resp, cannot have expired.
func (c *Checker) Evicted(m Member, resp Confirmation, received clock.Instant, errorName string) {
	if !m.Duplicate && !resp.MayHaveExpired(received) && !c.Loose() {
		c.Violate("live members are not evicted", "%s: %s, a member of generation %d until at least %v, received %s",
			m.Group, m.ID, resp.Generation, time.Duration(resp.earliestExpiry()), errorName)
	}
}

// MayHaveExpired reports whether the session that a response has confirmed can have expired by the given time.
func (c Confirmation) MayHaveExpired(at clock.Instant) bool { return at >= c.earliestExpiry() }

func (o *partitionState) setClaim(c claim) {
	for i := range o.claims {
		if o.claims[i].id == c.id {
			o.claims[i] = c
			return
		}
	}
	o.claims = append(o.claims, c)
}

// Revoking records that a member gives up partitions. The member must call it before it tells
// the coordinator.
func (c *Checker) Revoking(m Member, partitions []int32) {
	for _, index := range partitions {
		state := c.ownershipOf(m, index)
		kept := state.claims[:0]
		for _, existing := range state.claims {
			if existing.id != m.ID {
				kept = append(kept, existing)
			}
		}
		state.claims = kept
	}
}

// instanceMemberID is one member id of a static instance.
type instanceMemberID struct {
	id             string
	sent, received clock.Instant // of the request and response that first gave it an assignment
}

// checkStaticInstance checks that a fenced member id gets no assignment. An id is fenced
// once another id of its instance has requested and received a first assignment after its
// own.
func (c *Checker) checkStaticInstance(m Member, resp Confirmation) {
	ids := c.instanceMemberIDs[m.ownerName()]
	current := instanceMemberID{m.ID, resp.Asked, resp.Heard}
	known := false
	for _, other := range ids {
		if other.id == m.ID {
			current = other
			known = true
		}
	}
	for _, other := range ids {
		// The other id has fenced this one if it sent its first request after this one was first assigned.
		// The violation is certain if this request was sent after the other id got its response.
		if other.sent > current.received && resp.Asked > other.received {
			c.Violate("one member per static instance", "%s: %s received an assignment in generation %d after %s became %s",
				m.Group, m.ID, resp.Generation, other.id, m.ownerName())
		}
	}
	if !known {
		c.instanceMemberIDs[m.ownerName()] = append(ids, current)
	}
}

// RejoiningStatic records that a static member is about to rejoin without a member id. Earlier ids
// of the instance may be fenced from now on, so their claims end.
func (c *Checker) RejoiningStatic(m Member) {
	for p, state := range c.partitions { //pawl:unordered each by itself
		if p.group != m.Group {
			continue
		}
		kept := state.claims[:0]
		for _, existing := range state.claims {
			if existing.owner != m.ownerName() {
				kept = append(kept, existing)
			}
		}
		state.claims = kept
	}
}

// CommitAccepted records that the coordinator accepted a member's commit for a partition that resp
// had assigned to it. That is a violation if a later owner had received the partition
// before the commit was sent.
func (c *Checker) CommitAccepted(m Member, resp Confirmation, index int32, sentAt clock.Instant) {
	c.Committed++
	next := c.ownershipOf(m, index).last
	// The latest assignment is certainly later than resp if it was requested after resp arrived, or if it
	// has a higher generation in a group whose generations are comparable.
	isLater := next.response.Asked > resp.Heard || !m.Mixed && next.response.Generation > resp.Generation
	if next.id != m.ID && isLater && next.response.Heard < sentAt {
		c.Violate("former owners cannot commit",
			"%s: partition %d: a commit by %s in generation %d was accepted after the partition was assigned to %s in generation %d",
			m.Group, index, m.ID, resp.Generation, next.id, next.response.Generation)
	}
}
