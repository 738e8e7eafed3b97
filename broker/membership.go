package broker

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/membership"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func (c *cluster) membershipHooks() wiring.Hooks {
	return wiring.Hooks{
		NextWake: c.membership.NextWake,
		Wake:     c.wakeMembership,
		Flush:    c.flushMembership,
		Response: func(r wiring.Response) {
			c.membership.HandleResponse(r.Seq, r.Body, r.Err, c.node.Now(), &c.membershipOut)
		},
	}
}

func (c *cluster) wakeMembership(now clock.Instant) {
	if c.membership.DiskStalled(c.dirs.Stalled(), &c.membershipOut) {
		// The broker should be fenced because its disk has stalled, so give up the Raft leadership:
		// a controller never fences its own broker.
		c.controller.Resign(now, &c.controllerOut)
	}
	if c.membership.Unreachable(c.reviewHandover(now), &c.membershipOut) {
		c.controller.Resign(now, &c.controllerOut)
	}
	c.membership.Wake(now, &c.membershipOut)
	if tick := c.quorum().NextWake(); tick > now {
		c.membership.AlignHeartbeat(tick, c.cfg.Quorum.Tick)
	}
}

// flushMembership sends the membership's requests and acts on its events: a new lease, a completed registration, the
// end of a controlled shutdown, or a fatal error. It reports whether there was anything to do.
func (c *cluster) flushMembership() bool {
	if c.dirs.Changed() {
		c.reportDirs()
	}
	out := c.membershipOut
	c.membershipOut = membership.Output{}
	for _, call := range out.Calls {
		c.call(membershipID, call.To, call.Seq, wire.Request{Body: call.Req})
	}
	c.node.Output.LogEntries = append(c.node.Output.LogEntries, out.LogEntries...)
	if out.Lease != nil {
		c.meters.lease.Set(*out.Lease, c.node.Now())
		c.events.leased(*out.Lease)
	}
	if out.Joined {
		c.events.joined()
	}
	// Released means that the controller has moved this broker's leaderships, or that the broker has stopped waiting.
	if out.Released && c.life.phase == controlledShutdown {
		c.life.phase = stopping
		c.controller.Drain(c.node.Now(), &c.controllerOut)
		c.events.released()
	}
	if out.Err != nil {
		c.life.stop(out.Err)
	}
	return out.Lease != nil || out.Joined || out.Released || out.Err != nil || len(out.Calls)+len(out.LogEntries) > 0
}

// reportDirs passes the state of the data directories to the next registration or heartbeat. pending means
// that the controller has yet to apply that state.
func (c *cluster) reportDirs() {
	report, pending := c.dirs.Report(c.node.Image())
	c.membership.ReportDirs(report, pending, c.node.Now(), &c.membershipOut)
}

// updatePeers passes the addresses of all known nodes to the host, which keeps the connections to them.
// Which address is preferred depends on whether there is a controller; see membership.Peers.
func (c *cluster) updatePeers() {
	if c.peers == nil {
		return
	}
	hasController := c.controller.Log().Leader() != metadata.NoNode
	c.peers.SetPeers(membership.Peers(c.image(), &c.knownPeers, c.node.ID, hasController))
}

// learnPeerAddress records the peer address that a node has reported for itself. It logs a warning if the
// address changes so quickly that two nodes seem to share the id.
func (c *cluster) learnPeerAddress(node metadata.NodeID, address string) {
	changed, line := c.knownPeers.RecordAnnouncement(node, address, c.node.Now())
	if changed {
		c.updatePeers()
	}
	if line != nil {
		c.node.Log(line.Level, line.Text, line.Attrs...)
	}
}
