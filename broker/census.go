package broker

// This file samples the groups, of which a node may have too many to visit in one step.

import (
	"cmp"
	"math"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/internal/monitoring/census"
	"github.com/pawlbroker/pawl/broker/internal/monitoring/monitor"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/telemetry"
)

const groupDetails = telemetry.WithGroups | telemetry.WithActiveGroups

// newCensus returns the census that detail asks for, or nil.
func (n *Node) newCensus(detail telemetry.Detail) *census.Census {
	groups, sharePartitions := math.MaxInt, math.MaxInt
	switch config := n.cluster.brokerConfig; {
	case detail&groupDetails == 0:
		return nil
	case detail&telemetry.WithGroups == 0:
		groups, sharePartitions = int(config.Int("pawl.metrics.max.groups")), int(config.Int("pawl.metrics.max.offsets"))
	}
	return n.censusWithin(census.Limits{Groups: groups, EmptyGroups: groups, Offsets: math.MaxInt, SharePartitions: sharePartitions})
}

func (n *Node) censusWithin(limits census.Limits) *census.Census {
	return census.New(n.groups.Runtime, n.shares.Coordinator.Runtime, limits, n.env.Clock.Wall())
}

// SampleInSlices is Sample for a host that must not pause the node. The host calls the result until it reports true, and
// lets the node handle events in between. The groups are then slightly older than the rest of the sample.
func (n *Node) SampleInSlices(detail telemetry.Detail) func() (s telemetry.Sample, done bool) {
	c := n.newCensus(detail)
	var groups telemetry.Sample
	var read func(metadata.Image, *component.Budget) bool
	return func() (telemetry.Sample, bool) {
		var budget component.Budget
		budget.Reset(cmp.Or(n.cfg.SliceItems, component.DefaultSliceItems))
		if c != nil && read == nil && c.Count(&budget) {
			read = c.Read(&groups)
		}
		if c != nil && (read == nil || !read(n.Image(), &budget)) {
			return telemetry.Sample{}, false
		}
		s := n.Sample(detail &^ groupDetails)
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
func (n *Node) advanceCensus(isTick bool) {
	m, at := &n.census, n.moment()
	if isTick && m.running == nil {
		m.running, m.nextSlice = n.censusWithin(monitor.GroupLimits(n.Image())), at.Now
	}
	if at.Now < m.nextWake() {
		return
	}
	m.nextSlice = at.NextSlice()
	if m.running.Count(at.Budget) {
		m.running, m.complete = nil, m.running
	}
}

// sampleForMonitor implements monitor.Input.Sample.
func (n *Node) sampleForMonitor(detail telemetry.Detail) telemetry.Sample {
	s := n.Sample(detail &^ groupDetails)
	if c := n.census.complete; c != nil && detail&groupDetails != 0 {
		c.Read(&s)(s.Image, nil)
	}
	return s
}
