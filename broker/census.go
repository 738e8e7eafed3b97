package broker

// This file samples the groups, of which a node may have too many to visit in one step.

import (
	"math"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor"
	"github.com/pawlbroker/pawl/broker/monitor/census"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

const groupDetails = telemetry.WithGroups | telemetry.WithActiveGroups

// newCensus returns the census that detail asks for, or nil.
func (in *inspector) newCensus(detail telemetry.Detail) *census.Census {
	groups, sharePartitions := math.MaxInt, math.MaxInt
	switch config := in.node.Config; {
	case detail&groupDetails == 0:
		return nil
	case detail&telemetry.WithGroups == 0:
		groups, sharePartitions = int(config.Int("pawl.metrics.max.groups")), int(config.Int("pawl.metrics.max.offsets"))
	}
	return in.censusWithin(census.Limits{Groups: groups, EmptyGroups: groups, Offsets: math.MaxInt, SharePartitions: sharePartitions})
}

func (in *inspector) censusWithin(limits census.Limits) *census.Census {
	return census.New(in.groups.Runtime, in.shares.Coordinator.Runtime, limits, in.node.Wall())
}

// SampleInSlices is Sample for a host that must not pause the node. The host calls the result until it reports true, and
// lets the node handle events in between. The groups are then slightly older than the rest of the sample.
func (in *inspector) SampleInSlices(detail telemetry.Detail) func() (s telemetry.Sample, done bool) {
	c := in.newCensus(detail)
	var groups telemetry.Sample
	var read func(metadata.Image, *component.Budget) bool
	return func() (telemetry.Sample, bool) {
		var budget component.Budget
		budget.Reset(in.sliceItems)
		if c != nil && read == nil && c.Count(&budget) {
			read = c.Read(&groups)
		}
		if c != nil && (read == nil || !read(in.node.Image(), &budget)) {
			return telemetry.Sample{}, false
		}
		s := in.Sample(detail &^ groupDetails)
		s.Groups, s.ShareGroups, s.GroupCounts = groups.Groups, groups.ShareGroups, groups.GroupCounts
		return s, true
	}
}

// monitorCensus selects the groups that the monitor checks. Each tick starts a census, and uses the last complete one.
// That is its own, unless the node has more groups than one slice visits.
type monitorCensus struct {
	running, complete *census.Census
	nextSlice         clock.Instant // of running
}

func (m *monitorCensus) nextWake() clock.Instant {
	if m.running == nil {
		return clock.Never
	}
	return m.nextSlice
}

// advanceCensus runs the next slice of the monitor's census if that is due.
func (m *monitoring) advanceCensus(isTick bool) {
	c, at := &m.census, m.node.EventTime()
	if isTick && c.running == nil {
		c.running, c.nextSlice = m.inspector.censusWithin(monitor.GroupLimits(m.node.Image())), at.Now
	}
	if at.Now < c.nextWake() {
		return
	}
	c.nextSlice = at.NextSlice()
	if c.running.Count(at.Budget) {
		c.running, c.complete = nil, c.running
	}
}

// sample implements monitor.Input.Sample.
func (m *monitoring) sample(detail telemetry.Detail) telemetry.Sample {
	s := m.inspector.Sample(detail &^ groupDetails)
	if c := m.census.complete; c != nil && detail&groupDetails != 0 {
		c.Read(&s)(s.Image, nil)
	}
	return s
}
