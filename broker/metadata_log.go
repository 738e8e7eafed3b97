package broker

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/office"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

func (n *Node) controllerHooks() wiring.Hooks {
	c := &n.cluster
	return wiring.Hooks{
		NextWake: func() clock.Instant { return c.controller.NextWake() },
		Wake:     func(now clock.Instant) { c.controller.Wake(now, &c.controllerOut) },
		Flush:    n.flushController,
		Response: func(r wiring.Response) { c.controller.HandleResponse(r.Seq, r.Body) },
	}
}

// flushController saves and sends what the metadata log has produced, applies the committed deltas, and passes the
// resulting image and Raft leader to the other components. It reports whether there was any output, or the
// node is stopping because of it.
func (n *Node) flushController() bool {
	c, now := &n.cluster, n.env.Clock.Now()
	out := c.controllerOut
	c.controllerOut = office.Out{}
	if out.Save != nil {
		n.meters.quorum.SaveStarted(now)
		n.env.Disk.Submit(job.SaveQuorum{Records: out.Save.Records, Replace: out.Save.Replace})
	}
	// A node that asks to join the quorum may not be registered, so its request supplies its address.
	for _, j := range out.Joining {
		n.learnPeerAddress(metadata.NodeID(j.Node), j.Address)
	}
	n.sendQuorumMessages(out.Messages)
	for _, d := range out.Deltas {
		n.working("applying metadata")
		if n.env.Applied != nil {
			n.env.Applied(d)
		}
		n.applyDelta(d)
	}
	if len(out.Deltas) > 0 || out.Leader != nil {
		n.monitorApplied(out.Deltas)
		n.working("")
	}
	n.out.Lines = append(n.out.Lines, out.Lines...)

	if out.Err != nil {
		n.stop(out.Err)
		return true
	}
	if isStopping := n.stopIfQuorumUnusable(); isStopping {
		return true
	}

	n.publishMetadata(now)
	if len(out.Deltas) > 0 {
		if err := cmp.Or(n.checkMigrated(), n.checkAuthorizer()); err != nil {
			c.membershipOut.Joined = false // so that it opens no partition
			n.stop(err)
			return true
		}
	}
	if out.Leader != nil {
		n.controllerChanged(*out.Leader, now)
	}
	n.out.Replies = append(n.out.Replies, out.Replies...)
	for _, call := range out.Calls {
		n.call(controllerID, call.To, call.Seq, wire.Request{Body: call.Req})
	}
	return out.Save != nil || out.Leader != nil || len(out.Messages)+len(out.Calls)+len(out.Deltas)+len(out.Replies)+len(out.Lines) > 0
}

// checkMigrated returns an error if a controller of a release below the floor has accepted this node's registration.
func (n *Node) checkMigrated() error {
	if c := &n.cluster; c.membership.Joined() && c.controller.IsBelowFloor(c.image()) {
		return fmt.Errorf("the active controller runs an older release, so %w", metadata.MigrationError(c.image().StoredLevel()))
	}
	return nil
}

// stopIfQuorumUnusable begins to stop the node if it cannot continue in its metadata quorum, and reports whether
// it did.
func (n *Node) stopIfQuorumUnusable() bool {
	c := &n.cluster
	// Leave this quorum if `pawl recover quorum` has created another, its successor, to replace it.
	// Outsiders is what this node has learned from nodes that are not members of its quorum.
	if successor := c.controller.Outsiders().Successor(); successor != nil {
		n.leaveSupersededQuorum(successor)
		return true
	}
	// A fork means that this node's metadata log conflicts with that of another node. A node that has opened
	// its partitions must stop. One that is still starting has served nothing, so it stays up to report the
	// fork.
	if fork := c.controller.Log().Quorum().Fork(); fork != nil && c.partitionsOpen {
		n.stop(fmt.Errorf("%s; %s", fork.Cause(), fork.NextStep()))
		return true
	}
	return false
}

// publishMetadata tells the other components how far the metadata log has been applied.
func (n *Node) publishMetadata(now clock.Instant) {
	c := &n.cluster
	log := c.controller.Log()
	n.meters.quorum.Applied(log.Quorum().Applied(), now)
	c.membership.ObserveWall(n.env.Clock.Wall(), now, &c.membershipOut)
	c.membership.SetSoleVoter(c.controller.IsSoleVoter(), now, &c.membershipOut)
	n.partitionTable.SetSoleVoter(c.controller.IsSoleVoter())
	c.membership.SetImage(log.Image(), log.Applied(), now, &c.membershipOut)
	// The response to a forwarded request waits until the local image includes the request's changes.
	c.forwarder.SetApplied(log.Applied(), &c.forwarderOut)
}

// controllerChanged tells the other components of a new Raft leader, which may be NoNode.
func (n *Node) controllerChanged(leader metadata.NodeID, now clock.Instant) {
	c := &n.cluster
	c.membership.SetController(leader, now, &c.membershipOut)
	c.forwarder.SetController(leader, &c.forwarderOut)
	// Abandon the AlterPartition requests that were sent to the former controller.
	c.pendingISRChanges.ControllerChanged(n.partitionTable, n.moment(), &n.out)
	n.updatePeers()
}

// sendQuorumMessages sends Raft messages. Consecutive messages to one node share a request. A request is still being
// filled after it is created, so its send is deferred to the end of the function. As a side effect, the
// requests are sent in reverse order.
func (n *Node) sendQuorumMessages(messages []quorum.Message) {
	var req *wire.QuorumMessages
	for i, m := range messages {
		if i == 0 || m.To != messages[i-1].To {
			req = &wire.QuorumMessages{From: n.cfg.ID, Address: n.cfg.peerAddress()}
			defer n.sendOneWay(metadata.NodeID(m.To), req)
		}
		req.Messages = append(req.Messages, m.Marshal())
	}
}

// quorumSaved handles the result of a job.SaveQuorum. err is nil or a lack of space, after which the quorum
// retries the save. Any other error is fatal, and does not reach this method.
func (n *Node) quorumSaved(err error) {
	c, now := &n.cluster, n.env.Clock.Now()
	if errors.Is(err, storage.ErrNoSpace) {
		assert.Reached("broker: no space for metadata")
		c.controller.SaveFailed(now)
		return
	}
	c.controller.Saved(now, &c.controllerOut)
	n.meters.quorum.SaveDone(n.Quorum().Leading(), n.Quorum().LastIndex())
}

// handlePeerDown handles the hint that another node's process has exited.
func (n *Node) handlePeerDown(peer metadata.NodeID) {
	n.observeExit(peer)
	if n.monitor != nil {
		n.monitor.PeerDown(peer, n.env.Clock.Now())
	}
	if c := &n.cluster; c.controller != nil {
		c.controller.Down(peer, n.env.Clock.Now(), &c.controllerOut)
	}
}
