package broker

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller/quorumcontroller"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

func (c *cluster) controllerHooks() wiring.Hooks {
	return wiring.Hooks{
		NextWake: func() clock.Instant { return c.controller.NextWake() },
		Wake:     func(now clock.Instant) { c.controller.Wake(now, &c.controllerOut) },
		Flush:    c.flushController,
		Response: func(r wiring.Response) { c.controller.HandleResponse(r.Seq, r.Body) },
	}
}

// flushController saves and sends what the metadata log has produced, applies the committed deltas, and passes the
// resulting image and Raft leader to the other components. It reports whether there was any output, or the
// node is stopping because of it.
func (c *cluster) flushController() bool {
	now := c.node.Now()
	out := c.controllerOut
	c.controllerOut = quorumcontroller.Output{}
	if out.Save != nil {
		c.meters.quorum.SaveStarted(now)
		c.node.Submit(job.SaveQuorum{Records: out.Save.Records, Replace: out.Save.Replace})
	}
	// A node that asks to join the quorum may not be registered, so its request supplies its address.
	for _, j := range out.Joining {
		c.learnPeerAddress(metadata.NodeID(j.Node), j.Address)
	}
	c.sendQuorumMessages(out.Messages)
	if len(out.Deltas) > 0 || out.Leader != nil {
		c.events.committed(out.Deltas)
	}
	c.node.Output.LogEntries = append(c.node.Output.LogEntries, out.LogEntries...)

	if out.Err != nil {
		c.life.stop(out.Err)
		return true
	}
	if isStopping := c.stopIfQuorumUnusable(); isStopping {
		return true
	}

	c.publishMetadata(now)
	if len(out.Deltas) > 0 {
		if err := cmp.Or(c.checkMigrated(), c.checkAuthorizer()); err != nil {
			c.life.stop(err) // before flushMembership would open the partitions
			return true
		}
	}
	if out.Leader != nil {
		c.controllerChanged(*out.Leader, now)
	}
	c.node.Output.Replies = append(c.node.Output.Replies, out.Replies...)
	for _, call := range out.Calls {
		c.call(controllerID, call.To, call.Seq, wire.Request{Body: call.Req})
	}
	return out.Save != nil || out.Leader != nil || len(out.Messages)+len(out.Calls)+len(out.Deltas)+len(out.Replies)+len(out.LogEntries) > 0
}

// checkMigrated returns an error if a controller of a release below the floor has accepted this node's registration.
func (c *cluster) checkMigrated() error {
	if c.membership.Joined() && c.controller.IsBelowFloor(c.image()) {
		return fmt.Errorf("the active controller runs an older release, so %w", metadata.MigrationError(c.image().StoredLevel()))
	}
	return nil
}

// stopIfQuorumUnusable begins to stop the node if it cannot continue in its metadata quorum, and reports whether
// it did.
func (c *cluster) stopIfQuorumUnusable() bool {
	// Leave this quorum if `pawl recover quorum` has created another, its successor, to replace it.
	// Outsiders is what this node has learned from nodes that are not members of its quorum.
	if successor := c.controller.Outsiders().Successor(); successor != nil {
		c.leaveSupersededQuorum(successor)
		return true
	}
	// A fork means that this node's metadata log conflicts with that of another node. A node that has opened
	// its partitions must stop. One that is still starting has served nothing, so it stays up to report the
	// fork.
	if fork := c.controller.Log().Quorum().Fork(); fork != nil && c.life.partitionsOpen {
		c.life.stop(fmt.Errorf("%s; %s", fork.Cause(), fork.NextStep()))
		return true
	}
	return false
}

// publishMetadata tells the other components how far the metadata log has been applied.
func (c *cluster) publishMetadata(now clock.Instant) {
	log := c.controller.Log()
	c.meters.quorum.Applied(log.Quorum().Applied(), now)
	c.membership.ObserveWall(c.node.Wall(), now, &c.membershipOut)
	c.membership.SetSoleVoter(c.controller.IsSoleVoter(), now, &c.membershipOut)
	c.node.Table.SetSoleVoter(c.controller.IsSoleVoter())
	c.membership.SetImage(log.Image(), log.Applied(), now, &c.membershipOut)
	// The response to a forwarded request waits until the local image includes the request's changes.
	c.forwarder.SetApplied(log.Applied(), &c.forwarderOut)
}

// controllerChanged tells the other components of a new Raft leader, which may be NoNode.
func (c *cluster) controllerChanged(leader metadata.NodeID, now clock.Instant) {
	c.membership.SetController(leader, now, &c.membershipOut)
	c.forwarder.SetController(leader, &c.forwarderOut)
	// Abandon the AlterPartition requests that were sent to the former controller.
	c.pendingISRChanges.ControllerChanged(c.node.Table, c.node.EventTime(), c.node.Output)
	c.updatePeers()
}

// sendQuorumMessages sends Raft messages. Consecutive messages to one node share a request. A request is still being
// filled after it is created, so its send is deferred to the end of the function. As a side effect, the
// requests are sent in reverse order.
func (c *cluster) sendQuorumMessages(messages []quorum.Message) {
	var req *wire.QuorumMessages
	for i, m := range messages {
		if i == 0 || m.To != messages[i-1].To {
			req = &wire.QuorumMessages{From: c.node.ID, Address: c.cfg.peerAddress()}
			defer c.node.SendOneWay(metadata.NodeID(m.To), req)
		}
		req.Messages = append(req.Messages, m.Marshal())
	}
}

// quorumSaved handles the result of a job.SaveQuorum. err is nil or a lack of space, after which the quorum
// retries the save. Any other error is fatal, and does not reach this method.
func (c *cluster) quorumSaved(err error) {
	now := c.node.Now()
	if errors.Is(err, storage.ErrNoSpace) {
		assert.Reached("broker: no space for metadata")
		c.controller.SaveFailed(now)
		return
	}
	c.controller.Saved(now, &c.controllerOut)
	c.meters.quorum.SaveDone(c.quorum().Leading(), c.quorum().LastIndex())
}
