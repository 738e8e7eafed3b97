package office

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use HandleResponse.
func (o *Office) Answer(seq uint64, resp any) { o.HandleResponse(seq, resp) }

// Deprecated: Use LeaderlessResponse.
func (o *Office) Leaderless(req kmsg.Request, view controller.View, now clock.Instant, wall record.Timestamp) kmsg.Response {
	return o.LeaderlessResponse(req, view, now, wall)
}

// Deprecated: Use IsSoleVoter.
func (o *Office) Lone() bool { return o.IsSoleVoter() }
