package share

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/wire"
)

// adminTimeout bounds the wait for a response. It is longer than stateCallTimeout, whose error says more.
const adminTimeout = 5 * time.Second

// adminRequest is a request about one share group that has no response yet.
type adminRequest struct {
	groups *Groups
	caller wire.Caller
	group  string
	body   kmsg.Request // nil once the request has its response
	// change is the work of a request that changes state. It returns an error if it has changed nothing, and
	// otherwise calls finish, now or later.
	change func(at shard.EventTime, out *shard.Output) error
	// discards returns the share partitions whose state change would replace or delete, without duplicates.
	discards func(*group) []sharestate.Key
}

// newAdminRequest starts the timeout of a request. A change that has begun continues after it.
func (gs *Groups) newAdminRequest(c wire.Caller, group string, body kmsg.Request, at shard.EventTime) *adminRequest {
	r := &adminRequest{groups: gs, caller: c, group: strings.Clone(group), body: body}
	gs.shard.Timers.Add(at.Now.Add(adminTimeout), shard.Operation(func(_ shard.EventTime, out *shard.Output) {
		if change := gs.changes[r.group]; change != nil {
			change.waiting = slices.DeleteFunc(change.waiting, func(other *adminRequest) bool { return other == r })
		}
		r.respond(nil, fmt.Errorf("%w: timed out waiting for other brokers", wire.ErrCoordinatorNotAvailable), out)
	}))
	return r
}

// respond sends resp, or the API's error response if err is set. Only the first call has an effect.
func (r *adminRequest) respond(resp kmsg.Response, err error, out *shard.Output) {
	if r.body == nil {
		return
	}
	if err != nil {
		resp = wire.ErrorResponse(r.body, err)
	}
	out.Reply(r.caller, resp)
	r.body, r.change, r.discards = nil, nil, nil
}

// submit runs change after the group's earlier state changes.
func (r *adminRequest) submit(change func(shard.EventTime, *shard.Output) error, at shard.EventTime, out *shard.Output) {
	r.change = change
	changes := r.groups.changes
	if current := changes[r.group]; current != nil {
		current.waiting = append(current.waiting, r)
		return
	}
	changes[r.group] = &stateChange{byAdmin: true}
	r.run(at, out)
}

// run starts the change, unless it would discard pending dead letters. Each share coordinator refuses that too, but
// by then the change would have taken effect in the other partitions.
func (r *adminRequest) run(at shard.EventTime, out *shard.Output) {
	change := r.change // a timeout clears it
	call := &stateCall{groups: r.groups, group: r.group, request: sharestate.DeadLettersRequest}
	if g, err := r.emptyGroup(); err == nil && sharestate.MayHaveDeadLetterTopic(r.groups.shard.Image, r.group) {
		call.keys = slices.DeleteFunc(r.discards(g), func(k sharestate.Key) bool {
			_, live := r.groups.shard.Image.LiveTopicByID(k.TopicID)
			return !live
		})
	}
	call.done = func(results stateResults, at shard.EventTime, out *shard.Output) {
		for _, k := range call.keys {
			// Any other error means that the partition has no state.
			if err := results[k].Err; errors.Is(err, wire.ErrNonEmptyGroup) || errors.Is(err, wire.ErrCoordinatorNotAvailable) {
				r.finish(nil, err, out)
				return
			}
		}
		if err := change(at, out); err != nil {
			r.finish(nil, err, out)
		}
	}
	call.start(at, out)
}

// finish responds to a request that was submitted, and ends its state change.
func (r *adminRequest) finish(resp kmsg.Response, err error, out *shard.Output) {
	r.respond(resp, err, out)
	r.groups.endStateChange(r.group, out)
}

// emptyGroup returns the request's group, which must exist and have no members.
func (r *adminRequest) emptyGroup() (*group, error) {
	switch g := r.groups.ByID[r.group]; {
	case g == nil:
		return nil, groupNotFound(r.group)
	case g.HasMembers():
		return nil, wire.ErrNonEmptyGroup
	default:
		return g, nil
	}
}

var _ shard.DeferredDeleter = (*group)(nil)

// Delete deletes the group after its state.
func (g *group) Delete(c wire.Caller, body *kmsg.DeleteGroupsRequest, at shard.EventTime, out *shard.Output) {
	r := g.groups.newAdminRequest(c, g.ID, body, at)
	resp := &kmsg.DeleteGroupsResponse{Version: body.Version, Groups: []kmsg.DeleteGroupsResponseGroup{{Group: r.group}}}
	r.discards = func(g *group) []sharestate.Key { return g.partitionsOf(g.topics.ids()...) }
	r.submit(func(_ shard.EventTime, out *shard.Output) error {
		g, err := r.emptyGroup()
		if err != nil {
			return err
		}
		stateDeleted := func(err error, _ shard.EventTime, out *shard.Output) {
			if err == nil {
				g.Tombstone(out)
				g.Log(out, slog.LevelInfo, "group deleted")
			}
			r.finish(resp, err, out)
		}
		g.deleteState(g.topics.ids(), stateDeleted, out)
		return nil
	}, at, out)
}
