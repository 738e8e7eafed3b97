package broker

// This file connects the node to membership.Member (cluster.membership), the state machine that registers the
// broker, sends its heartbeats and tracks its lease. The lease is the time until which the controller will
// not fence the broker. Every call of the member adds its effects to cluster.membershipOut, and flush carries
// them out.
//
// Two other components take part. cluster.controller is the controller runtime, which runs this node's part of
// the metadata quorum, and Node.partitionTable holds the local replicas.

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/membership"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// membershipComponent passes the node's timers and responses to the member, and carries out its effects.
type membershipComponent struct{ node *Node }

func (mc membershipComponent) nextWake() clock.Instant { return mc.node.cluster.membership.NextWake() }

func (mc membershipComponent) wake(now clock.Instant) {
	c := &mc.node.cluster
	// DiskStalled records the state of the disk, and reports whether the member has suspended its
	// heartbeats because of it.
	if c.membership.DiskStalled(mc.node.diskStalled(), &c.membershipOut) {
		// The broker should be fenced because its disk has stalled, so give up the Raft leadership:
		// a controller never fences its own broker.
		c.controller.Resign(now, &c.controllerOut)
	}
	c.membership.Wake(now, &c.membershipOut)
}

func (mc membershipComponent) handleResponse(r PeerReply) {
	c := &mc.node.cluster
	c.membership.HandleResponse(uint64(r.Call), r.Response, r.Err, mc.node.env.Clock.Now(), &c.membershipOut)
}

// flush sends the membership's requests and acts on its events: a new lease, a completed registration, the
// end of a controlled shutdown, or a fatal error. It reports whether there was anything to do.
func (mc membershipComponent) flush() bool {
	n := mc.node
	c := &n.cluster
	if n.dirs.Changed() {
		n.reportDirs()
	}
	out := c.membershipOut
	c.membershipOut = membership.Out{}
	for _, call := range out.Calls {
		n.call(mc, call.To, call.Seq, call.Req)
	}
	for _, l := range out.Lines {
		n.log(l.Level, l.Text, l.Attrs...)
	}
	// Tell the replicas and the coordinators until when they may serve reads without confirming their
	// leadership.
	if out.Lease != nil {
		n.meters.lease.Set(*out.Lease, n.env.Clock.Now())
		n.partitionTable.Lease(*out.Lease, n.moment(), &n.out)
		c.coordinators.setLease(*out.Lease)
		c.shares.manager.SetLeaseEnd(*out.Lease)
	}
	if out.Joined {
		n.handleJoined()
	}
	// Released ends the first part of a controlled shutdown: the controller has moved this broker's
	// leaderships away, or the broker has stopped waiting for that. Until now the node has kept serving (the
	// phase controlledShutdown). Now it gives up the Raft leadership, if it has that, and completes the
	// requests in flight (the phase stopping).
	if out.Released && n.phase == controlledShutdown {
		n.phase = stopping
		c.controller.Resign(n.env.Clock.Now(), &c.controllerOut)
		n.partitionTable.Drain(n.moment(), &n.out)
		c.shares.manager.Drain()
	}
	if out.Err != nil {
		n.stop(out.Err)
	}
	return out.Lease != nil || out.Joined || out.Released || out.Err != nil || len(out.Calls)+len(out.Lines) > 0
}

// reportDirs passes the state of the data directories to the next registration or heartbeat. pending means
// that the controller has yet to apply that state.
func (n *Node) reportDirs() {
	report, pending := n.dirs.Report(n.Image())
	n.cluster.membership.ReportDirs(report, pending, n.env.Clock.Now(), &n.cluster.membershipOut)
}

// updatePeers passes the addresses of all known nodes to the host, which keeps the connections to them.
// Which address is preferred depends on whether there is a controller; see membership.Peers.
func (n *Node) updatePeers() {
	if n.env.Peers == nil {
		return
	}
	c := &n.cluster
	hasController := c.controller.Log().Leader() != metadata.NoNode
	n.env.Peers.SetPeers(membership.Peers(c.image(), &c.knownPeers, n.cfg.ID, hasController))
}

// learnPeerAddress records the peer address that a node has reported for itself. It logs a warning if the
// address changes so quickly that two nodes seem to share the id.
func (n *Node) learnPeerAddress(node metadata.NodeID, address string) {
	changed, line := n.cluster.knownPeers.RecordAnnouncement(node, address, n.env.Clock.Now())
	if changed {
		n.updatePeers()
	}
	if line != nil {
		n.log(line.Level, line.Text, line.Attrs...)
	}
}
