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

const (
	// reportTTL is how long a broker's report counts.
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

// clusterTime returns the lower median of the reported wall clocks. One wrong
// clock cannot move it forward if two are known, nor backward if three are.
// brokers is the number of registered brokers.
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
		needed = 3 // a third heartbeat may be on its way
	case onlyVoter && now.Sub(rs.comparedAt) >= singleClockAfter:
		needed = 1 // with more voters, an active controller implies a second live node
	}
	if len(clocks) < needed {
		return 0, false
	}
	slices.Sort(clocks)
	return clocks[(len(clocks)-1)/2], true
}
