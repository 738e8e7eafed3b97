package observer

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
)

// memberTimeoutsChecker checks that the record of a classic group has the timeouts that its members have requested. A
// member would notice a wrong one only if it were late by just that much, and no other member had a longer one.
type memberTimeoutsChecker struct {
	base
	joins     map[pendingJoin]memberTimeouts
	requested map[string][]memberTimeouts // by member id
	stored    map[string]memberTimeouts   // by member id, in the latest record
}

type memberTimeouts struct{ sessionMillis, rebalanceMillis int32 }

// pendingJoin identifies a JoinGroup request without a response.
type pendingJoin struct {
	machine int
	caller  broker.Caller
}

// classicGroupKey begins the key of a classic group's record in __consumer_offsets.
var classicGroupKey = []byte{0, 2}

func newMemberTimeoutsChecker(b base) memberTimeoutsChecker {
	c := memberTimeoutsChecker{b, map[pendingJoin]memberTimeouts{}, map[string][]memberTimeouts{}, map[string]memberTimeouts{}}
	b.Taps = append(b.Taps, c)
	return c
}

func (c memberTimeoutsChecker) Stepping(m *cluster.Machine, ev broker.Event) {
	switch ev := ev.(type) {
	case broker.Request:
		if join, ok := ev.Body.(*kmsg.JoinGroupRequest); ok {
			timeouts := memberTimeouts{join.SessionTimeoutMillis, join.RebalanceTimeoutMillis}
			if join.Version == 0 {
				timeouts.rebalanceMillis = timeouts.sessionMillis
			}
			c.joins[pendingJoin{m.Index, ev.Caller}] = timeouts
			c.noteRequested(join.MemberID, timeouts)
		}
	case broker.JobDone:
		if j, ok := ev.Job.(job.Append); ok && !j.Fetched {
			c.noteStored(m, j)
		}
	}
}

// Replied learns the id of a member that has joined without one. Its record may precede the response.
func (c memberTimeoutsChecker) Replied(m *cluster.Machine, caller broker.Caller, resp wire.Response) {
	if joined, ok := resp.Body.(*kmsg.JoinGroupResponse); ok {
		c.noteRequested(joined.MemberID, c.joins[pendingJoin{m.Index, caller}])
		delete(c.joins, pendingJoin{m.Index, caller})
		c.compare(joined.MemberID)
	}
}

func (c memberTimeoutsChecker) noteRequested(memberID string, timeouts memberTimeouts) {
	if memberID != "" && !slices.Contains(c.requested[memberID], timeouts) {
		c.requested[strings.Clone(memberID)] = append(c.requested[memberID], timeouts) // the request's bytes are reused
	}
}

func (c memberTimeoutsChecker) noteStored(m *cluster.Machine, j job.Append) {
	if topic, ok := m.Node.Image().TopicByID(j.Log.Topic); !ok || topic.Name != metadata.ConsumerOffsets {
		return
	}
	for _, b := range j.Batches {
		for r := range codec.Records(b, math.MaxInt32) { // package replication reports malformed records
			var group kmsg.GroupMetadataValue
			if !bytes.HasPrefix(r.Key, classicGroupKey) || group.ReadFrom(r.Value) != nil { // a tombstone has no value
				continue
			}
			for _, member := range group.Members {
				c.stored[member.MemberID] = memberTimeouts{member.SessionTimeoutMillis, member.RebalanceTimeoutMillis}
				c.compare(member.MemberID)
			}
		}
	}
}

func (c memberTimeoutsChecker) compare(memberID string) {
	stored, isStored := c.stored[memberID]
	if requested := c.requested[memberID]; isStored && len(requested) > 0 && !slices.Contains(requested, stored) {
		c.Check.Violate("a group stores its members' timeouts", "%s is stored with %+v, and has requested %+v", memberID, stored, requested)
	}
}
