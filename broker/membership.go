package broker

// This file connects the node to membership.Member (cluster.member), the state machine that registers the
// broker, sends its heartbeats and tracks its lease. The lease is the time until which the controller will
// not fence the broker. Every call of the member adds its effects to cluster.memberOut, and flush carries
// them out.
//
// Two other components take part. cluster.office is the controller runtime, which runs this node's part of
// the metadata quorum, and Node.table holds the local replicas.

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/membership"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// membershipComponent passes the node's timers and responses to the member, and carries out its effects.
type membershipComponent struct{ node *Node }

func (mc membershipComponent) nextWake() clock.Instant { return mc.node.cluster.member.NextWake() }

func (mc membershipComponent) wake(now clock.Instant) {
	c := &mc.node.cluster
	// DiskStalled records the state of the disk, and reports whether the member has suspended its
	// heartbeats because of it.
	if c.member.DiskStalled(mc.node.diskStalled(), &c.memberOut) {
		// The broker should be fenced because its disk has stalled, so give up the Raft leadership:
		// a controller never fences its own broker.
		c.office.Resign(now, &c.officeOut)
	}
	c.member.Wake(now, &c.memberOut)
}

func (mc membershipComponent) response(r PeerReply) {
	c := &mc.node.cluster
	c.member.Answer(uint64(r.Call), r.Response, r.Err, mc.node.env.Clock.Now(), &c.memberOut)
}

// flush sends the membership's requests and acts on its events: a new lease, a completed registration, the
// end of a controlled shutdown, or a fatal error. It reports whether there was anything to do.
func (mc membershipComponent) flush() bool {
	n := mc.node
	c := &n.cluster
	if n.dirs.Changed() {
		n.reportDirs()
	}
	out := c.memberOut
	c.memberOut = membership.Out{}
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
		n.table.Lease(*out.Lease, n.moment(), &n.out)
		c.coordinators.lease(*out.Lease)
	}
	if out.Joined {
		n.joined()
	}
	// Released ends the first part of a controlled shutdown: the controller has moved this broker's
	// leaderships away, or the broker has stopped waiting for that. Until now the node has kept serving (the
	// phase leaving). Now it gives up the Raft leadership, if it has that, and completes the requests in
	// flight (the phase stopping).
	if out.Released && n.phase == leaving {
		n.phase = stopping
		c.office.Resign(n.env.Clock.Now(), &c.officeOut)
		n.table.Drain(n.moment(), &n.out)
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
	n.cluster.member.ReportDirs(report, pending, n.env.Clock.Now(), &n.cluster.memberOut)
}

// updatePeers passes the addresses of all known nodes to the host, which keeps the connections to them.
// Which address is preferred depends on whether there is a controller; see membership.Peers.
func (n *Node) updatePeers() {
	if c := &n.cluster; n.env.Peers != nil {
		n.env.Peers.SetPeers(membership.Peers(c.image(), &c.knownPeers, n.cfg.ID, c.office.Log().Leader() != metadata.NoNode))
	}
}

// learnPeerAddress records the peer address that a node has reported for itself. It logs a warning if the
// address changes so quickly that two nodes seem to share the id.
func (n *Node) learnPeerAddress(node metadata.NodeID, address string) {
	changed, line := n.cluster.knownPeers.Met(node, address, n.env.Clock.Now())
	if changed {
		n.updatePeers()
	}
	if line != nil {
		n.log(line.Level, line.Text, line.Attrs...)
	}
}
