package task

import "github.com/pawlbroker/pawl/broker/group/internal/reconcile"

// Progress is a member's state of reconciliation.
//
// A member changes a task's role in place, and so keeps its state. A task that it demotes is in Revoking as
// active and in Assigned as a standby. A standby that it is to promote stays assigned until the active
// task is free.
type Progress = reconcile.Member[Set]

// Target is a member's target assignment, as of one of its heartbeats.
type Target struct {
	Epoch int32
	Tasks Set
	// Owned is what the heartbeat reports, or nil if the member may own anything that it was given.
	Owned *Owned
	// Taken reports whether another member has yet to revoke a task before this one may have it in a role.
	Taken func(ID, Role) bool
}

// Advance returns p after it has moved as close to the target as is safe.
func (t Target) Advance(p Progress) Progress { return p.Advance(&step{t, p.Assigned}) }

// step implements reconcile.Target for one call of Advance.
type step struct {
	target   Target
	assigned Set // before the call
}

func (s *step) Epoch() int32 { return s.target.Epoch }

// ExtendRevocation changes nothing: further revocations wait for the pending one.
func (s *step) ExtendRevocation(p Progress) (assigned, revoking Set) { return p.Assigned, p.Revoking }

func (s *step) Diff(p Progress) (d reconcile.Diff[Set]) {
	// Divide the assigned tasks into lost and kept.
	for _, have := range p.Assigned {
		want, ok := s.target.Tasks.Find(have.ID)
		switch {
		case !ok:
			d.Lost = append(d.Lost, have)
		case have.Role == Active && want.Role == Standby: // a demotion
			d.Lost = append(d.Lost, have)
			d.Kept = append(d.Kept, want)
		default:
			d.Kept = append(d.Kept, have)
		}
	}
	// Find the tasks of the target that the member can have now.
	for _, want := range s.target.Tasks {
		have, ok := d.Kept.Find(want.ID)
		switch {
		case ok && have.Role == want.Role:
			d.Available = append(d.Available, have)
		case !s.target.Taken(want.ID, want.Role):
			if want.Role == Active {
				want.Epoch = s.target.Epoch
			}
			d.Available = append(d.Available, want)
		default:
			d.Blocked = true
			if ok { // the member keeps its standby until it can promote it
				d.Available = append(d.Available, have)
			}
		}
	}
	return d
}

// MayOwn reports whether the member may still hold a task that it has to give up. A lost active task that
// the member reports as a standby counts as still held, because the member may have missed its promotion. The exception
// is a demotion, after which the member is meant to have that standby.
func (s *step) MayOwn(lost Set) bool {
	if s.target.Owned == nil {
		return true
	}
	for id, role := range s.target.Owned.All {
		t, ok := lost.Find(id)
		if !ok {
			continue
		}
		demoted := t.Role == Active && role == Standby && (s.assigned.Has(id, Standby) || s.target.Tasks.Has(id, Standby))
		if !demoted {
			return true
		}
	}
	return false
}
