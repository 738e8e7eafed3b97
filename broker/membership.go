package broker

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/membership"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func (n *Node) membershipHooks() wiring.Hooks {
	c := &n.cluster
	return wiring.Hooks{
		NextWake: c.membership.NextWake,
		Wake:     n.wakeMembership,
		Flush:    n.flushMembership,
		Response: func(r wiring.Response) {
			c.membership.HandleResponse(r.Seq, r.Body, r.Err, n.env.Clock.Now(), &c.membershipOut)
		},
	}
}

func (n *Node) wakeMembership(now clock.Instant) {
	c := &n.cluster
	if c.membership.DiskStalled(n.diskStalled(), &c.membershipOut) {
		// The broker should be fenced because its disk has stalled, so give up the Raft leadership:
		// a controller never fences its own broker.
		c.controller.Resign(now, &c.controllerOut)
	}
	if c.membership.Unreachable(n.reviewHandover(now), &c.membershipOut) {
		c.controller.Resign(now, &c.controllerOut)
	}
	c.membership.Wake(now, &c.membershipOut)
	if tick := n.Quorum().NextWake(); tick > now {
		n.cluster.membership.AlignHeartbeat(tick, n.cfg.Quorum.Tick)
	}
}

// flushMembership sends the membership's requests and acts on its events: a new lease, a completed registration, the
// end of a controlled shutdown, or a fatal error. It reports whether there was anything to do.
func (n *Node) flushMembership() bool {
	c := &n.cluster
	if n.dirs.Changed() {
		n.reportDirs()
	}
	out := c.membershipOut
	c.membershipOut = membership.Out{}
	for _, call := range out.Calls {
		n.call(membershipID, call.To, call.Seq, wire.Request{Body: call.Req})
	}
	n.out.Lines = append(n.out.Lines, out.Lines...)
	if out.Lease != nil {
		n.meters.lease.Set(*out.Lease, n.env.Clock.Now())
		n.partitionTable.Lease(*out.Lease, n.moment(), &n.out)
		for _, hooks := range &n.components {
			if hooks.SetLease != nil {
				hooks.SetLease(*out.Lease)
			}
		}
	}
	if out.Joined {
		n.handleJoined()
	}
	// Released means that the controller has moved this broker's leaderships, or that the broker has stopped waiting.
	if out.Released && n.phase == controlledShutdown {
		n.phase = stopping
		c.controller.Drain(n.env.Clock.Now(), &c.controllerOut)
		n.partitionTable.Drain(n.moment(), &n.out)
		n.shares.Manager.Drain()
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
