package office

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Brokers report two things to the active controller. The highest feature level that each supports decides
// whether the cluster's level may be raised (features.go). Their wall clocks give the cluster time, which the
// controller returns in heartbeat responses. Brokers expire data by the cluster time, so that one wrong clock
// does not delete records early.

const (
	// reportTTL is how long a report stays valid after it has arrived.
	reportTTL = 2 * time.Second
	// singleClockAfter is how long the only voter waits for a second clock before
	// it relies on its own.
	singleClockAfter = 10 * time.Minute
)

// report is what a broker sent with its latest registration or heartbeat.
type report struct {
	received clock.Instant
	maxLevel metadata.FeatureLevel
	wall     record.Timestamp
	hasWall  bool
}

// reports holds what brokers have told this node since it became the active
// controller. None of it is in the metadata log: older nodes could not read it,
// and a stopped node may come back with any release.
type reports struct {
	byNode      map[metadata.NodeID]report
	activeSince clock.Instant
	comparedAt  clock.Instant // when two clocks were last known, or activeSince
}

func newReports(now clock.Instant) reports {
	return reports{byNode: make(map[metadata.NodeID]report), activeSince: now, comparedAt: now}
}

// observe records a registration or heartbeat, given the controller's response.
// It reports whether the request was one of these and was accepted.
func (rs *reports) observe(req kmsg.Request, resp kmsg.Response, now clock.Instant) bool {
	maps.DeleteFunc(rs.byNode, func(_ metadata.NodeID, r report) bool { return now.Sub(r.received) > reportTTL })
	switch req := req.(type) {
	case *kmsg.BrokerRegistrationRequest:
		node, resp := metadata.NodeID(req.BrokerID), resp.(*kmsg.BrokerRegistrationResponse)
		if resp.ErrorCode != 0 {
			delete(rs.byNode, node) // the process that reported has probably been replaced
			return false
		}
		rs.byNode[node] = report{received: now, maxLevel: wire.SupportedLevel(req)}
		return true
	case *kmsg.BrokerHeartbeatRequest:
		if resp.(*kmsg.BrokerHeartbeatResponse).ErrorCode != 0 {
			return false
		}
		r := report{received: now, maxLevel: metadata.LevelBase}
		if level, ok := wire.GetTag(&req.UnknownTags, wire.TagMaxLevel); ok {
			r.maxLevel = metadata.FeatureLevel(level)
		}
		if wall, ok := wire.GetTag(&req.UnknownTags, wire.TagTime); ok {
			r.wall, r.hasWall = record.Timestamp(wall), true
		}
		rs.byNode[metadata.NodeID(req.BrokerID)] = r
		return true
	}
	return false
}

// clusterTime returns the lower median of the reported wall clocks, each advanced by the age of its report.
// It returns false if too few clocks are known. With two, one wrong clock cannot move the result forward;
// with three, it cannot move it backward either.
//
// brokers is the number of registered brokers, and onlyVoter says that this node is the quorum's only voter.
func (rs *reports) clusterTime(brokers int, onlyVoter bool, now clock.Instant) (record.Timestamp, bool) {
	clocks := make([]record.Timestamp, 0, 8)
	for _, r := range rs.byNode { //pawl:unordered sorted below
		if age := now.Sub(r.received); r.hasWall && age <= reportTTL {
			clocks = append(clocks, r.wall+record.Timestamp(age.Milliseconds()))
		}
	}
	if len(clocks) >= 2 {
		rs.comparedAt = now
	}
	needed := 2
	switch {
	case brokers >= 3 && now.Sub(rs.activeSince) < reportTTL:
		needed = 3 // this controller is new, so a third clock may be about to arrive
	case onlyVoter && now.Sub(rs.comparedAt) >= singleClockAfter:
		needed = 1 // only a sole voter can be the active controller while all other nodes are down
	}
	if len(clocks) < needed {
		return 0, false
	}
	slices.Sort(clocks)
	return clocks[(len(clocks)-1)/2], true
}
