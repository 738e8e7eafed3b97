package simnet

import (
	"slices"
	"time"
)

// Fault is a kind of network fault that Hits counts.
type Fault uint8

const (
	Split        Fault = iota // a send arrived in pieces
	Reset                     // a connection was reset
	LostResponse              // a response was lost with its connection

	faults
)

var faultNames = [faults]string{"split send", "connection reset", "lost response"}

// String returns the fault's name.
func (f Fault) String() string { return faultNames[f] }

// Hits returns the number of times that f has occurred.
func (n *Net) Hits(f Fault) int64 { return n.hits[f] }

// Mute blocks the link from one host to another. Its packets wait until every Mute is
// undone by Unmute.
func (n *Net) Mute(from, to Host) { n.path(from, to).blocked++ }

// Unmute undoes one Mute.
func (n *Net) Unmute(from, to Host) {
	p := n.path(from, to)
	if p.blocked > 0 {
		p.blocked--
		n.resume(p)
	}
}

// Slow adds extra latency to the link from one host to another. A negative value removes
// latency that was added.
func (n *Net) Slow(from, to Host, extra time.Duration) {
	p := n.path(from, to)
	p.extra = max(0, p.extra+extra)
}

// Swallow makes the link from one host to another drop large packets, until every Swallow
// is undone by Spit.
func (n *Net) Swallow(from, to Host) { n.path(from, to).blackHoles++ }

// Spit undoes one Swallow.
func (n *Net) Spit(from, to Host) {
	if p := n.path(from, to); p.blackHoles > 0 {
		p.blackHoles--
		n.resume(p)
	}
}

// Narrow limits the bandwidth from one host to another, by adding perKB to the
// transmission time of 1,000 bytes. A negative value removes time that was added.
func (n *Net) Narrow(from, to Host, perKB time.Duration) {
	p := n.path(from, to)
	if p.perKB = max(0, p.perKB+perKB); p.perKB == 0 {
		n.resume(p)
	}
}

// Refuse makes a host reject new connections, until every Refuse is undone by Accept.
func (n *Net) Refuse(at Host) { n.host(at).rejecting++ }

// Accept undoes one Refuse.
func (n *Net) Accept(at Host) {
	if h := n.host(at); h.rejecting > 0 {
		h.rejecting--
	}
}

// Open lists the open connections that a host has accepted at a port, oldest first.
func (n *Net) Open(at Host, port Port) []ConnID {
	h := n.host(at)
	var out []ConnID
	for _, c := range h.conns {
		if c.port == port && c.hosts[Acceptor] == h && c.peers[Acceptor] != nil {
			out = append(out, c.id)
		}
	}
	return out
}

// Reset resets a connection at both ends and discards the data in flight.
func (n *Net) Reset(id ConnID) {
	if c := n.conns[id]; c != nil {
		n.hits[Reset]++
		n.reset(c)
	}
}

// ResetAll resets all inbound and outbound connections of a host.
func (n *Net) ResetAll(at Host) {
	for _, c := range slices.Clone(n.host(at).conns) {
		n.Reset(c.id)
	}
}

// ResetAt drops the nth packet that is delivered from now on, on any connection, and
// resets that connection. Several resets may be scheduled.
func (n *Net) ResetAt(packet int64) { n.resetAt = append(n.resetAt, n.delivered+packet) }

// Followed has one element for each packet that was delivered between the first reset by
// ResetAt and Heal. The element is true if the packet belongs to another connection with
// the same hosts and port, where a retry would be sent.
func (n *Net) Followed() []bool { return n.followed }

// Delivered returns the number of packets that have been delivered.
func (n *Net) Delivered() int64 { return n.delivered }

func (n *Net) reset(c *conn) {
	c.loseNext = false
	for side := range c.streams {
		n.drop(c, Side(side))
	}
	// Each end receives a reset from the other.
	n.post(c, Dialer, packet{kind: fin, why: WasReset})
	n.post(c, Acceptor, packet{kind: fin, why: WasReset})
}

// LoseNextResponse discards the acceptor's next send and resets the connection.
func (n *Net) LoseNextResponse(id ConnID) {
	if c := n.conns[id]; c != nil {
		c.loseNext = true
	}
}

// Hold delays everything that one end sends from now on until d has passed.
func (n *Net) Hold(id ConnID, from Side, d time.Duration) {
	if c := n.conns[id]; c != nil {
		// Packets keep their order, so none that is sent later is due before lastDue.
		c.streams[from].lastDue = max(c.streams[from].lastDue, n.k.Now().Add(d))
		n.held = append(n.held, held{c, from})
	}
}

// held is one direction of a connection that Hold has delayed.
type held struct {
	c    *conn
	from Side
}

// Heal ends all lasting faults.
func (n *Net) Heal() {
	n.resetAt, n.firstReset = nil, nil
	for _, h := range n.hosts { //pawl:unordered each by itself
		h.rejecting = 0
	}
	for _, p := range n.order {
		healthy := p.blocked+p.blackHoles == 0 && p.perKB == 0
		p.blocked, p.blackHoles, p.extra, p.perKB = 0, 0, 0, 0
		if !healthy {
			n.resume(p) // delivers the packets that were waiting
		}
	}
	for _, h := range n.held {
		n.expedite(h.c, h.from) // delivers the delayed packets soon
	}
	n.held = nil
}
