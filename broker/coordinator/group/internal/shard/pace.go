package shard

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// AssignmentPace spaces a group's target assignments by its assignment interval, so that members who join together share
// one. It is transient, so a new coordinator's first assignment is immediate.
//
// Source: KIP-1263.
type AssignmentPace struct {
	last     clock.Instant
	assigned bool
}

// Assigned notes that the group has computed a target assignment.
func (p *AssignmentPace) Assigned(at EventTime) { *p = AssignmentPace{last: at.Now, assigned: true} }

// Due returns the earliest time of g's next assignment. setting is the name of its interval.
func (p *AssignmentPace) Due(g *Base, setting string) clock.Instant {
	if !p.assigned {
		return 0
	}
	s := g.Shard
	if millis, ok := s.Image.GroupOverride(g.ID, setting, s.Config.Broker); ok {
		return p.last.Add(time.Duration(millis) * time.Millisecond)
	}
	if s.Config.AssignmentInterval == nil {
		return p.last
	}
	return p.last.Add(s.Config.AssignmentInterval("group." + setting))
}
