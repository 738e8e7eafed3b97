package broker

// This file connects the node to the controller runtime, cluster.office. That state machine runs the node's
// part of the metadata quorum and, while the node is the Raft leader, the controller. Every call of it adds
// its effects to cluster.officeOut, and flush carries them out.
//
// flush also passes new metadata and a new leader to the components that depend on them:
//   - cluster.member, which keeps the broker's registration and lease.
//   - cluster.forward, which forwards clients' requests to the controller.
//   - cluster.pendingISRChanges, which tracks the AlterPartition requests of the local replicas (Node.table).

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/office"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// controllerComponent passes the node's timers and responses to the controller runtime, and carries out its
// effects.
type controllerComponent struct{ node *Node }

func (cc controllerComponent) nextWake() clock.Instant { return cc.node.cluster.office.NextWake() }

func (cc controllerComponent) wake(now clock.Instant) {
	c := &cc.node.cluster
	c.office.Wake(now, &c.officeOut)
}

func (cc controllerComponent) response(r PeerReply) {
	cc.node.cluster.office.Answer(uint64(r.Call), r.Response)
}

// flush saves and sends what the metadata log has produced, applies the committed deltas, and passes the
// resulting image and Raft leader to the other components. It reports whether there was any output, or the
// node is stopping because of it.
func (cc controllerComponent) flush() bool {
	n := cc.node
	c, now := &n.cluster, n.env.Clock.Now()
	out := c.officeOut
	c.officeOut = office.Out{}
	if out.Save != nil {
		n.meters.quorum.Saving(now)
		n.env.Disk.Submit(job.SaveQuorum{Records: out.Save.Records, Replace: out.Save.Replace})
	}
	// A node that asks to join the quorum may not be registered, so its request supplies its address.
	for _, j := range out.Joining {
		n.learnPeerAddress(metadata.NodeID(j.Node), j.Address)
	}
	n.sendQuorum(out.Messages)
	for _, d := range out.Deltas {
		if n.env.Applied != nil {
			n.env.Applied(d)
		}
		n.applyDelta(d)
	}
	if len(out.Deltas) > 0 || out.Leader != nil {
		n.monitorApplied(out.Deltas)
	}
	for _, l := range out.Lines {
		n.log(l.Level, l.Text, l.Attrs...)
	}
	if out.Err != nil {
		n.stop(out.Err)
		return true
	}
	// Leave this quorum if `pawl recover quorum` has created another, its successor, to replace it.
	if s := c.office.Outsiders().Successor(); s != nil {
		n.leaveSupersededQuorum(s)
		return true
	}
	log := c.office.Log()
	// A fork means that this node's metadata log conflicts with that of another node. A node that has opened
	// its partitions must stop. One that is still starting has served nothing, so it stays up to report the
	// fork.
	if f := log.Quorum().Fork(); f != nil && c.partitionsOpen {
		n.stop(fmt.Errorf("%s; %s", f.Cause(), f.NextStep()))
		return true
	}
	n.meters.quorum.Applied(log.Quorum().Applied(), now)
	// The member needs the wall clock, whether this node is the only voter (Lone), and the image.
	c.member.ObserveWall(n.env.Clock.Wall(), now, &c.memberOut)
	c.member.Lone(c.office.Lone(), now, &c.memberOut)
	c.member.Image(log.Image(), log.Applied(), now, &c.memberOut)
	// The response to a forwarded request waits until the local image includes the request's changes.
	c.forward.Applied(log.Applied(), &c.forwardOut)
	if out.Leader != nil {
		c.member.Leader(*out.Leader, now, &c.memberOut)
		c.forward.Leader(*out.Leader, &c.forwardOut)
		// Abandon the AlterPartition requests that were sent to the former controller.
		c.pendingISRChanges.Moved(n.table, n.moment(), &n.out)
		n.updatePeers()
	}
	n.out.Replies = append(n.out.Replies, out.Replies...)
	for _, call := range out.Calls {
		n.call(cc, call.To, call.Seq, call.Req)
	}
	return out.Save != nil || out.Leader != nil || len(out.Messages)+len(out.Calls)+len(out.Deltas)+len(out.Replies)+len(out.Lines) > 0
}

// sendQuorum sends Raft messages. Consecutive messages to one node share a request. A request is still being
// filled after it is created, so its send is deferred to the end of the function. As a side effect, the
// requests are sent in reverse order.
func (n *Node) sendQuorum(messages []quorum.Message) {
	var last *wire.QuorumMessages
	for i, m := range messages {
		if i == 0 || m.To != messages[i-1].To {
			last = &wire.QuorumMessages{From: n.cfg.ID, Address: n.cfg.peerAddress()}
			defer n.send(metadata.NodeID(m.To), last)
		}
		last.Messages = append(last.Messages, m.Marshal())
	}
}

// quorumSaved handles the result of a job.SaveQuorum. err is nil or a lack of space, after which the quorum
// retries the save. Any other error is fatal, and does not reach this method.
func (n *Node) quorumSaved(err error) {
	c, now := &n.cluster, n.env.Clock.Now()
	if errors.Is(err, storage.ErrNoSpace) {
		assert.Reached("broker: no space for metadata")
		c.office.SaveFailed(now)
		return
	}
	c.office.Saved(now, &c.officeOut)
	n.meters.quorum.Saved(n.Quorum().Leading(), n.Quorum().LastIndex())
}

// peerDown handles the hint that another node's process has exited.
func (n *Node) peerDown(peer metadata.NodeID) {
	if n.monitor != nil {
		n.monitor.PeerDown(peer)
	}
	if c := &n.cluster; c.office != nil {
		c.office.Down(peer, n.env.Clock.Now(), &c.officeOut)
	}
}
