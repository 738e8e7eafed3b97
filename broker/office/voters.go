package office

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

// A voter change (AddRaftVoter or RemoveRaftVoter, KIP-853) passes three stages:
//
//   - Proposed: beginChange proposes a log entry that assigns the node its new role, voter or observer.
//   - Committed: that entry has committed (changeCommitted). Any later leader now finishes the change.
//   - Complete: the quorum's membership reflects the role (completeChange). This may take much longer,
//     because a new voter must first catch up, and a leader must transfer its leadership before it is
//     removed.
//
// The response normally waits for the last stage. A request with VoterChange.Begun waits only for the second.

// voterChange is the request in progress. There is at most one at a time.
type voterChange struct {
	controller.VoterChange
	caller    wire.Caller
	response  kmsg.Response // nil once it has been sent
	deadline  clock.Instant
	committed bool // the role assignment has committed, so any later leader finishes the change
}

// errChanging rejects a voter change while an earlier one is in progress.
var errChanging = fmt.Errorf("%w: another voter change is in progress", wire.ErrTimedOut)

func init() {
	handlers.Register(kmsg.AddRaftVoter, (*Office).changeVoters)
	handlers.Register(kmsg.RemoveRaftVoter, (*Office).changeVoters)
}

// changeVoters begins a voter change, or rejects it at once. ChangeVoters only validates the request: it
// returns either a change with the response for its success, or no change and an error response.
func (o *Office) changeVoters(p pendingResponse, view controller.View, now clock.Instant, out *Out) {
	resp, change, _ := view.ChangeVoters(p.request.Body)
	if change != nil {
		if err := o.beginChange(change); err != nil {
			resp, change = wire.ErrorResponse(p.request.Body, err), nil
		}
	}
	if change == nil {
		out.Replies = append(out.Replies, wire.Reply{Caller: p.caller, Response: wire.Response{Body: resp}})
		o.drain(now, out)
		return
	}
	timeout := o.cfg.VoterTimeout
	if change.Timeout > 0 {
		timeout = min(timeout, change.Timeout)
	}
	o.change = &voterChange{VoterChange: *change, caller: p.caller, response: resp, deadline: now.Add(timeout)}
	// beginChange has made the proposal. A commit without records waits for it, and then calls
	// changeCommitted.
	p.change = o.change
	o.commit(p, controller.Result{Response: resp}, now, out)
}

// beginChange proposes a change, or returns Kafka's error for it. Transient failures become
// REQUEST_TIMED_OUT.
func (o *Office) beginChange(c *controller.VoterChange) error {
	if o.change != nil {
		return errChanging
	}
	if c.Add && o.log.Image().Role(c.Node) == metadata.BrokerRole {
		return fmt.Errorf("%w: node %d has process.roles=broker and cannot vote", metadata.ErrInvalidRequest, c.Node)
	}
	propose := o.log.RemoveVoter
	if c.Add {
		propose = o.log.AddVoter
	}
	err := propose(c.Node, &o.logOut)
	switch {
	case errors.Is(err, quorum.ErrVotes):
		return fmt.Errorf("%w: node %d", metadata.ErrDuplicateVoter, c.Node)
	case errors.Is(err, quorum.ErrNoVoter):
		return fmt.Errorf("%w: node %d", metadata.ErrVoterNotFound, c.Node)
	case errors.Is(err, quorum.ErrNotLeader):
		return metadata.ErrNotQuorumLeader
	case err != nil:
		return fmt.Errorf("%w: %w", wire.ErrTimedOut, err)
	}
	return nil
}

// changeCommitted runs when the entry that assigns the node its new role has committed.
func (o *Office) changeCommitted(c *voterChange, out *Out) {
	c.committed = true
	if c.Begun {
		o.respondToChange(c, nil, out)
	}
}

// completeChange responds to the change in progress if the membership reflects it. It must be
// called after everything that can change the membership.
func (o *Office) completeChange(out *Out) {
	if c := o.change; c != nil && c.Made(o.members()) {
		if c.Node == o.cfg.Node && !c.Add {
			assert.Reached("office: former leader removed as voter after transfer")
		}
		o.respondToChange(c, nil, out)
		o.change = nil
	}
}

// abandonChange ends the change in progress when this node is no longer the leader. The
// removal of this node itself goes on, because it requires a leadership transfer and the next
// leader finishes it.
func (o *Office) abandonChange(leader metadata.NodeID, out *Out) {
	c := o.change
	if c == nil || leader == o.cfg.Node || c.committed && !c.Add && c.Node == o.cfg.Node {
		return
	}
	// Report success if the change has already taken effect. failChange then sends nothing.
	o.completeChange(out)
	o.failChange(c, out)
	o.change = nil
}

// failChange responds that this node is not the leader. The next leader may still finish the
// change.
func (o *Office) failChange(c *voterChange, out *Out) {
	o.respondToChange(c, fmt.Errorf("%w: node %d is no longer the leader", metadata.ErrNotQuorumLeader, o.cfg.Node), out)
}

// expireChange responds to the change in progress if it has timed out. The change may still
// take effect.
func (o *Office) expireChange(now clock.Instant, out *Out) {
	if c := o.change; c != nil && now >= c.deadline {
		assert.Reached("office: voter change timed out")
		o.respondToChange(c, fmt.Errorf("%w: the voter change is still in progress", wire.ErrTimedOut), out)
		o.change = nil
	}
}

// respondToChange sends a change's response, at most once.
func (o *Office) respondToChange(c *voterChange, err error, out *Out) {
	if c.response == nil {
		return
	}
	if err != nil {
		controller.RefuseVoters(c.response, err)
	}
	out.Replies = append(out.Replies, wire.Reply{Caller: c.caller, Response: wire.Response{Body: c.response, Offset: o.log.Applied()}})
	c.response = nil
}

// members returns the quorum's members in the controller's type.
func (o *Office) members() []controller.QuorumMember {
	var list []controller.QuorumMember
	q := o.log.Quorum()
	for _, m := range q.Members() {
		list = append(list, controller.QuorumMember{
			Node: metadata.NodeID(m.Node), Incarnation: m.Incarnation, Voter: m.Voter, Awaited: q.Awaited(m),
		})
	}
	return list
}
