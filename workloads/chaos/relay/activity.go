package relay

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Activity is what a client has last done. Its times are those of successful requests, and 0 without any.
type Activity struct {
	Wrote       time.Duration // a Produce, or a commit of new offsets
	Fetched     time.Duration // a fetch that returned records
	Confirmed   time.Duration // a heartbeat, SyncGroup or commit, which confirms its membership of a group
	Joined      time.Duration // the first heartbeat or SyncGroup since it last left its group or was removed
	Assigned    time.Duration // the response in which its group last gave it an assignment
	IsMember    bool          // it has not left its group or failed a heartbeat since Confirmed
	WriteFailed bool          // its last Produce has not succeeded
	hasLeft     bool          // since Joined
}

// Activity returns the client's activity.
func (c *Client) Activity() Activity {
	defer c.relay.lock()()
	return c.activity
}

// noteOutcome records a request whose response has reached the client, or that expects none.
func (a *Activity) noteOutcome(req *Request) {
	succeeded := req.ErrorCode == 0
	switch req.Key {
	case kmsg.Heartbeat, kmsg.SyncGroup, kmsg.LeaveGroup, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.StreamsGroupHeartbeat:
		a.IsMember = succeeded && !req.leaves
		a.hasLeft = a.hasLeft || req.leaves || req.ErrorCode == kerr.UnknownMemberID.Code
		if a.IsMember && (a.Joined == 0 || a.hasLeft) {
			a.Joined, a.hasLeft = req.Time, false
		}
		if a.IsMember {
			a.Confirmed = req.Time
		}
	case kmsg.Produce:
		a.WriteFailed = !succeeded
	}
	commits := req.Advances && req.group != ""
	if succeeded && commits {
		a.Confirmed = req.Time
	}
	if succeeded && (commits || req.Kind == Produce) {
		a.Wrote = max(a.Wrote, req.Time)
	}
	if req.Delivers {
		a.Fetched = req.End
	}
}

// Position is how far the clients have come in a partition.
type Position struct {
	Fetched, Committed int64   // the highest offsets of any client and group
	Reader             *Client // the last one to which a group assigned the partition, or else that fetched from it, or nil
}

// Position returns the position in a partition.
func (r *Relay) Position(p Partition) Position {
	defer r.lock()()
	position := Position{Fetched: r.fetched[p], Reader: cmp.Or(r.assignees[p], r.readers[p])}
	for s, offsets := range r.committed {
		if s.Topic == p.Topic {
			position.Committed = max(position.Committed, offsets[p.Index])
		}
	}
	return position
}
