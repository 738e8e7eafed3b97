package task

import "github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"

// This file applies package reconcile to the tasks of a streams group. Reconciliation moves a member toward its target
// assignment over several heartbeats: the member first revokes the tasks that it loses, and gets each new one once no
// other member is in its way. A member has a task in a role: as the active one that processes it, or as a standby that
// keeps a copy of its state.

// Progress is a member's state of reconciliation.
//
// A task stays with its member when only its role changes, so the member keeps the task's state. During a demotion
// from active to standby, the task is in Revoking as active and in Assigned as a standby. Before a promotion, it stays
// assigned as a standby until no other member has it as active.
type Progress = reconcile.Member[Set]

// Target is a member's target assignment, as of one of its heartbeats.
type Target struct {
	Epoch int32
	Tasks Set
	// Owned is what the heartbeat reports, or nil if the member may own anything that it was given.
	Owned *Owned
	// Taken reports whether this member must wait for another to revoke a task before it may have it in the given role.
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

// Diff compares p's assignment with the target. Lost is what the member must revoke, and Kept what remains. Available
// is all that it may have once it has revoked Lost. Blocked says that part of the target is still taken.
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
