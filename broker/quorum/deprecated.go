package quorum

import (
	"github.com/pawlbroker/pawl/broker/clock"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use ErrChangeInProgress.
var ErrChanging = ErrChangeInProgress

// Deprecated: Use ErrCorrupt.
var ErrDamaged = ErrCorrupt

// Deprecated: Use ErrNotMember.
var ErrNoMember = ErrNotMember

// Deprecated: Use ErrNotVoter.
var ErrNoVoter = ErrNotVoter

// Deprecated: Use ErrUnsupportedVersion.
var ErrOldFormat = ErrUnsupportedVersion

// Deprecated: Use ErrStillActive.
var ErrThere = ErrStillActive

// Deprecated: Use ErrTooFewVoters.
var ErrTooFew = ErrTooFewVoters

// Deprecated: Use ErrAlreadyVoter.
var ErrVotes = ErrAlreadyVoter

// Deprecated: Use KindOf.
func SortOf(b []byte) int { return KindOf(b) }

// Deprecated: Use AwaitsPromotion.
func (q *Quorum) Awaited(m Member) bool { return q.AwaitsPromotion(m) }

// Deprecated: Use AcceptsProposals.
func (q *Quorum) Deciding() bool { return q.AcceptsProposals() }

// Deprecated: Use RemoveObserver.
func (q *Quorum) Forget(node NodeID, out *Out) (Ticket, error) { return q.RemoveObserver(node, out) }

// Deprecated: Use IsSoleVoter.
func (q *Quorum) Lone() bool { return q.IsSoleVoter() }

// Deprecated: Use SilentVoters.
func (q *Quorum) Missing(now clock.Instant) []Absence { return q.SilentVoters(now) }

// Deprecated: Use SaveRetryPending.
func (q *Quorum) Refused() bool { return q.SaveRetryPending() }
