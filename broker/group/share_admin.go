package group

// This file has what the administrative requests of share groups have in common. They read or change the
// group's state, that is, the start offsets and delivery state that the share coordinators store. Those may be
// other brokers, so the response is deferred.
//
// A request that only reads calls respond when it has the result. One that changes state needs an empty group,
// and takes turns with the group's other changes: submit queues it, run starts it, and finish responds and
// lets the next one start.

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/sharestate"
	"github.com/pawlbroker/pawl/broker/wire"
)

// shareAdminTimeout bounds the wait for a response. It is longer than stateCallTimeout, whose error says more.
const shareAdminTimeout = 5 * time.Second

// shareAdminRequest is a request about one share group that has no response yet.
type shareAdminRequest struct {
	shard  *Shard
	caller wire.Caller
	group  string
	body   kmsg.Request // nil once the request has its response
	// change is the work of a request that changes state. It returns an error if it has changed nothing, and
	// otherwise calls finish, now or later.
	change func(at Moment, out *Out) error
	// discards returns the share partitions whose state change would replace or delete, without duplicates.
	discards func(*shareGroup) []sharestate.Key
}

// newShareAdminRequest starts the timeout of a request. A change that has begun continues after it.
func (s *Shard) newShareAdminRequest(c wire.Caller, group string, body kmsg.Request, at Moment) *shareAdminRequest {
	r := &shareAdminRequest{shard: s, caller: c, group: strings.Clone(group), body: body}
	s.timers.Add(at.Now.Add(shareAdminTimeout), operation(func(_ Moment, out *Out) {
		if change := s.share.changes[r.group]; change != nil {
			change.waiting = slices.DeleteFunc(change.waiting, func(other *shareAdminRequest) bool { return other == r })
		}
		r.respond(nil, fmt.Errorf("%w: timed out waiting for other brokers", wire.ErrCoordinatorNotAvailable), out)
	}))
	return r
}

// respond sends resp, or the API's error response if err is set. Only the first call has an effect.
func (r *shareAdminRequest) respond(resp kmsg.Response, err error, out *Out) {
	if r.body == nil {
		return
	}
	if err != nil {
		resp = wire.ErrorResponse(r.body, err)
	}
	out.reply(r.caller, resp)
	r.body, r.change, r.discards = nil, nil, nil
}

// submit runs change after the group's earlier state changes.
func (r *shareAdminRequest) submit(change func(Moment, *Out) error, at Moment, out *Out) {
	r.change = change
	changes := r.shard.share.changes
	if current := changes[r.group]; current != nil {
		current.waiting = append(current.waiting, r)
		return
	}
	changes[r.group] = &stateChange{byAdmin: true}
	r.run(at, out)
}

// run starts the change, unless it would discard pending dead letters. Each share coordinator refuses that too, but
// by then the change would have taken effect in the other partitions.
func (r *shareAdminRequest) run(at Moment, out *Out) {
	change := r.change // a timeout clears it
	call := &stateCall{shard: r.shard, group: r.group, request: sharestate.DeadLettersRequest}
	if g, err := r.emptyGroup(); err == nil && sharestate.HasDeadLetterTopic(r.shard.image, r.group) {
		call.keys = slices.DeleteFunc(r.discards(g), func(k sharestate.Key) bool {
			_, live := r.shard.image.LiveTopicByID(k.TopicID)
			return !live
		})
	}
	call.done = func(results stateResults, at Moment, out *Out) {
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
func (r *shareAdminRequest) finish(resp kmsg.Response, err error, out *Out) {
	r.respond(resp, err, out)
	r.shard.endStateChange(r.group, out)
}

// emptyGroup returns the request's group, which must exist and have no members.
func (r *shareAdminRequest) emptyGroup() (*shareGroup, error) {
	switch g := r.shard.share.byID[r.group]; {
	case g == nil:
		return nil, shareGroupNotFound(r.group)
	case g.hasMembers():
		return nil, wire.ErrNonEmptyGroup
	default:
		return g, nil
	}
}

// deleteShareGroup handles a DeleteGroups request for one share group. The group is deleted after its state.
func (s *Shard) deleteShareGroup(c wire.Caller, body *kmsg.DeleteGroupsRequest, at Moment, out *Out) {
	r := s.newShareAdminRequest(c, body.Groups[0], body, at)
	resp := &kmsg.DeleteGroupsResponse{Version: body.Version, Groups: []kmsg.DeleteGroupsResponseGroup{{Group: r.group}}}
	r.discards = func(g *shareGroup) []sharestate.Key { return g.partitionsOf(g.topics.ids()...) }
	r.submit(func(_ Moment, out *Out) error {
		g, err := r.emptyGroup()
		if err != nil {
			return err
		}
		stateDeleted := func(err error, _ Moment, out *Out) {
			if err == nil {
				g.tombstone(out)
				g.log(out, slog.LevelInfo, "group deleted")
			}
			r.finish(resp, err, out)
		}
		g.deleteState(g.topics.ids(), stateDeleted, out)
		return nil
	}, at, out)
}
