package replication

// This file models a node's proof that it still leads: its lease, or the other replicas' replies to a LeaderCheck.

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

const checkNameSelfFencing = "self-fencing discards no acknowledged record"

// maxLease is the longest lease, from the sending of its heartbeat.
const maxLease = 450 * time.Millisecond

// noteControllerLease assumes that the controller has just granted itself a lease, since those heartbeats are not seen.
func (c *DecisionChecker) noteControllerLease(node *nodeState) {
	if i := node.index(); c.host.IsController(i) {
		c.processes[i].leaseEnd = c.host.Now(i).Add(maxLease)
	}
}

func (p *processEvidence) noteHeartbeatResponse(reply broker.PeerReply) {
	if resp, ok := reply.Response.(*kmsg.BrokerHeartbeatResponse); ok && resp.ErrorCode == 0 && !resp.IsFenced {
		p.leaseEnd = max(p.leaseEnd, p.heartbeats[reply.Call].Add(maxLease))
	}
	delete(p.heartbeats, reply.Call)
}

// noteConfirmations records the replies to the LeaderChecks of a node's running process.
func (c *DecisionChecker) noteConfirmations(node *nodeState, check *wire.LeaderCheck) {
	if !check.Reply {
		return
	}
	for _, confirmed := range check.Partitions {
		if leader := node.replicaIn(confirmed.Log, confirmed.LeaderEpoch); leader != nil {
			leader.process.evidence.noteFollower(check.Node, followerEvidence{confirmedAt: clock.Instant(check.SentAt)})
		}
	}
}

// hasProofSince reports whether a replica has proof that its state p of the partition was current at some time after since.
// A follower's only proof is its lease.
func (c *DecisionChecker) hasProofSince(replica *replicaState, p *metadata.Partition, since clock.Instant) bool {
	node := replica.node
	if since < c.processes[node.index()].leaseEnd {
		return true
	}
	isUnconfirmed := func(member metadata.NodeID) bool {
		return member != node.id && replica.process.evidence.followers[member].confirmedAt <= since
	}
	return p.Leader == node.id && !slices.ContainsFunc(p.ISR, isUnconfirmed) && !slices.ContainsFunc(p.ELR, isUnconfirmed)
}

// checkSelfFencing checks that a node that wants to be fenced leads no partition with an acknowledged record that is not committed.
func (c *DecisionChecker) checkSelfFencing(node *nodeState) {
	for p := range c.Host.Image(node.index()).PartitionsOf(node.id) {
		leader := node.replicaIn(logOf(p), p.LeaderEpoch)
		if leader == nil || p.Leader != node.id || leader.process.corrupt {
			continue
		}
		if acknowledged, committed := leader.process.evidence.acknowledgedEnd, c.committedEnd(leader.id); acknowledged > committed {
			c.Violate(checkNameSelfFencing, "%s: node %d has acknowledged offset %d, and %d is committed", leader.name(), node.id, acknowledged-1, committed)
		}
	}
}
