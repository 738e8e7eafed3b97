package delay

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

const (
	// leaseGrace is how long the controller waits for a lease to expire.
	leaseGrace = 550 * time.Millisecond
	// verifierPause is the longest pause between two steps of a log's verification.
	verifierPause = time.Second
)

// checkMetadata bounds how long the controller takes to be elected and to act, and the nodes to learn of its changes.
func (c *checker) checkMetadata() {
	image := c.Check.Newest()
	if c.controller == nil {
		// A voter waits for up to two election timeouts, and the votes may split.
		limit := 6 * c.electionTimeout
		allQuiet := func() clock.Instant { return c.nodesQuiet(c.NodeIDs()...) }
		c.waiting(controllerWait("no controller is elected", metadata.NoNode), limit, allQuiet)
		return
	}
	for _, m := range c.Machines {
		c.checkBroker(image, m)
	}
	for p := range image.Leaderless() {
		c.checkLeaderless(p)
	}
	for p := range image.Reassigning() {
		c.checkReassigning(image, p)
	}
}

func controllerWait(what string, node metadata.NodeID) waitKey {
	return waitKey{check: "the controller is not delayed", what: what, node: node, id: "waiting"}
}

// checkBroker bounds the time until a node has the newest metadata, is unfenced if it works, and is fenced if it is silent.
func (c *checker) checkBroker(image metadata.Image, m *cluster.Machine) {
	node := m.NodeID()
	quiet := func() clock.Instant { return c.quorumQuiet(node) }
	b, registered := image.Broker(node)
	if m.Node != nil {
		// Raft repeats a lost or rejected append only after a heartbeat, of which an election timeout has several.
		limit := c.roundTrip() + c.electionTimeout/2
		c.advancing(controllerWait("a node lacks committed metadata", node), appliedOffset(m), int64(image.Offset()), limit, quiet)
	}
	switch {
	case !registered:
	case b.Fenced:
		c.waiting(controllerWait("a working broker stays fenced", node), c.twoHeartbeats(), quiet)
	case m != c.controller:
		since, timeout := c.silence(node)
		quorumQuiet := func() clock.Instant { return c.quorumQuiet() } // the broker's own faults are no excuse
		c.bound(controllerWait("a silent broker is not fenced", node), since, timeout+c.roundTrip(), quorumQuiet)
	}
}

// twoHeartbeats bounds the time in which a broker sends two heartbeats and the controller acts on each.
func (c *checker) twoHeartbeats() time.Duration {
	return 2*c.roundTrip() + 2*c.heartbeatInterval
}

// checkLeaderless bounds the time of an election among the eligible leader replicas, which report their logs in heartbeats.
func (c *checker) checkLeaderless(p *metadata.Partition) {
	isOffline := func(node metadata.NodeID) bool { return c.Check.Newest().Offline(node, p) }
	// Under quorum commit, lost logs may leave too few replicas for a comparison.
	if len(p.ISR) > 0 || len(p.ELR) <= int(p.Quorum.MaxBehind) || slices.ContainsFunc(p.ELR, isOffline) {
		return
	}
	key := controllerWait("a partition has no leader although its eligible replicas run", metadata.NoNode)
	key.log = logOf(p)
	quiet := func() clock.Instant { return max(c.quorumQuiet(p.ELR...), c.partitions[key.log]) }
	c.waiting(key, c.twoHeartbeats(), quiet)
}

// checkReassigning bounds the time in which a reassignment completes once its target replicas are in sync.
func (c *checker) checkReassigning(image metadata.Image, p *metadata.Partition) {
	isBehind := func(node metadata.NodeID) bool {
		return !slices.Contains(p.Removing, node) && !slices.Contains(p.ISR, node)
	}
	if slices.ContainsFunc(p.Replicas, isBehind) {
		return
	}
	if image.AwaitsObjects(p) {
		c.checkAwaitingObjects(p)
		return
	}
	if node := verifierOf(image, p); node != metadata.NoNode {
		c.checkVerifying(image, p, c.Machine(node))
		return
	}
	key := controllerWait("a reassignment with all its replicas in sync is not complete", p.Leader)
	key.log = logOf(p)
	quiet := func() clock.Instant { return max(c.quorumQuiet(), c.partitions[key.log]) }
	// The controller looks for such reassignments once per leaseGrace, and then waits for a lease to expire.
	c.waiting(key, withDrift(2*leaseGrace)+c.roundTrip(), quiet)
}

// verifierOf returns the replica that must verify its log before a reassignment with all its targets in sync completes,
// or NoNode. That is the first original replica in the ISR, if copies are removed and none was made.
func verifierOf(image metadata.Image, p *metadata.Partition) metadata.NodeID {
	made := setOf(p.Adding...) &^ setOf(p.Removing...)
	if image.FeatureLevel() < metadata.LevelGuards || len(p.Removing) == 0 || made != 0 {
		return metadata.NoNode
	}
	candidates := setOf(p.ISR...) &^ setOf(p.Adding...)
	for _, node := range p.Replicas {
		if candidates&setOf(node) != 0 {
			return node
		}
	}
	return metadata.NoNode
}

// checkVerifying bounds the time in which a reassignment completes that waits only for the verification of a log. The
// time starts again after a repair of that log.
func (c *checker) checkVerifying(image metadata.Image, p *metadata.Partition, m *cluster.Machine) {
	if m.Node == nil {
		return
	}
	if log, open := m.Node.Table().Glance(logOf(p)); open && log.Repairing {
		return
	}
	key := controllerWait("a reassignment waits for the verification of an intact log", m.NodeID())
	key.log = logOf(p)
	limit := withDrift(verifierPause+2*leaseGrace) + c.twoHeartbeats() + c.verificationTime(image, m)
	if w := c.waits[key]; w != nil { // the rate may have been lower, or other logs ahead of this one
		limit = max(limit, w.limit)
	}
	c.waiting(key, limit, func() clock.Instant { return max(c.quorumQuiet(m.NodeID()), c.partitions[key.log]) })
	c.waits[key].limit = limit
}

// verificationTime bounds the time in which a node reads all logs that it may have to verify, one after the other.
func (c *checker) verificationTime(image metadata.Image, m *cluster.Machine) (total time.Duration) {
	bytesPerSecond := c.brokerConfig.WithDynamic(m.Node.Image(), m.NodeID()).Int("pawl.rebalance.rate")
	stepBytes := max(1, min(bytesPerSecond/8, 1<<20))
	for p := range image.Reassigning() {
		if log, open := m.Node.Table().Glance(logOf(p)); open && len(p.Removing) > 0 {
			for segment := range log.View.Segments() {
				steps := 2*segment.Bytes/stepBytes + 1 // a step reads whole batches
				total += time.Duration(steps)*c.roundTrip() + withDrift(time.Duration(segment.Bytes)*time.Second/time.Duration(bytesPerSecond))
			}
		}
	}
	return total
}

// appliedOffset returns how much of the metadata log a node has applied. Its image has a lower offset if the last
// entries were the quorum's own, unless it came from a snapshot.
func appliedOffset(m *cluster.Machine) int64 {
	offset := int64(m.Node.Image().Offset())
	if q := m.Node.Quorum(); q != nil {
		offset = max(offset, int64(q.Applied()))
	}
	return offset
}

// heartbeats is what the latest controller has seen of the brokers.
type heartbeats struct {
	controller *cluster.Machine
	term       quorum.Term
	brokers    map[metadata.NodeID]*heartbeatHistory
}

type heartbeatHistory struct {
	epoch      int64
	last       clock.Instant
	longestGap time.Duration // or 0 before the second heartbeat
	suspectAt  clock.Instant // when a connection closed after the last heartbeat, or 0
}

// observeHeartbeats records the heartbeats and closed connections that the latest controller sees. The method silence
// derives the controller's timeouts from them.
func (c *checker) observeHeartbeats(m *cluster.Machine, ev broker.Event) {
	h, now := &c.heartbeats, c.Kernel.Now()
	q := m.Node.Quorum()
	if q == nil || !q.Leading() || q.Leader().Term < c.term {
		return
	}
	if h.controller != m || h.term != q.Leader().Term {
		*h = heartbeats{controller: m, term: q.Leader().Term, brokers: map[metadata.NodeID]*heartbeatHistory{}}
	}
	switch ev := ev.(type) {
	case broker.PeerDown:
		if b := h.brokers[ev.Peer]; b != nil && b.suspectAt == 0 {
			b.suspectAt = now
		}
	case broker.Request:
		req, ok := ev.Body.(*kmsg.BrokerHeartbeatRequest)
		if !ok {
			return
		}
		node := metadata.NodeID(req.BrokerID)
		if b := h.brokers[node]; b == nil || b.epoch != req.BrokerEpoch {
			h.brokers[node] = &heartbeatHistory{epoch: req.BrokerEpoch, last: now}
		} else {
			b.longestGap = max(b.longestGap, now.Sub(b.last))
			b.last = now
			b.suspectAt = 0
		}
	}
}

// silence returns since when the controller has not heard from a broker, and an upper bound of how long it waits from
// then before it fences the broker.
func (c *checker) silence(node metadata.NodeID) (since clock.Instant, timeout time.Duration) {
	interval := c.heartbeatInterval
	timeout = max(c.minSessionTimeout, 3*interval)
	b := c.heartbeats.brokers[node]
	if b == nil || c.heartbeats.controller != c.controller || c.heartbeats.term != c.term {
		b = &heartbeatHistory{last: c.electedAt}
	}
	switch {
	case b.suspectAt != 0:
		return b.suspectAt, max(withDrift(leaseGrace), interval*3/2)
	case b.longestGap == 0: // the controller is patient until it has a history
		timeout *= 4
	default: // the controller's timeout, the mean of the gaps plus eight deviations, is less than this
		timeout = max(timeout, 6*withDrift(b.longestGap))
	}
	return b.last, max(min(timeout, c.sessionTimeout), withDrift(leaseGrace))
}
