// Package reconcile is the epoch reconciliation of KIP-848: the state machine by which one
// member of a group converges on its target assignment. A member revokes the resources that
// it loses before it advances to the target's epoch, and receives a resource only once its
// previous owner has revoked it.
//
// The package does not know what is assigned. Each type of group supplies its own
// Assignment, and a Target that compares assignments and knows the owners.
package reconcile

// State is a member's progress towards its target assignment.
type State int8

// The values are those of Kafka's consumer group records.
const (
	Stable     State = 0 // the member has its whole target assignment for its epoch
	Unrevoked  State = 1 // the member must revoke resources
	Unreleased State = 2 // the member waits for other members to revoke resources
)

// Assignment is an immutable set of resources, such as partitions. Its zero value is empty.
type Assignment[A any] interface {
	Empty() bool
	Equal(A) bool
}

// Member is the part of a member's state that reconciliation changes.
type Member[A Assignment[A]] struct {
	// Epoch is the epoch of the last target whose revocations the member has completed.
	Epoch int32
	// PreviousEpoch is the value of Epoch before the last change to any field.
	PreviousEpoch int32
	State         State
	// Assigned is what the member may use.
	Assigned A
	// Revoking is what the member has been told to release and may still be using. It is
	// disjoint from Assigned, and empty unless State is Unrevoked.
	Revoking A
}

// Target is a member's target assignment, as of one of the member's requests.
type Target[A Assignment[A]] interface {
	// Epoch returns the epoch of the target assignment.
	Epoch() int32
	// Diff compares m's assignment with the target.
	Diff(m Member[A]) Diff[A]
	// MayOwn reports whether the member may still be using part of a. It is true if the
	// request does not say what the member owns.
	MayOwn(a A) bool
	// ExtendRevocation returns m.Assigned and m.Revoking, after moving from the first to the
	// second what must not wait for the pending revocation to complete.
	ExtendRevocation(m Member[A]) (assigned, revoking A)
}

// Diff is the difference between a member's assignment and its target.
type Diff[A any] struct {
	// Kept and Lost divide the member's assignment into what is in the target and the rest.
	Kept, Lost A
	// Available is Kept and every other resource of the target that no other member owns.
	Available A
	// Blocked means that another member still owns part of the target.
	Blocked bool
}

// Reconciled reports whether m has its whole target assignment of an epoch.
func (m Member[A]) Reconciled(epoch int32) bool { return m.State == Stable && m.Epoch == epoch }

// MissedTarget reports whether m has had nothing since it joined, at an epoch before that of the current target.
func (m Member[A]) MissedTarget(epoch int32) bool {
	return m.Epoch < epoch && m.PreviousEpoch == 0 && m.State == Stable && m.Assigned.Empty()
}

// Equal reports whether all fields of m and o are equal.
func (m Member[A]) Equal(o Member[A]) bool {
	return m.Epoch == o.Epoch && m.PreviousEpoch == o.PreviousEpoch && m.State == o.State &&
		m.Assigned.Equal(o.Assigned) && m.Revoking.Equal(o.Revoking)
}

// Advance returns m after it has moved as close to its target as is safe.
func (m Member[A]) Advance(target Target[A]) Member[A] {
	if m.Reconciled(target.Epoch()) {
		return m
	}
	next := m.step(target)
	if !next.Equal(m) {
		next.PreviousEpoch = m.Epoch
	}
	return next
}

// step makes one transition of the state machine. It leaves PreviousEpoch to the caller.
func (m Member[A]) step(target Target[A]) Member[A] {
	// The member has not confirmed its pending revocation, so it stays at its epoch.
	if m.State == Unrevoked && target.MayOwn(m.Revoking) {
		m.Assigned, m.Revoking = target.ExtendRevocation(m)
		return m
	}
	diff := target.Diff(m)
	// The member may be using resources that the target takes away. It must revoke them before it advances.
	if !diff.Lost.Empty() && target.MayOwn(diff.Lost) {
		m.State = Unrevoked
		m.Assigned, m.Revoking = diff.Kept, diff.Lost
		return m
	}
	// Nothing is left to revoke. Advance to the target's epoch, with the resources that are free.
	var none A
	m.Epoch = target.Epoch()
	m.Assigned, m.Revoking = diff.Available, none
	m.State = Stable
	if diff.Blocked {
		m.State = Unreleased
	}
	return m
}

// AcceptsEpoch reports whether m may claim an epoch in a heartbeat. ownsOnly must report
// whether the heartbeat lists what the member owns, and all of that is in its argument.
//
// The previous epoch is valid if the response with the new one may have been lost, which
// requires that the member owns only what is still assigned to it. Epoch 0 is valid because a
// fenced member rejoins with it, owning nothing (KAFKA-19233).
func (m Member[A]) AcceptsEpoch(claimed int32, ownsOnly func(A) bool) bool {
	if claimed == m.Epoch || claimed == 0 {
		return true
	}
	return claimed < m.Epoch && claimed == m.PreviousEpoch && ownsOnly(m.Assigned)
}
